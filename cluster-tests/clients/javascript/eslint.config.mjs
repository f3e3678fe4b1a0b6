import js from "@eslint/js";

export default [
  js.configs.recommended,
  // tsc knows the global names, and checks them.
  { files: ["src/**/*.mjs", "clients/javascript/src/*.mjs", "benches/*.mjs"], rules: { "no-undef": "off" } },
];

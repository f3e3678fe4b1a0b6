import js from "@eslint/js";

export default [
  js.configs.recommended,
  // tsc knows the browser's names, and checks them.
  { files: ["src/**/*.mjs"], rules: { "no-undef": "off" } },
];

import js from "@eslint/js";

// clients.mjs is older than this check.
export default [{ ignores: ["clients.mjs", "generated", "scratch-*"] }, js.configs.recommended];

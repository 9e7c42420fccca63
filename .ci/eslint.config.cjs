// .ci/lint installs these packages outside the repository and points NODE_PATH at them.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { rules: { eqeqeq: "error", "no-eval": "error", "no-var": "error", "prefer-const": "error" } },
  { ignores: ["src/**"], languageOptions: { globals: globals.node } },
  { files: ["src/**/*.js", "tests/clients/console/*.mjs"], languageOptions: { globals: globals.browser } },
];

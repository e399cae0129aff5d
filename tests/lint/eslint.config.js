// The rules of the check `eslint` in lint.py.
'use strict';
const js = require('@eslint/js');
const globals = require('globals');

module.exports = [
  js.configs.recommended,
  { files: ['src/**'], languageOptions: { globals: globals.browser } },
  { ignores: ['src/**'], languageOptions: { globals: globals.node } },
  { files: ['tests/ui/**'], languageOptions: { globals: globals.browser } }, // functions that the browser evaluates
];

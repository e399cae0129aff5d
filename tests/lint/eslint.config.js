// The rules of the check `eslint` in lint.py.
'use strict';
const js = require('@eslint/js');
const globals = require('globals');

module.exports = [
  js.configs.recommended,
  { files: ['src/front/**'], languageOptions: { globals: globals.browser } },
  { files: ['src/extension/**'], languageOptions: { ecmaVersion: 2017 } }, // it also runs in old versions of Node.js
  { ignores: ['src/front/**'], languageOptions: { globals: globals.node } },
  { files: ['tests/ui/**'], languageOptions: { globals: globals.browser } }, // functions that the browser evaluates
];

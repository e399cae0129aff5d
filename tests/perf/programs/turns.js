// The input and output of a program of applications.py.
'use strict';
const readline = require('node:readline');

// For each number of seconds in the input, so many tasks repeat the operation. An error ends the process.
exports.serveTurns = async (tasks, operation) => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const end = performance.now() + 1000 * Number(line);
    let n = 0;
    await Promise.all(Array.from({ length: tasks }, async () => {
      do await operation(n++); while (performance.now() < end);
    }));
    console.log(String(n));
  }
  process.exit(0);
};

// One connection of `libsql`, the binding of libSQL's Rust core, that another program drives. Each line of the input is
// a JSON array of a method and a statement, and each line of the output is {"result": rows} or {"error": text}.
// `exec` sends a pipeline. The statement of the last `prepare` is run by `run` in a pipeline, and by `all` in a cursor.
// Usage: node native.js URL [TOKEN]
import { createInterface } from 'node:readline';
import Database from 'libsql';

const db = new Database(process.argv[2], { authToken: process.argv[3] });
let statement;
const methods = {
  exec: (sql) => { db.exec(sql); },
  prepare: (sql) => { statement = db.prepare(sql); },
  run: () => { statement.run(); },
  all: () => statement.all().map(Object.values),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [method, sql] = JSON.parse(line);
  try {
    console.log(JSON.stringify({ result: methods[method](sql) ?? [] }));
  } catch (error) {
    console.log(JSON.stringify({ error: error.message }));
  }
}

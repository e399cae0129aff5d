// better-sqlite3, Drizzle and node:sqlite. See test_extension_drivers.py.
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';

const require = createRequire(`${process.cwd()}/`);

function verbsOf(db) {
  return {
    run: (sql) => db.prepare(sql).run(),
    one: (sql) => Number(db.prepare(sql).get() !== undefined),
    all: (sql) => db.prepare(sql).all().length,
    each: (sql) => [...db.prepare(sql).iterate()].length,
    begin: () => db.exec('BEGIN'),
    commit: () => db.exec('COMMIT'),
    rollback: () => db.exec('ROLLBACK'),
    block: (...statements) => db.transaction(() => statements.forEach((sql) => db.prepare(sql).run()))(),
  };
}

function open(Database, options) {
  const loader = new Database(':memory:', options);
  loader.loadExtension('libholdfast-sqlite');
  loader.close();
  return new Database('shop.db');
}

const verbs = {
  better: () => verbsOf(open(require('better-sqlite3'), {})),
  builtin: () => verbsOf(open(require('node:sqlite').DatabaseSync, { allowExtension: true })),
  drizzle() {
    const db = require('drizzle-orm/better-sqlite3').drizzle(open(require('better-sqlite3'), {}));
    return {
      run: (sql) => db.run(sql),
      one: (sql) => Number(db.get(sql) !== undefined),
      all: (sql) => db.all(sql).length,
      block: (...statements) => db.transaction((tx) => statements.forEach((sql) => tx.run(sql))),
    };
  },
}[process.argv[2]]();

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, ...statements] = line.split('\t');
  try {
    const rows = verbs[verb](...statements);
    console.log('ok', typeof rows === 'number' ? `${rows}` : '0');
  } catch (error) {
    console.log('error', JSON.stringify(error.message));
  }
}

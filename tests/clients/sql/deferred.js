// With sql-begin deferred: Prisma's transactions read a snapshot, and are repeated after a conflict. Kysely's begin with
// BEGIN IMMEDIATE, so they have none.
// Usage: node deferred.js PORT...
import assert from 'node:assert/strict';
import { createClient } from '@libsql/client';
import * as kysely from './kysely.js';
import * as prisma from './prisma.js';

const TRANSFERS = 5; // of each client through each node
const urls = process.argv.slice(2).map((port) => `http://127.0.0.1:${port}`);
const admin = createClient({ url: urls[0] });
const isConflict = (error) => error.message.includes('database is locked');
let nextId = 0;

async function withRetries(transaction) {
  for (;;) {
    try {
      return await transaction();
    } catch (error) {
      if (!isConflict(error)) throw error;
    }
  }
}

for (const [name, client] of Object.entries({ kysely, prisma })) {
  await admin.executeMultiple(`CREATE TABLE ${name}_transfer(id INTEGER PRIMARY KEY);
    CREATE TABLE ${name}_account(id INTEGER PRIMARY KEY, balance INTEGER);
    INSERT INTO ${name}_account VALUES(0, 0), (1, 0);`);
  await Promise.all(urls.map(client.bank).map(async (transfer) => {
    for (let i = 0; i < TRANSFERS; i++) {
      const id = ++nextId;
      await (client === prisma ? withRetries(() => transfer(id, 0, 1)) : transfer(id, 0, 1));
    }
  }));
  assert.deepEqual((await admin.execute(`SELECT balance FROM ${name}_account`)).rows.map((row) => row[0]),
    [-TRANSFERS * urls.length, TRANSFERS * urls.length], name);
}

// Another client writes in the middle of a transaction, so that transaction cannot hold the writer.
const db = prisma.connect(urls.at(-1));
const interrupted = (id) => db.$transaction(async (tx) => {
  await tx.account.findUniqueOrThrow({ where: { id: 0 } });
  await admin.execute(`UPDATE prisma_account SET balance = 7 WHERE id = ${id}`);
  await tx.account.update({ where: { id: 0 }, data: { balance: 0 } });
});
await assert.rejects(interrupted(0), isConflict);
await interrupted(1);
assert.deepEqual((await admin.execute('SELECT balance FROM prisma_account')).rows.map((row) => row[0]), [0, 7]);
process.exit(0);

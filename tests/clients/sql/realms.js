// Drizzle in several tenants side by side, with the same names: its migrator, and then transfers until the input ends.
// Usage: node realms.js URL TOKEN... ; the runner splits the cluster when this prints "READY".
import assert from 'node:assert/strict';
import { createClient } from '@libsql/client';
import { bank, features } from './drizzle.js';

const [address, ...tokens] = process.argv.slice(2);
const urls = tokens.map((token) => `${address}?authToken=${token}`);
let isSplit = false;
process.stdin.on('end', () => { isSplit = true; }).resume();

// The split may end the transaction that is open at that moment, which then has no effect.
async function work(url) {
  const transfer = bank(url), db = createClient({ url }), ids = [], balances = [0, 0, 0], errors = [];
  for (let id = 1, after = 0; after < 5; id++) {
    after += isSplit;
    try {
      await transfer(id, id % 3, (id + 1) % 3);
      ids.push(id);
      balances[id % 3]--;
      balances[(id + 1) % 3]++;
    } catch (error) {
      assert.equal((error.cause ?? error).code, 'TRANSACTION_ABORTED', error);
      assert.equal(errors.push(error), 1, error);
    }
  }
  const column = async (sql) => (await db.execute(sql)).rows.map((row) => row[0]);
  assert.deepEqual(await column('SELECT id FROM drizzle_transfer'), ids);
  assert.deepEqual(await column('SELECT balance FROM drizzle_account'), balances);
  return `${ids.length} transfers and ${errors.length} aborted`;
}

await Promise.all(urls.map(async (url) => {
  await features(url);
  await createClient({ url }).executeMultiple(`CREATE TABLE drizzle_transfer(id INTEGER PRIMARY KEY);
    CREATE TABLE drizzle_account(id INTEGER PRIMARY KEY, balance INTEGER);
    INSERT INTO drizzle_account VALUES(0, 0), (1, 0), (2, 0);`);
}));
console.log('READY');
console.log((await Promise.all(urls.map(work))).join('; '));
process.exit(0);

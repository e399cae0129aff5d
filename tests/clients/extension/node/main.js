import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { db, mayHaveCommitted, order } from './orders.js';

db.pragma('journal_mode = WAL'); // as the driver recommends
if (process.argv[2]) {
  db.transaction(() => db.exec(readFileSync(process.argv[2], 'utf8'))).immediate();
} else {
  for await (const line of createInterface({ input: process.stdin })) {
    try {
      order(line || null);
      console.log('ok');
    } catch (error) {
      console.log(mayHaveCommitted(error) ? 'unknown' : 'failed', error.code, error.message);
    }
  }
}

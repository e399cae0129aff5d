// node order.js ID ITEM: inserts a row, updates a key and appends an event in one transaction.
import { command, db, orders } from './db.js';

const id = Number(process.argv[2]);
const item = process.argv[3];

try {
  await db.transaction(async (tx) => {
    await tx.run(command('INCR', `sold:${item}`));
    await tx.run(command('HF.PRODUCE', 'orders', 'KEY', id, 'VALUE', item));
    await tx.insert(orders).values({ id, item });
  });
} catch (error) {
  console.error((error.cause ?? error).message);
  process.exitCode = 1;
}

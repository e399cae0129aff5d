// node receipt.js ID ITEM [OPTIONS]: inserts a row and adds a job in one transaction, and runs a worker until it has
// completed a job. OPTIONS are those of queue.add, in JSON.
import { once } from 'node:events';
import { Queue, Worker } from 'bullmq';
import { addJob } from './add-job.js';
import { db, orders } from './db.js';

const id = Number(process.argv[2]);
const item = process.argv[3];
const options = JSON.parse(process.argv[4] ?? '{}');
const connection = { url: process.env.REDIS_URL ?? 'redis://127.0.0.1:7379' };
const queue = new Queue('mail', { connection });
const worker = new Worker('mail', async (job) => console.log(`${job.name} for order ${job.data.id}`), { connection });
const completed = once(worker, 'completed');

try {
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  await db.transaction(async (tx) => {
    await addJob(tx, queue, 'receipt', { id }, options);
    await tx.insert(orders).values({ id, item });
  });
  await completed;
} catch (error) {
  console.error((error.cause ?? error).message);
  process.exitCode = 1;
}
await Promise.all([queue.close(), worker.close()]);

// BullMQ: each task adds a job, and waits for its result. Usage: bullmq_jobs.js PORT TASKS
'use strict';
const assert = require('node:assert');
const { Queue, QueueEvents, Worker } = require('bullmq');
const { serveTurns } = require('./turns.js');

const [port, tasks] = process.argv.slice(2).map(Number);
const connection = { host: '127.0.0.1', port };
const queue = new Queue('mail', { connection, defaultJobOptions: { removeOnComplete: 1000 } });
const events = new QueueEvents('mail', { connection, lastEventId: '0' });
const worker = new Worker('mail', async (job) => job.data.n + 1, { connection, concurrency: tasks });

for (const part of [queue, events, worker]) part.on('error', (error) => { console.error(error); process.exit(1); });
events.setMaxListeners(0);
queue.setMaxListeners(0);
serveTurns(tasks, async (n) => {
  const job = await queue.add('welcome', { n, text: 'x'.repeat(200) });
  assert.strictEqual(await job.waitUntilFinished(events, 30000), n + 1);
});

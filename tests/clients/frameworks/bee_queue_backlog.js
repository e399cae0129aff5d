// bee-queue moves all delayed jobs that are due in one script. Usage: node bee_queue_backlog.js PORT JOBS
'use strict';
const assert = require('node:assert');
const { once } = require('node:events');
const Redis = require('ioredis');
const Queue = require('bee-queue');
const [port, backlog] = process.argv.slice(2).map(Number);
const connection = { port, host: '127.0.0.1' };

// The backlog consists of copies of a real job, all of them due.
const COPY = `local job = redis.call('HGET', 'bq:mail:jobs', ARGV[1])
for i = 1, ARGV[2] do
  redis.call('HSET', 'bq:mail:jobs', 'old' .. i, job)
  redis.call('ZADD', 'bq:mail:delayed', i, 'old' .. i)
end`;

async function main() {
  const redis = new Redis(connection), producer = new Queue('mail', { redis: connection, isWorker: false });
  const job = await producer.createJob({ to: 'ann' }).delayUntil(Date.now() + 3600000).save();
  await redis.eval(COPY, 0, job.id, backlog);
  const worker = new Queue('mail', { redis: connection, activateDelayedJobs: true });
  const raised = once(worker, 'raised jobs');
  const started = new Promise((resolve) => { worker.process((first) => new Promise((done) => resolve([first, done]))); });
  assert.deepStrictEqual(await raised, [backlog]);
  const [first, done] = await started;
  assert.deepStrictEqual([first.id, first.data], ['old1', { to: 'ann' }]);
  const { waiting, delayed } = await producer.checkHealth();
  assert.deepStrictEqual({ waiting, delayed }, { waiting: backlog - 1, delayed: 1 });
  const closed = worker.close();
  done();
  await Promise.all([closed, producer.close()]);
  redis.disconnect();
}

main().catch((e) => { console.error(e); process.exit(1); });

// BullMQ removes a backlog in one script: finished jobs for removeOnComplete, and waiting ones for drain.
// Usage: node bullmq_backlog.js PORT JOBS
'use strict';
const assert = require('node:assert');
const Redis = require('ioredis');
const { Queue, Worker } = require('bullmq');
const { once } = require('node:events');
const [port, backlog] = process.argv.slice(2).map(Number);
const connection = { port, host: '127.0.0.1' };

// Running so many jobs would take minutes, so the backlog consists of copies of a real job.
const COPY = `local job = redis.call('HGETALL', ARGV[1] .. ARGV[2])
for i = 1, ARGV[3] do
  redis.call('HSET', ARGV[1] .. 'old' .. i, unpack(job))
  if ARGV[4] == 'wait' then redis.call('LPUSH', ARGV[1] .. 'wait', 'old' .. i)
  else redis.call('ZADD', ARGV[1] .. ARGV[4], i, 'old' .. i) end
end`;

async function main() {
  const redis = new Redis(connection), queue = new Queue('mail', { connection });
  const worker = new Worker('mail', async () => 'sent', { connection, lockDuration: 600000 });
  const run = async (options) => (await Promise.all([once(worker, 'completed'), queue.add('send', {}, options)]))[1];

  await redis.eval(COPY, 0, 'bull:mail:', (await run({})).id, backlog, 'completed');
  assert.strictEqual(await queue.getCompletedCount(), backlog + 1);
  await run({ removeOnComplete: 100 });
  assert.deepStrictEqual(await queue.getJobCounts('completed', 'active', 'failed'),
    { completed: 100, active: 0, failed: 0 });
  await worker.close();

  await redis.eval(COPY, 0, 'bull:mail:', (await queue.add('send', {})).id, backlog, 'wait');
  assert.strictEqual(await queue.getWaitingCount(), backlog + 1);
  await queue.drain();
  assert.strictEqual(await queue.getWaitingCount(), 0);
  assert.ok(await redis.dbsize() < 120, 'the keys of removed jobs remain');
  await queue.close();
  redis.disconnect();
}

main().catch((e) => { console.error(e); process.exit(1); });

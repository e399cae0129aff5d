// BullMQ with producers and workers at all nodes. Usage: [LOGIN=user:password@] node bullmq.js PORT...
'use strict';
const assert = require('node:assert');
const { FlowProducer, Queue, QueueEvents, Worker } = require('bullmq');
const { until } = require('../wait.js');
const ports = process.argv.slice(2).map(Number);
const [username, password] = process.env.LOGIN?.split(/[:@]/) ?? [];

const open = []; // to be closed at the end, the last one first
const keep = (what) => { open.push(what); return what; };
const at = (i) => ({ connection: { port: ports[i % ports.length], host: '127.0.0.1', username, password } });
const queue = (name, i = 0) => keep(new Queue(name, at(i)));
const worker = (name, i, run, options) => keep(new Worker(name, run, { ...at(i), ...options }));

// Each job runs once, wherever it came from; others hear of it.
async function plain() {
  const events = keep(new QueueEvents('plain', at(2)));
  await events.waitUntilReady();
  const ran = [];
  for (const i of ports.keys()) {
    worker('plain', i, async (job) => { ran.push(job.data.n); return job.data.n * 2; }, { concurrency: 5 });
  }
  const queues = [...ports.keys()].map((i) => queue('plain', i));
  const single = await Promise.all(queues.map((q, i) => q.add('one', { n: i })));
  await queues[1].addBulk(Array.from({ length: 57 }, (_, i) => ({ name: 'many', data: { n: i + 3 } })));
  assert.deepStrictEqual(await Promise.all(single.map((job) => job.waitUntilFinished(events, 30000))), [0, 2, 4]);
  await until('the other jobs', async () => await queues[0].getCompletedCount() === 60);
  assert.deepStrictEqual(ran.sort((a, b) => a - b), Array.from({ length: 60 }, (_, n) => n));
  assert.deepStrictEqual(await queues[2].getJobCounts('waiting', 'active', 'completed', 'failed'),
    { waiting: 0, active: 0, completed: 60, failed: 0 });
}

// Not early, and the most important one first; one that fails is tried again, and given up in the end.
async function order() {
  const q = queue('order');
  await q.pause();
  for (const priority of [3, 1, 2]) await q.add('by priority', { priority }, { priority });
  await q.add('late', {}, { delay: 250 });
  await q.add('late', {}, { delay: 150 });
  await q.add('weak', { until: 2 }, { attempts: 3, backoff: { type: 'exponential', delay: 20 } });
  await q.add('weak', { until: 9 }, { attempts: 2, backoff: 20 });
  const same = { deduplication: { id: 'same' } };
  const [first, second] = [await q.add('once', {}, same), await q.add('once', {}, same)];
  assert.strictEqual(first.id, second.id);
  const ran = [];
  worker('order', 1, async (job) => {
    ran.push(job);
    assert.ok(Date.now() >= job.timestamp + (job.opts.delay ?? 0), 'a job came early');
    if (job.name === 'weak' && job.attemptsMade + 1 < job.data.until) throw new Error('not yet');
  });
  await q.resume();
  await until('all jobs', async () => {
    const counts = await q.getJobCounts('completed', 'failed');
    return counts.completed === 7 && counts.failed === 1;
  });
  const names = (name) => ran.filter((job) => job.name === name);
  assert.deepStrictEqual(names('by priority').map((job) => job.data.priority), [1, 2, 3]);
  assert.deepStrictEqual(['late', 'weak', 'once'].map((name) => names(name).length), [2, 4, 1]);
  const [given] = await q.getFailed();
  assert.deepStrictEqual([given.failedReason, given.attemptsMade], ['not yet', 2]);
}

// Again and again, until the limit.
async function repeated() {
  const q = queue('repeated', 1), times = [];
  worker('repeated', 2, async (job) => { times.push([Date.now(), job.timestamp + job.opts.delay]); });
  await q.upsertJobScheduler('tick', { every: 100, limit: 4 }, { name: 'tick', data: {} });
  await until('four times', () => times.length === 4);
  await until('the end of the schedule', async () => await q.getJobCountByTypes('active', 'delayed', 'waiting') === 0);
  assert.ok(times.every(([now, planned]) => now >= planned), 'a repeated job came early');
  assert.strictEqual(times.length, 4);
}

// At most five in any 300 ms, by all workers together.
async function limited() {
  const q = queue('limited', 2), times = [];
  for (const i of ports.keys()) {
    worker('limited', i, async (job) => { times.push([job.processedOn, Date.now()]); },
      { limiter: { max: 5, duration: 300 }, concurrency: 3 });
  }
  await q.addBulk(Array.from({ length: 15 }, () => ({ name: 'job', data: {} })));
  await until('15 jobs', () => times.length === 15);
  times.sort(([a], [b]) => a - b);
  for (const i of [5, 10]) {
    const [began] = times[i - 5], [, now] = times[i];
    assert.ok(now - began >= 300, `job ${i} of those that are limited came after ${now - began} ms`);
  }
}

// A parent runs when all its children have, and has their results.
async function flow() {
  const flows = keep(new FlowProducer(at(0)));
  let sum;
  worker('leaves', 1, async (job) => job.data.n, { concurrency: 5 });
  worker('root', 2, async (job) => {
    sum = Object.values(await job.getChildrenValues()).reduce((a, b) => a + b, 0);
    return sum;
  });
  const children = Array.from({ length: 10 }, (_, n) => ({ name: 'leaf', queueName: 'leaves', data: { n } }));
  const { job } = await flows.add({ name: 'sum', queueName: 'root', children: [
    ...children, { name: 'branch', queueName: 'root', children: children.slice(5) }] });
  await until('the root of the flow', async () => await job.getState() === 'completed');
  assert.strictEqual(sum, 45 + 35);
}

async function main() {
  await Promise.all([plain(), order(), repeated(), limited(), flow()]);
  await Promise.all(open.reverse().map((what) => what.close()));
  console.log('BullMQ: 60 jobs once each, delayed and repeated ones not early, 15 at the rate, a flow of 17');
}

main().catch((e) => { console.error(e); process.exit(1); });

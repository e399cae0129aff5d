#!/usr/bin/env node
// Two workers cache a slow price service. Requires `holdfast dev up`. Uses only keys that begin with cache:demo-.
'use strict';
const { execFileSync, spawn } = require('node:child_process');
const { randomUUID } = require('node:crypto');
const { once } = require('node:events');
const { existsSync } = require('node:fs');
const http = require('node:http');
const { text } = require('node:stream/consumers');
const { setTimeout: sleep } = require('node:timers/promises');

if (!existsSync(`${__dirname}/../node_modules`)) {
  execFileSync('npm', ['ci', '--silent'], { cwd: `${__dirname}/..`, stdio: 'inherit' });
}
const { Cache } = require('./cache');

const SOURCE_MS = 100;
const OPTIONS = { trustMs: 10000 }; // three nodes on one busy machine can be slow
const name = `demo-${randomUUID()}`;
const prices = new Map([['book', '10'], ['lamp', '25']]);
let loads = 0;
let answers = 0;

const source = http.createServer(async (request, reply) => {
  const id = request.url.slice(1);
  if (request.method === 'PUT') prices.set(id, await text(request));
  else loads++;
  setTimeout((price) => reply.end(price), SOURCE_MS, prices.get(id));
});

async function startWorker() {
  const url = `http://127.0.0.1:${Object(source.address()).port}`;
  const worker = spawn(process.execPath, [`${__dirname}/worker.js`, name, url, JSON.stringify(OPTIONS)],
    { stdio: ['ignore', 'pipe', 'inherit'] });
  worker.on('exit', () => process.exit(1)); // it has reported the cause
  process.on('exit', () => worker.kill());
  return `${await once(worker.stdout, 'data')}`.trim();
}

async function get(worker, id) {
  const reply = await fetch(`${worker}/${id}`);
  answers++;
  return `${await reply.text()} from ${reply.headers.get('X-Layer')}`;
}

// Workers adopt settings and record their counts four times per second.
async function until(probe, accept) {
  for (const end = Date.now() + 30000; Date.now() < end; await sleep(50)) {
    const result = await probe();
    if (accept(result)) return result;
  }
  throw new Error('the workers did not reach the expected state within 30 seconds');
}

const from = (layer, worker, id) => until(() => get(worker, id), (answer) => answer.endsWith(layer));
const say = (event, result) => console.log(`${event.padEnd(44)}${result}`);

async function main() {
  const cache = new Cache(name, null, OPTIONS); // only for settings and the report
  await cache.cluster.require();
  await cache.cluster.load(`${__dirname}/cache.lua`);
  await cache.configure('local,shared', 0);
  await once(source.listen(0, '127.0.0.1'), 'listening');
  const [a, b] = await Promise.all([startWorker(), startWorker()]);

  await Promise.all(Array.from({ length: 50 }, (_, i) => get(i % 2 ? a : b, 'book')));
  say('50 concurrent misses in workers A and B', `loads from the source: ${loads}`);
  say('B reads the price of the book', await from('local', b, 'book'));
  await fetch(`${a}/book`, { method: 'PUT', body: '12' });
  say('A writes 12, and B reads', await from('source', b, 'book'));
  await get(a, 'lamp');
  await cache.configure('none', 0);
  say('both layers are switched off', await from('source', b, 'book'));
  await cache.configure('shared', 1);
  say('shared is switched on, with comparison', await from('shared', b, 'book'));
  prices.set('lamp', '30');
  say('the lamp changes to 30 without invalidation', await from('shared', b, 'lamp'));
  await cache.configure('local,shared', 1);
  say('local is switched on', await from('local', b, 'lamp'));

  const layers = ['local', 'shared', 'source'];
  const report = await until(() => cache.report(), (r) => r.local.stale > 0 && r.shared.stale > 0 &&
    layers.reduce((sum, layer) => sum + r[layer].answers, 0) === answers);
  const row = (first, cells) => console.log(first.padEnd(6) + cells.map((cell) => `${cell}`.padStart(10)).join(''));
  row('layer', Object.keys(report.local));
  for (const layer of layers) row(layer, Object.values(report[layer]));
  console.log(`stale entries: ${report.staleIds.join(', ')}`);

  await cache.cluster.untilDone(async (node) => {
    await node.del(['settings', 'report', 'stale', 'value:book', 'value:lamp'].map((key) => `${cache.prefix}:${key}`));
  });
}

for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
main().then(() => process.exit(0), (error) => {
  console.error(error.message);
  process.exit(1);
});

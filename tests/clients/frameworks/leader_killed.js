// What locks, limits, sessions, messages and caches promise, when the leader dies in between.
// Usage: node leader_killed.js PORT... ; the runner kills the leader when this prints "READY", and starts that node
// again when it prints "BACK".
'use strict';
const assert = require('node:assert');
const { default: KeyvRedis, Keyv } = require('@keyv/redis');
const { createCache } = require('cache-manager');
const Redis = require('ioredis');
const { RateLimiterRedis } = require('rate-limiter-flexible');
const Redlock = require('redlock');
const { io: connect } = require('socket.io-client');
const sessions = require('./sessions.js');
const sockets = require('./socket_io.js');
const { until } = require('../wait.js');
const ports = process.argv.slice(2).map(Number);
const clients = ports.map((port) => new Redis({ port, host: '127.0.0.1', retryStrategy: () => 50 }));
clients.forEach((client) => client.on('error', () => {}));

// Each case returns what is to be done after the leader died: with the nodes that are left, and with all nodes again.
async function lock() {
  const locks = clients.map((client) => new Redlock([client], { retryCount: 0 }));
  const held = await Promise.all(locks.map((l, i) => l.lock(`lock:${i}`, 600000)));
  const isHeld = (left) => Promise.all(left.map((i) => Promise.all(held.map((_, n) => (
    assert.rejects(locks[i].lock(`lock:${n}`, 1000), Redlock.LockError))))));
  return { left: isHeld, all: async (nodes) => {
    await isHeld(nodes);
    await Promise.all(held.map((l) => l.unlock()));
    await (await locks[0].lock(['lock:0', 'lock:1', 'lock:2'], 1000)).unlock();
  } };
}

async function limit() {
  const limiters = clients.map((storeClient) => new RateLimiterRedis({ storeClient, points: 50, duration: 600 }));
  const consume = async (nodes, n) => (await Promise.allSettled(Array.from({ length: n }, (_, i) => (
    limiters[nodes[i % nodes.length]].consume('ann'))))).filter((r) => r.status === 'fulfilled').length;
  assert.strictEqual(await consume([0, 1, 2], 20), 20);
  return { left: async (nodes) => assert.strictEqual(await consume(nodes, 10), 10),
    all: async (nodes) => assert.strictEqual(await consume(nodes, 60), 20) };
}

async function session() {
  const servers = await Promise.all(ports.map(sessions.serve)), browser = new sessions.Browser();
  let visits = 0;
  const visit = async (nodes) => {
    for (const i of nodes) assert.strictEqual(await browser.get(servers[i], '/visit'), ++visits);
  };
  await visit([0, 1, 2]);
  return { left: visit, all: visit };
}

async function message() {
  const servers = ports.map(sockets.serve), heard = servers.map(() => []);
  for (const { redis } of servers) redis.forEach((client) => client.on('error', () => {}));
  const know = () => until('each server to know the others', async () => (await Promise.all(servers.map(({ io }) => (
    io.of('/').adapter.serverCount())))).every((n) => n === servers.length));
  await know();
  const browsers = servers.map(({ url }) => connect(url, { transports: ['websocket'] }));
  browsers.forEach((browser, i) => browser.on('said', (text) => heard[i].push(text)));
  await until('all browsers', () => browsers.every((browser) => browser.connected));
  const tell = (text) => async (nodes) => {
    for (const i of nodes) servers[i].io.emit('said', `${text} ${i}`);
    const all = nodes.map((i) => `${text} ${i}`);
    await until(text, () => nodes.every((i) => heard[i].filter((t) => t.startsWith(text)).length === all.length));
    for (const i of nodes) assert.deepStrictEqual(heard[i].filter((t) => t.startsWith(text)).sort(), all);
  };
  await tell('before')([0, 1, 2]);
  return { left: tell('between'), all: async (nodes) => { await know(); await tell('after')(nodes); } };
}

async function cache() {
  const caches = ports.map((port) => {
    const store = new Keyv({ store: new KeyvRedis(`redis://127.0.0.1:${port}`), namespace: 'kept' });
    store.on('error', () => {});
    return createCache({ stores: [store], ttl: 600000 });
  });
  await caches[0].set('a', { n: 1 });
  const check = async (nodes) => {
    for (const i of nodes) assert.deepStrictEqual(await caches[i].wrap('a', () => 'it was gone'), { n: 1 });
  };
  return { left: check, all: check };
}

async function main() {
  const cases = await Promise.all([lock(), limit(), session(), message(), cache()]);
  const isCut = clients.map(() => false);
  clients.forEach((client, i) => client.on('close', () => { isCut[i] = true; }));
  console.log('READY');
  await until('the death of the leader', () => isCut.includes(true));
  // A node that has not noticed it yet sends writes to the dead leader, and their outcome is UNKNOWN.
  const nodes = [0, 1, 2].filter((i) => !isCut[i]);
  // A tenant's INFO does not name the leader.
  const admins = nodes.map((i) => clients[i].duplicate({ username: 'default', password: 'any' }));
  const leaderAt = async (admin) => Number(/raft_leader_id:(\d+)/.exec(await admin.info('raft'))[1]) - 1;
  await until('the next leader', async () => (await Promise.all(admins.map(leaderAt))).every((i) => nodes.includes(i)));
  await Promise.all(cases.map(({ left }) => left(nodes)));
  console.log('BACK');
  await until('all nodes', () => clients.every((client) => client.status === 'ready'));
  await Promise.all(cases.map(({ all }) => all([0, 1, 2])));
  console.log('locks, limits, sessions, messages and caches went on after the leader died');
  process.exit(0);
}

main().catch((e) => { console.error(e); process.exit(1); });

// node-redis (RESP3) against a cluster, through the death of the leader.
// Usage: node redis_test.js PORT... ; the runner kills the leader when this prints "READY", and starts that node again
// when it prints "BACK".
'use strict';
const { createClient, WatchError } = require('redis');
const assert = require('node:assert');
const { Items } = require('./items.js');
const { Queues } = require('./queues.js');
const ports = process.argv.slice(2).map(Number);

async function connect(port, more = {}) {
  const client = createClient({ socket: { port, host: '127.0.0.1', reconnectStrategy: () => 50 }, RESP: 3,
    disableOfflineQueue: true, ...more });
  client.on('error', () => {});
  await client.connect();
  return client;
}

const types = {
  list: { isOrdered: true, add: (c, k, v) => c.rPush(k, v), take: (c, k) => c.lPop(k),
    all: (c, k) => c.lRange(k, 0, -1) },
  set: { isOrdered: false, add: (c, k, v) => c.sAdd(k, v), take: (c, k) => c.sPop(k), all: (c, k) => c.sMembers(k) },
  zset: { isOrdered: true, add: (c, k, v) => c.zAdd(k, { score: Number(v), value: v }),
    take: async (c, k) => (await c.zPopMin(k))?.value ?? null, all: (c, k) => c.zRange(k, 0, -1) },
};

const entriesOf = (list) => list.map(({ id, message }) => [id, message.value]);
const queues = {
  connect,
  isReady: (c) => c.isReady,
  close: (c) => c.destroy(),
  createGroup: (c, key, group) => c.xGroupCreate(key, group, '$', { MKSTREAM: true }),
  add: (c, key, value) => c.xAdd(key, '*', { value }),
  read: async (c, key, group, name, from) => {
    const got = await c.xReadGroup(group, name, { key, id: from }, { COUNT: 10, BLOCK: 100 });
    return got ? entriesOf(got[0].messages) : [];
  },
  acknowledge: (c, key, group, id) => c.xAck(key, group, id),
  claim: async (c, key, group, name) => entriesOf((await c.xAutoClaim(key, group, name, 0, '0', { COUNT: 1000 }))
    .messages),
  range: async (c, key) => entriesOf(await c.xRange(key, '-', '+')),
  countPending: async (c, key, group) => (await c.xPending(key, group)).pending,
  push: (c, key, value) => c.rPush(key, value),
  move: (c, from, to) => c.blMove(from, to, 'LEFT', 'RIGHT', 0.1),
  all: (c, key) => c.lRange(key, 0, -1),
  publish: (c, channel, text) => c.publish(channel, text),
  subscribe: (c, channel, onMessage) => c.subscribe(channel, onMessage),
  countListeners: async (c, channel) => (await c.pubSubNumSub([channel]))[channel],
};

// Keeps what it reads until the node says that it has changed.
const keeping = (port) => connect(port, { clientSideCache: { ttl: 0, maxEntries: 100, evictPolicy: 'LRU' } });

async function checkKept(caches, key, value) {
  for (const c of caches) {
    const until = Date.now() + 10000;
    while (!c.isReady || await c.get(key) !== value) { // the message may be on its way
      assert.ok(Date.now() < until, 'an old value is kept');
      await new Promise((r) => setTimeout(r, 5));
    }
  }
  const hits = caches.reduce((sum, c) => sum + c.clientSideCache.stats().hitCount, 0);
  assert.ok(hits > 50, `only ${hits} reads from caches`);
  return hits;
}

async function main() {
  const clients = [], caches = [];
  for (const p of ports) caches.push(await keeping(p));
  for (const p of ports) clients.push(await connect(p));
  await clients[0].del('nr:n');
  assert.strictEqual(await clients[0].set('nr:k', 'v', { expiration: { type: 'EX', value: 100 } }), 'OK');
  for (const c of clients) assert.strictEqual(await c.get('nr:k'), 'v');
  assert.deepStrictEqual(await Promise.all([clients[1].set('nr:a', '1'), clients[1].incr('nr:a'), clients[1].get('nr:a')]),
    ['OK', 2, '2']);
  assert.deepStrictEqual(await clients[2].mGet(['nr:a', 'nr:none']), ['2', null]);
  let found = false;
  for await (const keys of clients[0].scanIterator({ MATCH: 'nr:*' })) found = found || keys.includes('nr:k');
  assert.ok(found);

  // Transactions: as one call, watched, and one that another client's write stops.
  assert.deepStrictEqual(await clients[1].multi().set('nr:t', '1').incrBy('nr:t', 4).ping().get('nr:t').exec(),
    ['OK', 5, 'PONG', '5']);
  await clients[2].watch('nr:t');
  await clients[0].set('nr:t', '9');
  await assert.rejects(clients[2].multi().incr('nr:t').exec(), WatchError);
  await clients[2].watch(['nr:t', 'nr:none']);
  assert.deepStrictEqual(await clients[2].multi().incr('nr:t').exec(), [10]);
  await assert.rejects(clients[0].multi().addCommand(['SET', 'nr:t']).exec(), /EXECABORT|wrong number/);
  const atomic = () => clients[1].multi().addCommand(['HF.ATOMIC']).incr('nr:t');
  await assert.rejects(atomic().lLen('nr:t').exec(), /EXECABORT .* command 3 \(llen\) failed: WRONGTYPE/);
  assert.deepStrictEqual(await atomic().exec(), ['OK', 11]);
  await clients[0].mSet({ 'nr:x': '0', 'nr:y': '0' });

  const items = new Items('nr', types);
  const waiting = new Queues('nr', queues, ports);
  await waiting.start(clients[0]);
  let acked = 0, unknown = 0, refused = 0, killed = false, after = 0, turn = 0;
  const until = Date.now() + 60000;
  while (after < 300 && Date.now() < until) {
    const c = clients[turn++ % clients.length];
    if (!c.isReady) { await new Promise((r) => setTimeout(r, 5)); continue; }
    try {
      await c.incr('nr:n');
      acked++;
      if (killed) after++;
    } catch (e) {
      if (/^(NOLEADER|OVERLOADED)/.test(e.message)) refused++; else unknown++;
    }
    // All of a transaction or nothing, whatever became of it.
    const both = await c.multi().incr('nr:x').incr('nr:y').exec().catch(() => null);
    if (both !== null) assert.strictEqual(both[0], both[1]);
    const cache = caches[(turn >> 2) % caches.length];
    for (let i = 0; i < 2 && turn % 4 === 0 && cache.isReady; i++) await cache.get('nr:x').catch(() => {});
    await items.step(c);
    await waiting.step(c);
    if (acked === 200 && !killed) { killed = true; console.log('READY'); }
  }
  assert.ok(after >= 300, `only ${after} increments after the failover`);
  const alive = clients.find((c) => c.isReady);
  const n = Number(await alive.get('nr:n'));
  assert.ok(n >= acked && n <= acked + unknown, `counter ${n}, acknowledged ${acked}, unknown ${unknown}`);
  await items.check(alive);
  const [x, y] = await alive.mGet(['nr:x', 'nr:y']);
  assert.strictEqual(x, y, 'a transaction was executed in part');
  console.log('BACK');
  const passed = await waiting.check(clients), hits = await checkKept(caches, 'nr:x', x);
  console.log(`node-redis: counter ${n}, acknowledged ${acked}, unknown ${unknown}, refused ${refused}; ${passed}; `
    + `${hits} reads from caches`);
  clients.concat(caches).forEach((c) => c.destroy());
}

main().catch((e) => { console.error(e); process.exit(1); });

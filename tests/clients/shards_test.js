// A cluster client writes to all slots until it reads a line from standard input, and then finds everything that it has
// written. No command may fail. It prints "READY" at first, and at last the ports to which it sends the first and the
// last slot. Usage: node shards_test.js KIND PORT...
'use strict';
const assert = require('node:assert');
const { setTimeout: sleep } = require('node:timers/promises');
const [kind, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));

const kinds = {
  ioredis: async () => {
    const { Cluster } = require('ioredis');
    const client = new Cluster(nodes);
    return { client, master: (slot) => client.slots[slot][0].split(':')[1] };
  },
  'node-redis': async () => {
    const { createCluster } = require('redis');
    const client = createCluster({ rootNodes: nodes.map((socket) => ({ socket })) });
    await client.connect();
    return { client, master: (slot) => client.slots[slot].master.port };
  },
};

async function main() {
  const { client, master } = await kinds[kind]();
  let isDone = false, n = 0;
  client.on('error', () => {});
  process.stdin.once('data', () => { isDone = true; });
  while (!isDone) {
    assert.strictEqual(await client.incr(`${kind}:${n}`), 1);
    if (++n === 20) console.log('READY');
    await sleep(10);
  }
  for (let i = 0; i < n; i++) assert.strictEqual(await client.get(`${kind}:${i}`), '1');
  console.log(master(0), master(16383));
  process.exit(0);
}

main().catch((e) => { console.error(kind, e); process.exit(1); });

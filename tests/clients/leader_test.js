// A client that finds the leader by itself, as docs/use/clients.md shows: it writes on while the leader is killed, goes to
// the next one, and finds everything that was acknowledged. Usage: node leader_test.js KIND PORT... ; the runner kills
// the leader when this prints "READY", and writes the port of each later one to standard input. LOGIN can be USER:PASSWORD.
'use strict';
const assert = require('node:assert');
const readline = require('node:readline');
const [kind, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const [username, password] = process.env.LOGIN?.split(':') ?? [];

const kinds = {
  'ioredis-cluster': async () => {
    const { Cluster } = require('ioredis');
    const client = new Cluster(nodes);
    return { client, master: () => client.nodes('master').map((node) => node.options.port).join(),
      close: () => client.disconnect() };
  },
  'ioredis-sentinel': async () => {
    const Redis = require('ioredis');
    const client = new Redis({ sentinels: nodes, name: 'mymaster', username, password,
      sentinelUsername: username, sentinelPassword: password });
    return { client, master: () => String(client.stream?.remotePort), close: () => client.disconnect() };
  },
  'redis-cluster': async () => {
    const { createCluster } = require('redis');
    const client = createCluster({ rootNodes: nodes.map((socket) => ({ socket })), useReplicas: true,
      defaults: { socket: { reconnectStrategy: 200 } } });
    client.on('node-reconnecting', () => client.sendCommand(undefined, false, ['PERSIST', 'any']).catch(() => {}));
    await client.connect();
    return { client, master: () => String(client.slots[0]?.master.port), close: () => client.destroy() };
  },
  'redis-sentinel': async () => {
    const { createSentinel } = require('redis');
    const client = createSentinel({ name: 'mymaster', sentinelRootNodes: nodes,
      sentinelClientOptions: { username, password },
      nodeClientOptions: { username, password, socket: { reconnectStrategy: (attempts) => attempts < 5 && 100 } } });
    await client.connect();
    return { client, master: () => String(client.getMasterNode()?.port), close: () => client.destroy() };
  },
};

async function main() {
  const { client, master, close } = await kinds[kind]();
  const leaders = new Set();
  let after = 0, errors = 0, n = 0, longest = 0, last = Date.now();
  client.on('error', () => {});
  readline.createInterface({ input: process.stdin }).on('line', (port) => leaders.add(port));
  while (after < 100) {
    try {
      assert.strictEqual(await client.set(`${kind}:${n}`, String(n)), 'OK');
    } catch {
      errors++;
      continue;
    }
    longest = Math.max(longest, Date.now() - last);
    last = Date.now();
    if (++n === 50) console.log('READY');
    after = leaders.has(master()) ? after + 1 : 0;
  }
  for (let i = 0; i < n; i++) assert.strictEqual(await client.get(`${kind}:${i}`), String(i));
  console.log(`${kind}: ${n} writes, ${errors} errors, longest wait ${longest} ms`);
  close();
  process.exit(0);
}

main().catch((e) => { console.error(kind, e); process.exit(1); });

// ioredis sends a script's text once on a connection, and then its SHA-1 for keys of any shard.
// Usage: node shards_scripts.js PORT TAG TAG
'use strict';
const assert = require('node:assert');
const Redis = require('ioredis');
const [port, ...tags] = process.argv.slice(2);

async function main() {
  const client = new Redis(Number(port), '127.0.0.1');
  for (const kind of ['multi', 'pipeline']) {
    client.defineCommand('bill', { numberOfKeys: 1, lua: `return redis.call('INCR', KEYS[1]) -- ${kind}` });
    const results = await Promise.all(
      tags.map((tag) => client[kind]().bill(`{${tag}}${kind}`).incr(`{${tag}}${kind}`).exec()));
    assert.deepStrictEqual(results, tags.map(() => [[null, 1], [null, 2]]));
    tags.reverse();
  }
  assert.match(await client.info('commandstats'), /cmdstat_evalsha:/);
  client.disconnect();
}

main().catch((e) => { console.error(e); process.exit(1); });

// express-session with connect-redis: a web server at each node, and browsers that go from one to another.
// Usage: node sessions.js PORT...
'use strict';
const assert = require('node:assert');
const http = require('node:http');
const session = require('express-session');
const { createClient } = require('redis');
const { until } = require('../wait.js');

async function serve(port) {
  const client = createClient({ socket: { port, host: '127.0.0.1' } });
  client.on('error', () => {}); // it connects again
  await client.connect();
  const { RedisStore } = await import('connect-redis');
  const store = new RedisStore({ client });
  const load = session({ store, secret: 'a secret', resave: false, saveUninitialized: false });
  const paths = {
    '/visit': (req) => { req.session.visits = (req.session.visits ?? 0) + 1; },
    '/soon': (req) => { req.session.visits = 1; req.session.cookie.maxAge = 1000; },
    '/leave': (req) => new Promise((done) => { req.session.destroy(done); }),
  };
  const server = http.createServer((req, res) => load(req, res, async () => {
    await paths[req.url]?.(req);
    res.end(JSON.stringify(req.session?.visits ?? null));
  }));
  await new Promise((done) => server.listen(0, '127.0.0.1', done));
  return { store, url: `http://127.0.0.1:${server.address().port}` };
}

class Browser {
  async get(server, path) {
    const answer = await fetch(server.url + path, { headers: this.cookie ? { cookie: this.cookie } : {} });
    this.cookie = answer.headers.get('set-cookie')?.split(';')[0] ?? this.cookie;
    return answer.json();
  }
}

async function main() {
  const servers = await Promise.all(process.argv.slice(2).map((port) => serve(Number(port))));
  const browsers = Array.from({ length: 10 }, () => new Browser());
  await Promise.all(browsers.map(async (browser, i) => {
    for (let n = 1; n <= 6; n++) assert.strictEqual(await browser.get(servers[(i + n) % servers.length], '/visit'), n);
  }));
  assert.strictEqual(await servers[0].store.length(), 10);
  await browsers[0].get(servers[1], '/leave');
  for (const server of servers) assert.strictEqual(await browsers[0].get(server, '/'), null);
  assert.strictEqual(await browsers[1].get(servers[2], '/'), 6);

  const began = Date.now(), guest = new Browser();
  await guest.get(servers[0], '/soon');
  await until('the end of a short session', async () => await servers[1].store.length() === 9);
  assert.ok(Date.now() - began >= 1000, 'a session ended early');
  assert.strictEqual(await guest.get(servers[2], '/'), null);
  await servers[2].store.clear();
  assert.deepStrictEqual(await servers[0].store.ids(), []);
  console.log('connect-redis: 10 sessions on 3 web servers, one that ends and one that expires');
  process.exit(0); // fetch keeps its connections
}

module.exports = { serve, Browser };
if (require.main === module) main().catch((e) => { console.error(e); process.exit(1); });

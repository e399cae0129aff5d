// An HTTP service that caches another one. GET /ID names the layer in the header X-Layer; PUT /ID writes.
// Usage: node worker.js NAME SOURCE-URL [OPTIONS-AS-JSON]. It prints its own URL.
'use strict';
const http = require('node:http');
const { text } = require('node:stream/consumers');
const { Cache } = require('./cache');

const SOURCE_TIMEOUT_MS = 30000;
const [name, source, options = '{}'] = process.argv.slice(2);
if (!source) {
  console.error('usage: node worker.js NAME SOURCE-URL [OPTIONS-AS-JSON]');
  process.exit(2);
}

async function request(method, id, body) {
  const reply = await fetch(`${source}/${id}`, { method, body, signal: AbortSignal.timeout(SOURCE_TIMEOUT_MS) });
  const value = await reply.text();
  if (method === 'GET' && reply.status === 404) return null; // absence is cached too
  if (!reply.ok) throw new Error(`the source returned status ${reply.status}`);
  return value;
}

const cache = new Cache(name, (id) => request('GET', id), {
  ...JSON.parse(options), onError: (error) => console.error(`cache: ${error.message}`) });

const server = http.createServer(async (incoming, reply) => {
  const id = incoming.url.slice(1);
  reply.setHeader('Content-Type', 'text/plain; charset=utf-8');
  try {
    if (incoming.method === 'GET') {
      const { value, layer } = await cache.get(id);
      reply.writeHead(value === null ? 404 : 200, { 'X-Layer': layer }).end(value);
    } else if (incoming.method === 'PUT') {
      const body = await text(incoming);
      await cache.write(id, () => request('PUT', id, body));
      reply.writeHead(204).end();
    } else {
      reply.writeHead(405, { Allow: 'GET, PUT' }).end();
    }
  } catch (error) {
    reply.writeHead(502).end(error.message);
  }
});

cache.start().then(() => server.listen(0, '127.0.0.1', () => {
  console.log(`http://127.0.0.1:${Object(server.address()).port}`);
}));

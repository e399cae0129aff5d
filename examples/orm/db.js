// The connection and the tables. The default addresses in this folder are those of `holdfast dev up`.
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/libsql';
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';

const urls = (process.env.SQL_URL ?? 'http://127.0.0.1:10379,http://127.0.0.1:10380,http://127.0.0.1:10381').split(',');

// After a failure or a timeout, later requests go to the next node. The failed one is not repeated.
async function fetchFromNode(request) {
  const [url] = urls, { method, headers } = request;
  return fetch(new URL(new URL(request.url).pathname, url),
    { method, headers, body: await request.text(), signal: AbortSignal.timeout(2000) })
    .catch((error) => {
      if (urls[0] === url) urls.push(urls.shift());
      throw error;
    });
}

export const db = drizzle({ connection: { url: urls[0], fetch: fetchFromNode } });
export const orders = sqliteTable('orders', { id: integer().primaryKey(), item: text().notNull() });
export const shipments = sqliteTable('shipments', { id: integer().primaryKey(), item: text().notNull() });

export const command = (...words) => sql`INSERT INTO hf_commands(words) VALUES (${JSON.stringify(words)})`;

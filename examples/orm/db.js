// The connection and the tables. The default addresses in this folder are those of `holdfast dev up`.
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/libsql';
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';

export const db = drizzle(process.env.SQL_URL ?? 'http://127.0.0.1:10379');
export const orders = sqliteTable('orders', { id: integer().primaryKey(), item: text().notNull() });
export const shipments = sqliteTable('shipments', { id: integer().primaryKey(), item: text().notNull() });

export const command = (...words) => sql`INSERT INTO hf_commands(words) VALUES (${JSON.stringify(words)})`;

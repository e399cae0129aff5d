// Connects each driver and ORM as the manual shows, with a password and a path in the URL. Each creates a table of its
// own name, commits one row and rolls back another.
// Usage: node tenant.js URL TOKEN ; the URL has no slash at its end.
import assert from 'node:assert/strict';
import { createClient } from '@libsql/client';
import KnexLibsql from '@libsql/knex-libsql';
import { LibsqlDialect } from '@libsql/kysely-libsql';
import { PrismaLibSql } from '@prisma/adapter-libsql';
import { connect } from '@tursodatabase/serverless';
import { betterAuth } from 'better-auth';
import { getMigrations } from 'better-auth/db/migration';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/libsql';
import Knex from 'knex';
import Database from 'libsql';
import { DataSource, EntitySchema } from 'typeorm';

const [bare, authToken] = process.argv.slice(2), url = `${bare}/`;
const undone = (transaction) => assert.rejects(transaction, /undo/);
const undo = () => { throw new Error('undo'); };

await assert.rejects(createClient({ url: bare, authToken }).execute('SELECT 1'), /end a client's URL with a slash/);
await createClient({ url, authToken }).execute('CREATE TABLE client AS SELECT 1 AS n');
await drizzle({ connection: { url, authToken } }).run(sql`CREATE TABLE drizzle AS SELECT 1 AS n`);
await (await new PrismaLibSql({ url, authToken }).connect()).executeScript('CREATE TABLE prisma AS SELECT 1 AS n');

new Database(bare, { authToken }).exec('CREATE TABLE native(n INTEGER)');
const native = new Database(url, { authToken });
native.transaction(() => native.prepare('INSERT INTO native VALUES (?)').run([1]))();
assert.throws(native.transaction(() => undo(native.prepare('INSERT INTO native VALUES (2)').run())), /undo/);

await connect({ url: bare, authToken }).exec('CREATE TABLE serverless(n)');
const serverless = connect({ url, authToken }), insert = await serverless.prepare('INSERT INTO serverless VALUES (?)');
await serverless.transaction(() => insert.run(1))();
await undone(serverless.transaction(async () => undo(await insert.run(2)))());

const knex = Knex({ client: KnexLibsql, connection: { filename: `${url}?authToken=${authToken}` },
  useNullAsDefault: true });
const migration = { up: (k) => k.schema.createTable('knex', (table) => table.string('n')), down() {} };
await knex.migrate.latest({ migrationSource: { getMigrations: async () => ['first'], getMigrationName: (name) => name,
  getMigration: async () => migration } });
await knex.transaction((tx) => tx('knex').insert({ n: 1 }));
await undone(knex.transaction(async (tx) => undo(await tx('knex').insert({ n: 2 }))));
await knex.schema.alterTable('knex', (table) => table.integer('n').alter());

// TypeORM would take the URL for the name of a file, and keep statements that were prepared outside a transaction.
const entity = new EntitySchema({ name: 'typeorm', columns: { n: { type: Number, primary: true } } });
const source = await new DataSource({ type: 'better-sqlite3', database: ':memory:', statementCacheSize: 0,
  driver: function () { return new Database(url, { authToken }); }, entities: [entity], synchronize: true }).initialize();
await source.transaction((manager) => manager.save(entity, { n: 1 }));
await undone(source.transaction(async (manager) => undo(await manager.save(entity, { n: 2 }))));

const options = { database: { dialect: new LibsqlDialect({ url, authToken }), type: 'sqlite' },
  emailAndPassword: { enabled: true }, secret: crypto.randomUUID(), baseURL: 'http://127.0.0.1',
  telemetry: { enabled: false } };
await (await getMigrations(options)).runMigrations();
const { api } = betterAuth(options), body = { name: 'Ada', email: 'ada@example.com', password: 'long enough' };
await api.signUpEmail({ body });
assert.equal((await api.signInEmail({ body })).user.name, 'Ada');
process.exit(0);

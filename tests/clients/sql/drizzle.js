// Drizzle: its migrator, relational queries, batches and nested transactions.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { eq, relations, TransactionRollbackError } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/libsql';
import { migrate } from 'drizzle-orm/libsql/migrator';
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';

const teams = sqliteTable('teams', { id: integer().primaryKey(), name: text(), tags: text({ mode: 'json' }) });
const players = sqliteTable('players', { id: integer().primaryKey(), team: integer() });
const schema = { teams, players,
  ofTeams: relations(teams, ({ many }) => ({ players: many(players) })),
  ofPlayers: relations(players, ({ one }) => ({ of: one(teams, { fields: [players.team], references: [teams.id] }) })) };
const accounts = sqliteTable('drizzle_account', { id: integer().primaryKey(), balance: integer() });
const transfers = sqliteTable('drizzle_transfer', { id: integer().primaryKey() });

export async function features(url) {
  const db = drizzle(url, { schema }), folder = mkdtempSync(`${tmpdir()}/holdfast-drizzle-`);
  try {
    mkdirSync(`${folder}/meta`);
    writeFileSync(`${folder}/meta/_journal.json`, JSON.stringify({ entries: [{ when: 1, tag: 'first' }] }));
    writeFileSync(`${folder}/first.sql`, `CREATE TABLE teams(id INTEGER PRIMARY KEY, name TEXT UNIQUE, tags TEXT);
      --> statement-breakpoint
      CREATE TABLE players(id INTEGER PRIMARY KEY, team INTEGER REFERENCES teams);`);
    await migrate(db, { migrationsFolder: folder });
    await migrate(db, { migrationsFolder: folder });
  } finally {
    rmSync(folder, { recursive: true });
  }
  const [red] = await db.insert(teams).values({ name: 'red', tags: ['a'] }).returning();
  await db.batch([db.insert(players).values({ team: red.id }),
    db.insert(teams).values({ name: 'red' }).onConflictDoUpdate({ target: teams.name, set: { tags: ['b'] } })]);
  await db.transaction(async (tx) => {
    await tx.insert(players).values({ team: red.id });
    await assert.rejects(tx.transaction(async (inner) => {
      await inner.delete(players);
      inner.rollback();
    }), TransactionRollbackError);
  });
  assert.deepEqual(await db.query.teams.findMany({ with: { players: true } }),
    [{ id: 1, name: 'red', tags: ['b'], players: [{ id: 1, team: 1 }, { id: 2, team: 1 }] }]);
}

export function bank(url) {
  const db = drizzle(url);
  return (id, from, to) => db.transaction(async (tx) => {
    for (const [account, amount] of [[from, -1], [to, 1]]) {
      const { balance } = await tx.select().from(accounts).where(eq(accounts.id, account)).get();
      await tx.update(accounts).set({ balance: balance + amount }).where(eq(accounts.id, account));
    }
    await tx.insert(transfers).values({ id });
  });
}

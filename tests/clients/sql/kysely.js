// Kysely: its migrator, schema builder, introspection and transactions.
import assert from 'node:assert/strict';
import { LibsqlDialect } from '@libsql/kysely-libsql';
import { Kysely } from 'kysely';
import { Migrator } from 'kysely/migration';

const connect = (url) => new Kysely({ dialect: new LibsqlDialect({ url }) });

export async function features(url) {
  const db = connect(url);
  const migrations = {
    a: { up: (d) => d.schema.createTable('pet').addColumn('id', 'integer', (c) => c.primaryKey().autoIncrement())
      .execute() },
    b: { up: (d) => d.schema.alterTable('pet').addColumn('name', 'text').execute() },
  };
  assert.ifError((await new Migrator({ db, provider: { getMigrations: async () => migrations } }).migrateToLatest())
    .error);
  const pet = (await db.introspection.getTables()).find((table) => table.name === 'pet');
  assert.deepEqual(pet.columns.map((c) => [c.name, c.isAutoIncrementing]), [['id', true], ['name', false]]);
  assert.equal((await db.insertInto('pet').values({ name: 'Rex' }).executeTakeFirst()).insertId, 1n);
  await assert.rejects(db.transaction().execute(async (tx) => {
    assert.equal((await tx.deleteFrom('pet').executeTakeFirst()).numDeletedRows, 1n);
    throw new Error('changed my mind');
  }), /changed my mind/);
  assert.equal((await db.selectFrom('pet').select('name').executeTakeFirstOrThrow()).name, 'Rex');
}

export function bank(url) {
  const db = connect(url);
  return (id, from, to) => db.transaction().execute(async (tx) => {
    for (const [account, amount] of [[from, -1], [to, 1]]) {
      const { balance } = await tx.selectFrom('kysely_account').select('balance').where('id', '=', account)
        .executeTakeFirstOrThrow();
      await tx.updateTable('kysely_account').set({ balance: balance + amount }).where('id', '=', account).execute();
    }
    await tx.insertInto('kysely_transfer').values({ id }).execute();
  });
}

// Prisma with its libSQL adapter: nested writes, both kinds of transactions, and cascades. Needs `prisma generate`.
import assert from 'node:assert/strict';
import { createClient } from '@libsql/client';
import { PrismaLibSql } from '@prisma/adapter-libsql';
import prisma from '@prisma/client';

export const connect = (url) => new prisma.PrismaClient({ adapter: new PrismaLibSql({ url }),
  transactionOptions: { maxWait: 60000, timeout: 60000 } });

export async function features(url) {
  await createClient({ url }).executeMultiple(`
    CREATE TABLE "Author" ("id" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT, "name" TEXT NOT NULL UNIQUE,
      "created" DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP);
    CREATE TABLE "Post" ("id" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT, "title" TEXT NOT NULL, "data" BLOB,
      "authorId" INTEGER NOT NULL REFERENCES "Author" ("id") ON DELETE CASCADE);`);
  const db = connect(url), data = new Uint8Array([0, 255]);
  const ada = await db.author.create({ include: { posts: true },
    data: { name: 'Ada', posts: { create: [{ title: 'a', data }, { title: 'b' }] } } });
  assert.ok(ada.created instanceof Date);
  assert.deepEqual(ada.posts.map((post) => post.data), [data, null]);
  await assert.rejects(db.$transaction([db.post.deleteMany(), db.author.create({ data: { name: 'Ada' } })]), /UNIQUE/i);
  // The manual states this limit of @libsql/client, which does not pass the extended code on.
  await assert.rejects(db.author.create({ data: { name: 'Ada' } }), (error) => error.code !== 'P2002');
  assert.equal(await db.post.count({ where: { author: { name: 'Ada' } } }), 2);
  await db.author.delete({ where: { id: ada.id } });
  assert.equal(await db.post.count(), 0);
}

export function bank(url) {
  const db = connect(url);
  return (id, from, to) => db.$transaction(async (tx) => {
    for (const [account, amount] of [[from, -1], [to, 1]]) {
      const { balance } = await tx.account.findUniqueOrThrow({ where: { id: account } });
      await tx.account.update({ where: { id: account }, data: { balance: balance + amount } });
    }
    await tx.transfer.create({ data: { id } });
  });
}

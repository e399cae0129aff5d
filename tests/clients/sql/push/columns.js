// The schema for drizzle-kit's dialect turso. With CHANGED, each column but the keys has another definition.
import { index, integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';

const changed = Boolean(process.env.CHANGED);
export const users = sqliteTable('users', {
  id: integer().primaryKey(),
  name: changed ? text().notNull().default('x') : text(),
  role: changed ? text().default('a;b') : text(),
  age: changed ? integer() : text(),
}, (table) => [index('by_age').on(table.age)]);
export const posts = sqliteTable('posts', {
  id: integer().primaryKey(),
  author: changed ? integer().references(() => users.id, { onDelete: 'cascade' }) : integer(),
});

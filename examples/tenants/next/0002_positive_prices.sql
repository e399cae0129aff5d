-- SQLite adds a constraint by rebuilding the table. This fails for a tenant who has an order with a negative price.
PRAGMA foreign_keys = OFF;
CREATE TABLE new_orders(
    id TEXT PRIMARY KEY,
    item TEXT NOT NULL,
    cents INTEGER NOT NULL CHECK (cents >= 0)
);
INSERT INTO new_orders SELECT id, item, cents FROM orders;
DROP TABLE orders;
ALTER TABLE new_orders RENAME TO orders;
PRAGMA foreign_keys = ON;

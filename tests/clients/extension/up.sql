CREATE TABLE IF NOT EXISTS orders(id INTEGER PRIMARY KEY, number INTEGER, item TEXT);
CREATE TABLE new_orders(id INTEGER PRIMARY KEY, number INTEGER, item TEXT NOT NULL);
INSERT INTO new_orders SELECT * FROM orders;
DROP TABLE orders;
ALTER TABLE new_orders RENAME TO orders;
PRAGMA user_version = 2;

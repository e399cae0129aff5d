CREATE TABLE orders(
    id TEXT PRIMARY KEY,
    item TEXT NOT NULL,
    cents INTEGER NOT NULL
);

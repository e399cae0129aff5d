test:
  adapter: sqlite3
  database: tmp/test.sqlite3

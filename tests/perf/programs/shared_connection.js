// ioredis: 100 tasks share one connection, and a tenth of their commands write. Usage: shared_connection.js PORT
'use strict';
const Redis = require('ioredis');
const { serveTurns } = require('./turns.js');

const redis = new Redis(Number(process.argv[2]), '127.0.0.1');
serveTurns(100, (n) => {
  const key = `key:${Math.floor(Math.random() * 10000)}`;
  return n % 10 === 0 ? redis.set(key, String(n).padEnd(100)) : redis.get(key);
});

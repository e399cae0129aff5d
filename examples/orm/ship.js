// node ship.js [COUNT]: a member of a consumer group that inserts exactly one row for each event. It ends after at least
// COUNT events, if that is given.
import { connect } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import kafkajs from 'kafkajs';
import { command, db, shipments } from './db.js';

const TRANSACTION_EVENTS = 500;
const AVOID_MS = 5000;
const brokers = (process.env.KAFKA_BROKERS ?? '127.0.0.1:9379,127.0.0.1:9380,127.0.0.1:9381').split(',');
const kafka = new kafkajs.Kafka({ brokers, socketFactory, requestTimeout: 2000, logLevel: kafkajs.logLevel.ERROR });
const avoidUntil = {};
let left = Number(process.argv[2] ?? Infinity);

// Each new consumer asks a random node for its coordinator, and could wait for the silent one again and again.
// For TLS, use the connect() of node:tls.
function socketFactory({ host, port, onConnect }) {
  const socket = connect({ host, port, keepAlive: true }, onConnect);
  return Date.now() < avoidUntil[`${host}:${port}`] ? socket.destroy(new Error('it was silent')) : socket;
}

// A commit must advance the offset, so that of the first event fails if the event has been shipped before.
async function ship(member, topic, partition, messages) {
  const commit = ({ offset }) =>
    db.run(command('HF.GROUP', 'COMMIT', 'shipping', topic, partition, `${BigInt(offset) + 1n}`, 'MEMBER', member));
  await db.batch([
    db.insert(shipments).values(messages.map(({ value }) => ({ item: `${value}` }))),
    ...[...new Set([messages[0], messages.at(-1)])].map(commit),
  ]);
}

// Returns after COUNT events, and fails after any error or timeout.
function consume(consumer) {
  const { promise, resolve, reject } = Promise.withResolvers();
  let member;

  async function eachBatch({ batch: { topic, partition, messages }, heartbeat }) {
    for (let at = 0; at < messages.length; at += TRANSACTION_EVENTS) {
      const events = messages.slice(at, at + TRANSACTION_EVENTS);
      const attempt = () => ship(member, topic, partition, events);
      await attempt().catch(attempt); // at the next node; it is refused if the first attempt has committed
      for (const { value } of events) console.log(`shipped ${value}`);
      left -= events.length;
      await heartbeat();
    }
    if (left <= 0) resolve(null);
  }

  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => { member = payload.memberId; });
  consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error));
  consumer.on(consumer.events.REQUEST_TIMEOUT, ({ payload }) => {
    avoidUntil[payload.broker] = Date.now() + AVOID_MS;
    reject(new Error(`${payload.broker} is silent`));
  });
  consumer.subscribe({ topic: 'orders', fromBeginning: true })
    .then(() => consumer.run({ autoCommit: false, eachBatch })).catch(reject);
  return promise;
}

// kafkajs can stay at a failed node, so a new consumer replaces it. It continues at the committed offsets.
while (left > 0) {
  const consumer = kafka.consumer({ groupId: 'shipping', sessionTimeout: 3000, heartbeatInterval: 1000,
    maxWaitTimeInMs: 500, retry: { retries: 0, restartOnFailure: async () => false } });
  await consume(consumer).catch((error) => console.error(error.message));
  consumer.disconnect().catch(console.error);
  await setTimeout(200);
}

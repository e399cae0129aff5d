// node ship.js [COUNT]: a member of a consumer group that inserts exactly one row for each event. It ends after COUNT
// events, if that is given.
import kafkajs from 'kafkajs';
import { command, db, shipments } from './db.js';

const brokers = (process.env.KAFKA_BROKERS ?? '127.0.0.1:9379,127.0.0.1:9380,127.0.0.1:9381').split(',');
const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.ERROR });
// Without retries, an error restarts the consumer at once. It joins again, and continues at the committed offsets.
const consumer = kafka.consumer({ groupId: 'shipping', retry: { retries: 0 }, sessionTimeout: 10000, maxWaitTimeInMs: 500 });
let left = Number(process.argv[2] ?? Infinity);

let member;
consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => { member = payload.memberId; });

async function ship({ topic, partition, message }) {
  const next = `${BigInt(message.offset) + 1n}`;
  await db.batch([
    db.insert(shipments).values({ item: `${message.value}` }),
    db.run(command('HF.GROUP', 'COMMIT', 'shipping', topic, partition, next, 'MEMBER', member)),
  ]);
}

await consumer.subscribe({ topic: 'orders', fromBeginning: true });
await consumer.run({
  autoCommit: false,
  async eachMessage(event) {
    // A lost connection is a TypeError, after which kafkajs would stop instead of restarting.
    await ship(event).catch((cause) => { throw new Error(cause.message, { cause }); });
    console.log(`shipped ${event.message.value}`);
    if (--left === 0) consumer.disconnect();
  },
});

// A tenant's application with kafkajs: a producer, a group that copies records in transactions, and an administrator.
// It prints RUNNING, produces until its input ends, and then checks the copy.
// Run: node tenant_kafka.js BOOTSTRAP MECHANISM USER PASSWORD
'use strict';
const assert = require('assert');
const { Kafka, Partitioners, logLevel } = require('kafkajs');

const [bootstrap, mechanism, username, password] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [bootstrap], sasl: { mechanism, username, password }, logLevel: logLevel.WARN });
const createPartitioner = Partitioners.DefaultPartitioner;

async function consume(groupId, topic, options) {
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 200 });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run(options);
  return consumer;
}

async function main() {
  const admin = kafka.admin();
  const producer = kafka.producer({ createPartitioner });
  const copier = kafka.producer({ createPartitioner, transactionalId: 'copier', idempotent: true });
  await Promise.all([admin, producer, copier].map((client) => client.connect()));
  assert(await admin.createTopics({ topics: ['orders', 'copies'].map((topic) => ({ topic, numPartitions: 4 })) }));

  async function copy({ topic, partition, message }) {
    const transaction = await copier.transaction();
    const partitions = [{ partition, offset: `${Number(message.offset) + 1}` }];
    await transaction.send({ topic: 'copies', messages: [{ value: message.value }] });
    await transaction.sendOffsets({ consumerGroupId: 'copiers', topics: [{ topic, partitions }] });
    await transaction.commit();
  }
  const aborted = await copier.transaction();
  await aborted.send({ topic: 'copies', messages: [{ value: 'aborted' }] });
  await aborted.abort();

  const sent = [], copied = [];
  let onCopy;
  const consumers = await Promise.all([
    consume('copiers', 'orders', { autoCommit: false, eachMessage: copy }),
    consume('readers', 'copies', { eachMessage: async ({ message }) => onCopy(copied.push(`${message.value}`)) }),
  ]);
  let nLeft = Infinity;
  process.stdin.on('end', () => { nLeft = 8; }).resume();
  while (nLeft-- > 0) {
    const arrival = new Promise((resolve) => { onCopy = resolve; });
    sent.push(`${username} ${sent.length}`);
    await producer.send({ topic: 'orders', messages: [{ value: sent.at(-1) }] });
    if (await arrival === 4) console.log('RUNNING');
  }

  assert.deepEqual(copied, sent);
  assert.deepEqual((await admin.listTopics()).sort(), ['copies', 'orders']);
  assert.deepEqual((await admin.listGroups()).groups.map((group) => group.groupId).sort(), ['copiers', 'readers']);
  const [{ partitions }] = await admin.fetchOffsets({ groupId: 'copiers', topics: ['orders'] });
  assert.equal(partitions.reduce((sum, p) => sum + Math.max(p.offset, 0), 0), sent.length);
  await Promise.all([...consumers, producer, copier].map((client) => client.disconnect()));
  await admin.deleteGroups(['readers']);
  await admin.deleteTopics({ topics: ['orders'] });
  await admin.disconnect();
  console.log('COPIED', sent.length);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});

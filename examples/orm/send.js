// A producer that continues at another node. kafkajs itself keeps asking a frozen one.
import kafkajs from 'kafkajs';

const brokers = (process.env.KAFKA_BROKERS ?? '127.0.0.1:9379,127.0.0.1:9380,127.0.0.1:9381').split(',');
const kafka = new kafkajs.Kafka({ brokers, requestTimeout: 2000, retry: { retries: 0 } });
let current;

// If it fails, the records may have been appended, and the next call uses a new producer.
export async function send(record) {
  const used = current ??= { producer: kafka.producer() };
  try {
    await (used.connected ??= used.producer.connect());
    return await used.producer.send(record);
  } catch (error) {
    if (current === used) {
      current = null;
      brokers.push(brokers.shift());
      used.producer.disconnect().catch(console.error);
    }
    throw error;
  }
}

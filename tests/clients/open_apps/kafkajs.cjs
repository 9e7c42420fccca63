// A KafkaJS application that stays open across resets. See ./run.
const assert = require('node:assert/strict');
const { Kafka, Partitioners, logLevel } = require('kafkajs');
const { startKlog } = require('../../../packaging/npm/index.cjs');

async function main() {
  const klog = await startKlog({ topics: ['orders:3'] });
  const kafka = new Kafka({ brokers: klog.brokers.split(','), logLevel: logLevel.ERROR });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  const consumer = kafka.consumer({ groupId: 'billing' });
  const received = [];
  const sent = [];
  const send = async (value, partition) => {
    sent.push(value);
    await producer.send({ topic: 'orders', messages: [{ value, partition }] });
  };
  await producer.connect();
  await consumer.subscribe({ topic: 'orders' });
  await consumer.run({ eachMessage: async ({ message }) => void received.push(String(message.value)) });

  await klog.waitForGroup('billing', { ready: true });
  for (let test = 0; test < Number(process.env.ROUNDS); test++) {
    await klog.reset({ keepTopics: true });
    assert.equal(await klog.run(['consume', 'orders', '-e']), '');
    for (const partition of [0, 1, 2]) await send(`${test}-${partition}`, partition);
    await klog.waitForGroup('billing');
    assert.deepEqual(received.toSorted(), sent.toSorted());
    await send(`${test}-late`, test % 3);
  }

  await producer.disconnect();
  await consumer.disconnect();
  await klog.stop();
}

main();

// The installed npm package, with KafkaJS.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { startKlog } from 'klog-broker';

const { Kafka, logLevel } = createRequire(import.meta.url)('kafkajs');

async function start(t, options) {
  const klog = await startKlog(options);
  t.after(klog.stop);
  return klog;
}

async function roundTrip(klog) {
  const kafka = new Kafka({
    brokers: klog.brokers.split(','),
    logLevel: logLevel.NOTHING,
    ssl: klog.caFile && { ca: readFileSync(klog.caFile) },
    sasl: klog.saslMechanism && { mechanism: klog.saslMechanism, username: klog.username, password: klog.password },
  });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: 'orders', messages: [{ value: 'tea' }] });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: 'orders', fromBeginning: true });
  const message = await new Promise((resolve, reject) => consumer.run({ eachMessage: ({ message }) => resolve(message) }).catch(reject));
  await klog.waitForGroup('billing', { ready: true });
  await klog.waitForGroup('billing', { topic: 'orders' });
  await consumer.disconnect();
  assert.equal(String(message.value), 'tea');
}

test('nodes, topics and configs', async (t) => {
  const klog = await start(t, { nodes: 3, topics: { orders: 4 }, configs: { 'auto.create.topics.enable': false } });
  assert.equal(klog.brokers.split(',').length, 3);
  await roundTrip(klog);
  await klog.run(['consume', 'orders', '-e', '-p', '3']);
  await assert.rejects(klog.run(['produce', 'missing'], { input: 'x\n' }), /missing/);
  await klog.stop();
  assert.ok(!existsSync(klog.directory));
});

test('TLS, SASL and the registry', async (t) => {
  const klog = await start(t, { tls: true, sasl: 'SCRAM-SHA-512', registry: true, topics: ['orders'] });
  assert.equal(klog.securityProtocol, 'SASL_SSL');
  await roundTrip(klog);
  const response = await fetch(`${klog.registryUrl}/subjects`, { headers: { authorization: `Basic ${btoa(`klog:${klog.password}`)}` } });
  assert.deepEqual(await response.json(), []);
});

test('parallel clusters are independent', async (t) => {
  const before = { ...process.env };
  const [first, second] = await Promise.all([start(t), start(t)]);
  await first.run(['produce', 'orders'], { input: 'first\n' });
  await second.run(['produce', 'orders'], { input: 'second\n' });
  await first.run(['cluster', 'kill', '1']);
  assert.equal(await second.run(['consume', 'orders', '-e']), 'second\n');
  assert.deepEqual({ ...process.env }, before);
});

test("a start failure has klog's message", async () => {
  await assert.rejects(startKlog({ topics: ['orders:1:3'] }), /replication factor 3 of topic 'orders' exceeds/);
  await assert.rejects(startKlog({ node: 3 }), /unknown options for startKlog: node/);
});

test('a cluster that is not stopped lets Node.js exit', () => {
  const script = "require('klog-broker').startKlog().then(() => console.log('started'))";
  assert.equal(String(execFileSync(process.execPath, ['-e', script], { cwd: new URL('.', import.meta.url) })), 'started\n');
});

test('faults, trace and waiting', async (t) => {
  const klog = await start(t, { topics: ['orders'] });
  const id = await klog.addFault({ api: 'Produce', error: 'NOT_ENOUGH_REPLICAS', times: 1 });
  const requests = await klog.trace({ api: 'Produce' }, () => roundTrip(klog));
  assert.deepEqual(requests.map((request) => request.result), ['NOT_ENOUGH_REPLICAS', 'OK']);
  assert.deepEqual((await klog.faults()).map((fault) => [fault.id, fault.hits]), [[id, 1]]);
  await klog.removeFault(id);
  await klog.addFault({ clientId: 'billing', dropResponse: true });
  await klog.clearFaults();
  assert.deepEqual(await klog.faults(), []);
  await assert.rejects(klog.trace({ api: 'Prodcue' }, () => {}), /Prodcue/);
  await klog.waitForTopic('orders', 1);
  await assert.rejects(klog.waitForTopic('orders', 2, { timeoutMs: 500 }), /orders/);
});

test('snapshots and log maintenance', async (t) => {
  const klog = await start(t, { topics: ['orders'], configs: { 'log.cleanup.policy': 'compact,delete' } });
  const consume = () => klog.run(['consume', 'orders', '-e']);
  await klog.run(['produce', 'orders', '-k', 'key'], { input: 'old\nnew\n' });
  await klog.saveSnapshot('both');
  await klog.compact('orders');
  assert.equal(await consume(), 'new\n');
  await klog.reset();
  assert.equal(await consume(), '');
  await klog.restoreSnapshot('both');
  assert.equal(await consume(), 'old\nnew\n');
  await klog.run(['topic', 'config', 'set', 'orders', 'retention.ms=1', '-y']);
  await klog.expire('orders');
  assert.equal(await consume(), '');
});

test('warnings, port and first node id', async (t) => {
  const warned = once(process, 'warning');
  const klog = await start(t, { firstNodeId: 0, configs: { 'node.id': 7 } });
  assert.match((await warned)[0].message, /node.id is ignored/);
  assert.equal(JSON.parse(await klog.run(['cluster', 'status', '--json'])).nodes[0].id, 0);
  const port = klog.brokers.split(':')[1];
  await assert.rejects(startKlog({ port: Number(port) }), new RegExp(port));
  await klog.addFault({ api: 'Produce', error: 'REQUEST_TIMED_OUT', afterWrite: true, skip: 2 });
  assert.equal((await klog.faults())[0].effect, 'error REQUEST_TIMED_OUT after write skip 2');
});

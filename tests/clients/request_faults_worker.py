"""The confluent-kafka worker for request_faults.py, which describes its arguments and output."""
import sys

from confluent_kafka import Consumer, KafkaException, Producer

brokers, topic = sys.argv[1:]
common = {'bootstrap.servers': brokers, 'client.id': topic, 'log_level': 2}
producers = {kind: Producer({**common, 'enable.idempotence': kind == 'idempotent'}) for kind in ('plain', 'idempotent')}
consumer = None


def produce(producer, value):
    errors = []
    producer.produce(topic, value, partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if errors[0] is not None:
        # After an authorization error, librdkafka rejects the topic's records until it has new metadata.
        producer.list_topics(topic)
        raise KafkaException(errors[0])


def consume():
    global consumer
    if consumer is None:
        consumer = Consumer({**common, 'group.id': topic, 'auto.offset.reset': 'earliest', 'enable.auto.commit': False})
        consumer.subscribe([topic])
    record = consumer.poll()
    if record.error():
        raise KafkaException(record.error())
    return record.value().decode()


def commit():
    for partition in consumer.commit(asynchronous=False):
        if partition.error:
            raise KafkaException(partition.error)


for line in sys.stdin:
    command, *values = line.split()
    try:
        result = produce(producers[command], *values) if command in producers else {'consume': consume, 'commit': commit}[command]()
        print('ok', result or '', flush=True)
    except KafkaException as error:
        print('error', error, flush=True)

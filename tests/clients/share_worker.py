"""The confluent-kafka worker for share.py, which describes its arguments and output."""
import select
import sys
import time

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

brokers, topic, group = sys.argv[1:]
config = {'bootstrap.servers': brokers, 'group.id': group, 'share.acknowledgement.mode': 'explicit', 'reconnect.backoff.max.ms': 500}
with ShareConsumer(config) as consumer:
    consumer.subscribe([topic])
    while not select.select([sys.stdin], [], [], 0)[0]:
        completed = []
        for message in consumer.poll(0.2):
            if message.error():
                raise KafkaException(message.error())
            value, count = message.value().decode(), message.delivery_count()
            print('got', value, count, flush=True)
            time.sleep(0.005)
            if value.startswith('poison') or (value.startswith('retry') and count == 1):
                consumer.acknowledge(message, AcknowledgeType.RELEASE)
            else:
                consumer.acknowledge(message, AcknowledgeType.REJECT if value.startswith('reject') else AcknowledgeType.ACCEPT)
                completed.append((message.partition(), value))
        confirmed = {tp.partition for tp, error in consumer.commit_sync().items() if error is None}
        for partition, value in completed:
            if partition in confirmed:
                print('done', value, flush=True)

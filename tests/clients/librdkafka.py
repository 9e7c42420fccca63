"""librdkafka.py KLOG CLUSTER BROKERS: librdkafka in scenarios that span several clients or restarts, on a local cluster of three nodes."""

import contextlib
import subprocess
import sys
import threading
import time
import warnings
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

KLOG, CLUSTER, BROKERS = sys.argv[1:]
TIMEOUT = 60
CONFIG = {"bootstrap.servers": BROKERS, "log_level": 2}
CONSUMER = {**CONFIG, "group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "earliest", "check.crcs": True}


def equal(got, expected):
    assert got == expected, f"got {got!r:.200}, expected {expected!r:.200}"


def until(what, condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, f"not within {TIMEOUT} s: {what}"
        time.sleep(0.01)


def klog(*words):
    subprocess.run([KLOG, *words], check=True, stdout=subprocess.DEVNULL, timeout=3 * TIMEOUT)


def create(topic, partitions=1):
    klog("-b", BROKERS, "topic", "create", "-q", topic, "-p", str(partitions), "-r", "3", "-c", "min.insync.replicas=2")
    return topic


def produce(topic, records, config=()):
    """Sends `records`, each the keyword arguments of `Producer.produce`, and waits for their acknowledgements."""
    producer, errors = Producer({**CONFIG, "enable.idempotence": True, "linger.ms": 50, **dict(config)}), []
    for record in records:
        producer.produce(topic, on_delivery=lambda error, _: errors.append(error), **record)
    producer.flush(TIMEOUT)
    equal(errors, [None] * len(records))


def poll(consumer):
    message = consumer.poll(TIMEOUT)
    assert message is not None and not message.error(), message.error() if message is not None else "no record"
    return message


def read(topic, count, start=OFFSET_BEGINNING):
    with contextlib.closing(Consumer(CONSUMER)) as consumer:
        consumer.assign([TopicPartition(topic, 0, start)])
        return [poll(consumer) for _ in range(count)]


def idempotent_batches_keep_every_byte(codec):
    keys, values = [None, b"", b"key", b"\0\xff\n"], [b"x" * 300, b"", None, bytes(range(256))]
    headers = [[], [("h", b"1")], [("h", b"1"), ("h", b"2"), ("empty", b"")], [("null", None), ("binary", b"\0\xff")]]
    start = int(time.time() * 1000) - 3_600_000
    records = [
        {"key": keys[n % 4], "value": values[n // 4 % 4], "headers": headers[n // 16 % 4], "timestamp": start + n} for n in range(400)
    ]
    produce(create(codec), records, {"compression.type": codec, "batch.num.messages": 100})
    for offset, (got, record) in enumerate(zip(read(codec, len(records)), records, strict=True)):
        equal((got.offset(), got.key(), got.value(), got.headers() or [], got.timestamp()[1]), (offset, *record.values()))


def seek_by_time_with_timestamps_out_of_order():
    topic, start = create("time"), int(time.time() * 1000) - 1_000_000
    for batch in ([0, 50, 20], [90, 70]):
        produce(topic, [{"value": "x", "timestamp": start + delta} for delta in batch])
    with contextlib.closing(Consumer(CONSUMER)) as consumer:
        found = [consumer.offsets_for_times([TopicPartition(topic, 0, start + at)], TIMEOUT)[0].offset for at in (0, 1, 20, 51, 90, 91)]
    equal(found, [0, 1, 1, 3, 3, OFFSET_END])
    equal([message.offset() for message in read(topic, 2, 3)], [3, 4])


def configs_are_altered_without_the_incremental_api():
    admin, resource = AdminClient(CONFIG), ConfigResource("topic", create("altered"), {"retention.ms": "123456"})
    warnings.filterwarnings("ignore", "alter_configs has been deprecated")
    admin.alter_configs([resource])[resource].result(TIMEOUT)

    def is_altered():
        entry = admin.describe_configs([resource])[resource].result(TIMEOUT)["retention.ms"]
        return entry.value == "123456" and not entry.is_default

    until("the config is altered", is_altered)


def commit(member, message):
    try:
        member.commit(message, asynchronous=False)
    except KafkaException as error:
        equal(error.args[0].code(), KafkaError.REBALANCE_IN_PROGRESS)
        return False
    return True


def members_join_and_leave_without_duplicates(assignor):
    topic, members, seen = create(assignor, 6), [], []
    config = {**CONSUMER, "group.id": assignor, "partition.assignment.strategy": assignor, "heartbeat.interval.ms": 200}

    def poll_all():
        for member in members:
            while (message := member.poll(0)) is not None:
                assert not message.error(), message.error()
                seen.append((message.partition(), message.offset()))
                until("the offset is committed", partial(commit, member, message))

    def is_balanced():
        poll_all()
        owned = [[tp.partition for tp in member.assignment()] for member in members]
        return sorted(sum(owned, [])) == list(range(6)) and all(len(partitions) == 6 // len(members) for partitions in owned)

    def has_read(end):
        poll_all()
        return len(seen) >= 6 * end

    # The group becomes empty once, so its last member must resume from the committed offsets.
    for step, size in enumerate([1, 2, 3, 2, 1, 0, 1]):
        if size < len(members):
            members.pop(0).close()
        else:
            members.append(Consumer(config))
            members[-1].subscribe([topic])
        if members:
            until(f"{size} members share the partitions", is_balanced)
        produce(topic, [{"value": "v", "partition": n % 6} for n in range(6 * 5)])
        if members:
            until("all records are read", partial(has_read, 5 * (step + 1)))
    equal(sorted(seen), [(partition, offset) for partition in range(6) for offset in range(35)])
    with contextlib.closing(members[0]) as last:
        equal([tp.offset for tp in last.committed(last.assignment(), TIMEOUT)], [35] * 6)


class Worker:
    """Consumes `in` and produces to `out`."""

    def __init__(self):
        self.consumer = Consumer({**CONSUMER, "group.id": "workers"})
        self.consumer.subscribe(["in"])
        self.producer = Producer({**CONFIG, "transactional.id": "worker", "linger.ms": 0})
        self.producer.init_transactions(TIMEOUT)

    def begin(self):
        """Begins a transaction with ten records and their consumed offsets."""
        self.producer.begin_transaction()
        for _ in range(10):
            message = poll(self.consumer)
            self.producer.produce("out", b"made of " + message.value())
        offsets = [TopicPartition("in", 0, message.offset() + 1)]
        self.producer.send_offsets_to_transaction(offsets, self.consumer.consumer_group_metadata(), TIMEOUT)
        equal(self.producer.flush(TIMEOUT), 0)
        return self.producer


def records_are_processed_once_despite_an_abort_and_a_replaced_worker():
    produce(create("in"), [{"value": str(n)} for n in range(60)])
    create("out")
    first = Worker()
    first.begin().commit_transaction(TIMEOUT)
    first.begin().abort_transaction(TIMEOUT)
    first.consumer.seek(first.consumer.committed([TopicPartition("in", 0)], TIMEOUT)[0])
    first.begin().commit_transaction(TIMEOUT)
    # The first worker stalls just before its commit, and its replacement starts while it is still alive.
    stalled = first.begin()
    first.consumer.close()
    second = Worker()
    try:
        stalled.commit_transaction(TIMEOUT)
        raise AssertionError("the replaced producer is not fenced")
    except KafkaException as error:
        equal(error.args[0].code(), KafkaError._FENCED)
    for _ in range(4):
        second.begin().commit_transaction(TIMEOUT)
    second.consumer.close()
    equal([message.value() for message in read("out", 60)], [b"made of %d" % n for n in range(60)])


def rolling_restart_only_pauses_clients():
    topic, errors, sent, stop = create("rolling", 6), [], [], threading.Event()

    def write():
        producer = Producer({**CONFIG, "enable.idempotence": True})
        while not stop.wait(0.002):
            producer.produce(topic, str(len(sent)), partition=len(sent) % 6, on_delivery=lambda error, _: errors.append(error))
            sent.append(None)
            producer.poll(0)
        producer.flush(TIMEOUT)

    def follow():
        with contextlib.closing(Consumer(CONSUMER)) as consumer:
            consumer.assign([TopicPartition(topic, partition, 0) for partition in range(6)])
            count, deadline = 0, time.monotonic() + TIMEOUT
            while not writer.done() or count < len(sent):
                assert time.monotonic() < deadline, f"{count} of {len(sent)} records were read"
                # librdkafka reports a lost broker as an error event, which is expected here.
                if (message := consumer.poll(0.2)) is not None and not message.error():
                    equal(int(message.value()), 6 * message.offset() + message.partition())
                    count, deadline = count + 1, time.monotonic() + TIMEOUT

    with ThreadPoolExecutor() as threads:
        writer = threads.submit(write)
        reader = threads.submit(follow)
        try:
            until("writes begin", lambda: len(errors) > 300)
            klog("cluster", "restart", "--rolling", "--name", CLUSTER)
            before = len(sent)
            until("writes go on", lambda: len(errors) > before + 300)
        finally:
            stop.set()
    writer.result()
    reader.result()
    equal(errors, [None] * len(sent))
    follow()


CHECKS = [
    *((idempotent_batches_keep_every_byte, codec) for codec in ("none", "gzip", "snappy", "lz4", "zstd")),
    (seek_by_time_with_timestamps_out_of_order,),
    (configs_are_altered_without_the_incremental_api,),
    (members_join_and_leave_without_duplicates, "range"),
    (members_join_and_leave_without_duplicates, "cooperative-sticky"),
    (records_are_processed_once_despite_an_abort_and_a_replaced_worker,),
    (rolling_restart_only_pauses_clients,),
]


def main():
    failed = 0
    for check, *arguments in CHECKS:
        name = ", ".join([check.__name__.replace("_", " "), *arguments])
        try:
            check(*arguments)
            print(f"PASS librdkafka: {name}", flush=True)
        except Exception as error:
            failed += 1
            print(f"FAIL librdkafka: {name} -- {error!r}", flush=True)
    print(f"{len(CHECKS) - failed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())

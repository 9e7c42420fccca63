"""Injects each error that Produce can return into librdkafka's pipelined batches.

Usage: produce_errors.py KLOG CLUSTER BROKERS. A record may fail, but one that is reported as delivered must be stored.
"""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from confluent_kafka import KafkaError, KafkaException, Message, Producer

RECORDS_COUNT = 20
AFTER_WRITE_ERRORS = """REQUEST_TIMED_OUT NOT_ENOUGH_REPLICAS_AFTER_APPEND NOT_ENOUGH_REPLICAS NOT_LEADER_OR_FOLLOWER LEADER_NOT_AVAILABLE
    UNKNOWN_TOPIC_OR_PARTITION KAFKA_STORAGE_ERROR DUPLICATE_SEQUENCE_NUMBER""".split()
OTHER_ERRORS = """UNKNOWN_SERVER_ERROR CORRUPT_MESSAGE REPLICA_NOT_AVAILABLE MESSAGE_TOO_LARGE COORDINATOR_LOAD_IN_PROGRESS
    COORDINATOR_NOT_AVAILABLE NOT_COORDINATOR INVALID_TOPIC_EXCEPTION RECORD_LIST_TOO_LARGE INVALID_REQUIRED_ACKS TOPIC_AUTHORIZATION_FAILED
    CLUSTER_AUTHORIZATION_FAILED INVALID_TIMESTAMP UNSUPPORTED_VERSION INVALID_REQUEST UNSUPPORTED_FOR_MESSAGE_FORMAT POLICY_VIOLATION
    OUT_OF_ORDER_SEQUENCE_NUMBER INVALID_PRODUCER_EPOCH INVALID_TXN_STATE INVALID_PRODUCER_ID_MAPPING CONCURRENT_TRANSACTIONS
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED UNKNOWN_PRODUCER_ID FENCED_LEADER_EPOCH UNKNOWN_LEADER_EPOCH UNSUPPORTED_COMPRESSION_TYPE
    INVALID_RECORD THROTTLING_QUOTA_EXCEEDED PRODUCER_FENCED UNKNOWN_TOPIC_ID TRANSACTION_ABORTABLE NETWORK_EXCEPTION""".split()
TOPIC = "produce-errors"

binary, cluster, brokers = sys.argv[1:]


def klog(*words: str) -> str:
    return subprocess.run([binary, "-q", *words], stdout=subprocess.PIPE, text=True, timeout=90, check=True).stdout


def fault(*words: str) -> str:
    return klog("cluster", "fault", *words, "--name", cluster)


def record_delivery(delivered: list[str], value: str, error: KafkaError | None, _: Message) -> None:
    if error is None:
        delivered.append(value)


def produce(name: str) -> list[str]:
    """Sends one record per batch from a new producer, and returns those that are reported as delivered."""
    delivered: list[str] = []
    config = {"enable.idempotence": True, "batch.num.messages": 1, "retry.backoff.ms": 10, "message.timeout.ms": 30000, "log_level": 0}
    producer = Producer({"bootstrap.servers": brokers, "client.id": name, **config})
    try:
        for number in range(RECORDS_COUNT):
            value = f"{name}/{number}"
            producer.produce(TOPIC, value, partition=0, on_delivery=partial(record_delivery, delivered, value))
        # Otherwise librdkafka first asks for a producer id after 500 ms.
        producer.list_topics(TOPIC, timeout=30)
        producer.flush(30)
    except (KafkaException, SystemError):
        # A fatal error has stopped the producer. The binding raises SystemError if that happens among delivery reports.
        pass
    return delivered


def check(name: str, delivered: list[str], hits: int, records: list[str]) -> bool:
    stored = [value for value in records if value.startswith(f"{name}/")]
    lost = [value for value in delivered if value not in stored]
    has_passed = hits == 1 and not lost and len(set(stored)) == len(stored)
    outcome = f"{len(delivered)} delivered, {len(stored)} stored, {hits} hits, lost {lost}"
    print("PASS" if has_passed else "FAIL", f"request-faults: librdkafka: {name} -- {outcome}", flush=True)
    return has_passed


def main() -> bool:
    # The first batch of a producer is special, because the log accepts any sequence number from an unknown producer.
    cases = [[error, *flags] for error in AFTER_WRITE_ERRORS + OTHER_ERRORS for flags in ([], ["--skip=2"])]
    cases += [[error, "--after-write"] for error in AFTER_WRITE_ERRORS]
    names = ["".join(case) for case in cases]

    klog("-b", brokers, "topic", "create", TOPIC, "-p", "1")
    try:
        for name, case in zip(names, cases, strict=True):
            fault("add", "--api=Produce", f"--client-id={name}", "--times=1", "--error", *case)
        with ThreadPoolExecutor(8) as pool:
            deliveries = list(pool.map(produce, names))
        hits = {entry["client_id"]: entry["hits"] for entry in json.loads(fault("list", "--json"))["faults"]}
    finally:
        fault("clear")

    records = klog("-b", brokers, "consume", TOPIC, "-o", "beginning", "-e").split()
    results = [check(name, delivered, hits[name], records) for name, delivered in zip(names, deliveries, strict=True)]
    return not all(results)


if __name__ == "__main__":
    sys.exit(main())

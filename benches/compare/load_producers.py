"""Loads with many idempotent or transactional producers. Each has its own connection and one request in flight."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import count, islice

import batches
import events
from meter import Sample, wait_until
from protocol import RETRIABLE, BrokerError, Client, commit_request, produce_request, retry
from target import Target, Turn, expect

EVENTS_PER_BATCH = 4


class Producer(Client):
    def __init__(self, address: str, topic: str, transactional_id: str | None = None) -> None:
        super().__init__(address, topic)
        self.transactional_id = transactional_id
        self.identity = retry(lambda: self.init_producer(transactional_id))
        self.sequences: Counter[int] = Counter()

    def produce(self, batch: bytes, partitions: Iterable[int]) -> bytes:
        stamped = {}
        for partition in partitions:
            stamped[partition] = batches.stamp(batch, *self.identity, self.sequences[partition])
            self.sequences[partition] += EVENTS_PER_BATCH
        return produce_request(self.topic, stamped, self.transactional_id)

    def commit(self) -> bytes:
        assert self.transactional_id
        return commit_request(self.transactional_id, *self.identity)

    def finish_commit(self) -> None:
        self.identity = self.read_commit()
        self.sequences.clear()


def exchange(requests: dict[Producer, bytes], read: Callable[[Producer], None]) -> None:
    """Sends all requests, then reads all responses. Resends a request after a retriable error."""

    def resend(producer: Producer) -> None:
        producer.send(requests[producer])
        read(producer)

    for producer, request in requests.items():
        producer.send(request)
    for producer in requests:
        try:
            read(producer)
        except BrokerError as error:
            if error.code not in RETRIABLE:
                raise
            retry(partial(resend, producer))


def rotate(step: int, width: int, partitions: int) -> Iterator[int]:
    return ((step * width + index) % partitions for index in range(width))


@contextmanager
def many(target: Target) -> Iterator[Turn]:
    """Each request has batches for ten partitions, and every producer cycles through all partitions."""
    partitions, width, steps = 1000, 10, count()
    batch = batches.build(events.generate(EVENTS_PER_BATCH))

    def run(waves: int) -> None:
        for step in islice(steps, waves):
            requests = {one: one.produce(batch, rotate(step + index, width, partitions)) for index, one in enumerate(producers)}
            exchange(requests, Producer.read_produce)

    def turn(factor: float) -> Sample:
        waves, before = target.size(100, factor), client.stable_offsets(partitions)
        sent = waves * len(producers) * width
        # klog maps file space ahead of the appends in every partition.
        with target.measure_brokers(sent * len(batch), sent * len(batch) + partitions * 1e6) as sample:
            run(waves)
        expect("records stored", client.stable_offsets(partitions) - before, sent * EVENTS_PER_BATCH)
        return sample

    with target.topic(partitions) as client, ExitStack() as stack:
        producers = [stack.enter_context(closing(Producer(target.server.address, client.topic))) for _ in range(200)]
        run(5)  # creates the segment and index files
        yield turn


@contextmanager
def transactions(target: Target) -> Iterator[Turn]:
    """Each transaction writes one batch to each of two partitions, with transaction.version 2."""
    partitions, width = 12, 2
    batch = batches.build(events.generate(EVENTS_PER_BATCH), attributes=batches.TRANSACTIONAL)

    def run(waves: int) -> None:
        expected = client.stable_offsets(partitions) + waves * len(producers) * width * (EVENTS_PER_BATCH + 1)
        for _ in range(waves):
            requests = {one: one.produce(batch, rotate(index, width, partitions)) for index, one in enumerate(producers)}
            exchange(requests, Producer.read_produce)
            exchange({one: one.commit() for one in producers}, Producer.finish_commit)
        wait_until(lambda: client.stable_offsets(partitions) == expected, "all records and commit markers")

    def turn(factor: float) -> Sample:
        waves = target.size(120, factor)
        commits = waves * len(producers)
        with target.measure_brokers(commits, 2 * commits * width * len(batch)) as sample:
            run(waves)
        return sample

    with target.topic(partitions) as client, ExitStack() as stack:
        names = [f"{client.topic}-{index}" for index in range(50)]
        producers = [stack.enter_context(closing(Producer(target.server.address, client.topic, name))) for name in names]
        run(1)
        yield turn

"""Loads that replay prebuilt requests on one connection: TLS, compressed batches and replication."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from itertools import cycle, islice

import batches
import wire_load
from meter import Sample, load_page_cache
from protocol import Client, produce_request
from target import Target, Turn, expect

IN_FLIGHT = 4
EVENTS_IN_16_KIB = 62
# About 16 KiB after compression, which is the Java client's default batch.size.
EVENTS_PER_BATCH = {"lz4": 180, "zstd": 300}


def replay(client: Client, pool: list[bytes], count: int) -> None:
    requests = cycle([produce_request(client.topic, {0: batch}) for batch in pool])
    for number in range(count + IN_FLIGHT):
        if number >= IN_FLIGHT:
            client.read_produce()
        if number < count:
            client.send(next(requests))
    expect("records stored", client.stable_offsets(), count * batches.record_count(pool[0]))


def over_tls(target: Target, topic: str) -> Client:
    assert target.server.tls
    return Client(target.server.tls, topic)


def produce_turn(target: Target, pool: list[bytes], requests: int, factor: float, *, tls: bool = False, config: str = "") -> Sample:
    count = target.size(requests, factor)
    sent = sum(islice(cycle(map(len, pool)), count))
    with target.topic(1, *config.split()) as plain, closing(over_tls(target, plain.topic) if tls else plain) as client:
        with target.measure_brokers(sent, sent) as sample:
            replay(client, pool, count)
        if client.fetch(0, len(pool[0]))[batches.CRC_AT :] != pool[0][batches.CRC_AT :]:
            raise SystemExit("the broker did not store the batch as it was sent")
    return sample


@contextmanager
def compressed(codec: str, target: Target) -> Iterator[Turn]:
    yield partial(produce_turn, target, batches.varied(EVENTS_PER_BATCH[codec], codec), 10_000)


@contextmanager
def replicated(target: Target, config: str = "") -> Iterator[Turn]:
    # Enough to roll a segment of the default size.
    yield partial(produce_turn, target, [wire_load.batch(1000, 1000)], 1200, config=config)


@contextmanager
def tls_produce(target: Target) -> Iterator[Turn]:
    yield partial(produce_turn, target, batches.varied(EVENTS_IN_16_KIB, None), 15_000, tls=True)


@contextmanager
def tls_fetch(target: Target) -> Iterator[Turn]:
    """Reads a log repeatedly, in responses of 1 MB that end at a batch boundary."""
    pool = 2 * batches.varied(EVENTS_IN_16_KIB, None)
    response_bytes, responses_in_log = sum(map(len, pool)), target.size(200, 1)

    def turn(factor: float) -> Sample:
        count = target.size(800, factor)
        load_page_cache(target.segments(client.topic))
        with target.measure_brokers(count * response_bytes) as sample:
            for number in range(count):
                offset = number % responses_in_log * len(pool) * EVENTS_IN_16_KIB
                fetched = client.fetch(offset, response_bytes)
                expect("bytes fetched", len(fetched), response_bytes)
                expect("first offset fetched", batches.offset_range(fetched).start, offset)
        return sample

    with target.topic() as plain, closing(over_tls(target, plain.topic)) as client:
        replay(plain, pool, responses_in_log * len(pool))
        yield turn

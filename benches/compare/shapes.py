"""The loads of durability.py."""

from dataclasses import dataclass, replace
from functools import cache

import wire_load


@dataclass(frozen=True)
class Shape:
    """What the clients send. Each partition of a request gets one batch."""

    title: str
    batch_records: int = 1
    record_bytes: int = 1024
    producers: int = 1
    in_flight: int = 1
    partitions: int = 1
    partitions_per_request: int = 1
    groups: int = 0
    nodes: int = 1
    # Requests per second. A load with a fixed rate measures disk bytes.
    rate: int = 0
    # A load with this many batches in a response measures fetches.
    fetched_batches: int = 0

    @property
    def batch(self) -> bytes:
        return _batch(self.batch_records, self.record_bytes)

    @property
    def value_bytes(self) -> int:
        """The bytes of record values that one measured request moves."""
        return self.batch_records * self.record_bytes * (self.fetched_batches or self.partitions_per_request)


SHAPES = {
    "partitions": Shape("16 KiB to each of 30 of 100 partitions", 16, in_flight=5, partitions=100, partitions_per_request=30),
    "pipelined": Shape("16 KiB to one partition, 4 in flight", 16, in_flight=4),
    "single": Shape("One record of 200 B at a time", record_bytes=200),
    "producers-32": Shape("32 producers, 200 B", record_bytes=200, producers=32),
    "producers-200": Shape("200 producers, 1 KiB", producers=200, partitions=12),
    "producers-2000": Shape("2,000 producers, 1 KiB", producers=2000, partitions=12),
    "groups-200": Shape("200 producers and 50 groups", producers=200, partitions=12, groups=50),
    "groups-2000": Shape("2,000 producers and 50 groups", producers=2000, partitions=12, groups=50),
    "fetch": Shape("Fetch of 128 KiB", 16, in_flight=16, fetched_batches=8),
    "disk-200": Shape("200 records of 1 KiB a second", in_flight=5, partitions=12, rate=200),
    "disk-2000": Shape("2,000 records of 1 KiB a second", in_flight=5, partitions=12, rate=2000),
    "replicated": Shape("1 MB to three replicas", 1000, 1000, in_flight=4, nodes=3),
}


def warm_up_mix(nodes: int) -> list[Shape]:
    """Returns loads that together run all measured code. The JIT compiler counts calls, so a cluster also gets small requests."""
    if nodes == 1:
        return [shape for shape in SHAPES.values() if shape.nodes == 1 and not shape.rate]
    return [replace(SHAPES[name], nodes=nodes) for name in ("pipelined", "producers-32", "replicated")]


@cache
def _batch(records: int, record_bytes: int) -> bytes:
    return bytes(wire_load.batch(records, record_bytes))

"""The table of rows: each one's load, peer, figures and goals."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import partial

import load_producers
import load_replay
import references
from load_cli import produce
from load_compaction import compaction
from meter import Sample
from target import Load, Target


@dataclass(frozen=True)
class Figure:
    """`at_least` and `at_most` are goals for klog's value divided by the peer's."""

    unit: str
    of: Callable[[Sample], float]
    at_least: str | None = None
    at_most: str | None = None

    def goals(self, peer: str, ratio: float) -> list[tuple[str, bool]]:
        if self.at_least:
            return [(f"≥ {self.at_least}× {peer}", ratio >= Fraction(self.at_least))]
        return [(f"≤ {self.at_most}× {peer}", ratio <= Fraction(self.at_most))] if self.at_most else []


@dataclass(frozen=True)
class Row:
    """With a `peer_load`, the row compares two clients of one klog broker. Otherwise it compares brokers under the same load."""

    title: str
    load: Load
    figures: list[Figure]
    peer: str = "Kafka"
    peer_load: Load | None = None
    nodes: int = 1
    # Sizes relative to a measured turn: N of the scaling check, and a warm-up turn.
    scaling_base: float = 0.3
    warm_up_factor: float = 1
    # Replaces `load` in the scaling check.
    scaling_load: Load | None = None
    # Measures the first figure for the row's main work alone, done by standard tools.
    reference: Callable[[Target], float] | None = None


SECONDS = Figure("s", lambda sample: sample.seconds)
CPU = Figure("CPU s", lambda sample: sample.cpu_seconds)
MEMORY = Figure("peak MiB", lambda sample: sample.peak_mib)
STORED = Figure("stored MB", lambda sample: sample.stored_bytes / 1e6)
THROUGHPUT = Figure("MB/s", lambda sample: sample.work / 1e6 / sample.seconds)
CPU_PER_GB = Figure("CPU s/GB", lambda sample: sample.cpu_seconds / sample.work * 1e9)
BY_BYTES = [replace(CPU_PER_GB, at_most="1/3"), THROUGHPUT]
BY_COMMITS = [
    Figure("CPU µs/commit", lambda sample: sample.cpu_seconds / sample.work * 1e6, at_most="1/3"),
    Figure("commits/s", lambda sample: sample.work / sample.seconds),
]


def beside_kcat(title: str, time_share: str, partitions: int = 12, codec: str = "none") -> Row:
    load = partial(produce, partitions=partitions, codec=codec)
    figures = [replace(SECONDS, at_most=time_share), CPU, MEMORY, replace(STORED, at_most=None if codec == "none" else "1")]
    reference = references.produce_seconds if codec == "none" else references.produce_zstd_seconds
    return Row(title, load, figures, "kcat", partial(load, kcat=True), scaling_base=1, reference=reference)


def compressed(codec: str, scaling_base: float) -> Row:
    load, figures = partial(load_replay.compressed, codec), [replace(CPU_PER_GB, at_most="1/4"), THROUGHPUT]
    return Row(f"{codec} batches", load, figures, scaling_base=scaling_base, reference=partial(references.compressed_cpu, codec))


ROWS = {
    "keyed": beside_kcat("produce -K, 12 partitions", "1/4"),
    "keyed-1000": beside_kcat("produce -K, 1,000 partitions", "1/4", partitions=1000),
    "keyed-zstd": beside_kcat("produce -K, zstd", "1/3", codec="zstd"),
    "json": Row(
        "produce -J", partial(produce, envelopes=True), [replace(SECONDS, at_most="1.5"), CPU, MEMORY], "-K", produce, scaling_base=1
    ),
    "tls-produce": Row("TLS produce", load_replay.tls_produce, BY_BYTES, reference=references.tls_produce_cpu),
    "tls-fetch": Row("TLS fetch", load_replay.tls_fetch, BY_BYTES, scaling_base=0.15, reference=references.tls_fetch_cpu),
    "lz4": compressed("lz4", 0.3),
    "zstd": compressed("zstd", 0.15),
    "producers": Row("200 producers, 1,000 partitions", load_producers.many, BY_BYTES, scaling_base=0.2),
    "transactions": Row("transaction commits", load_producers.transactions, BY_COMMITS),
    "compaction": Row("compaction", compaction, BY_BYTES, scaling_base=0.1, warm_up_factor=0.1),
    "replicated": Row(
        "produce-1MB-all, 3 replicas",
        load_replay.replicated,
        [replace(THROUGHPUT, at_least="4"), CPU_PER_GB],
        nodes=3,
        scaling_base=0.1,
        warm_up_factor=0.4,  # less than a segment, so that the warm-up does not wait for the disk
        scaling_load=partial(load_replay.replicated, config=f"segment.bytes={32 << 20}"),  # so that both sizes roll segments
        reference=references.replicated_mb_per_second,
    ),
}

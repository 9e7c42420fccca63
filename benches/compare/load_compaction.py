"""The load that compacts one partition, in which each key occurs eight times on average, in random order."""

import random
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from itertools import chain, count
from pathlib import Path

import batches
import events
import meter
from protocol import Client
from target import Target, Turn

RECORDS = 7_700_000  # 2 GB in the log
SEGMENT_S = 1800
CONFIGS = [f"segment.bytes={256 << 20}", f"segment.ms={SEGMENT_S * 1000}", "min.cleanable.dirty.ratio=0", "file.delete.delay.ms=0"]


@cache
def write_input(file: Path, records: int) -> list[int]:
    """Returns the offsets that must survive compaction."""
    rng = random.Random(1)
    values = [f"\t{value}\n".encode() for _, value in events.generate(10_000)]
    last: dict[int, int] = {}
    with file.open("wb") as out:
        for start in range(0, records, len(values)):
            keys = rng.choices(range(records // 8 + 1), k=min(len(values), records - start))
            last.update(zip(keys, count(start)))
            out.write(b"".join(chain.from_iterable(zip([b"k-%09d" % key for key in keys], values, strict=False))))
    return sorted(last.values())


def is_removed(client: Client, offset: int) -> bool:
    """Returns whether the cleaner has rewritten or dropped the batch of this offset."""
    batch = client.fetch(offset, 1)
    offsets = batches.offset_range(batch)
    return offset not in offsets or batches.record_count(batch) < len(offsets)


@contextmanager
def compaction(target: Target) -> Iterator[Turn]:
    def turn(factor: float) -> meter.Sample:
        records = target.size(RECORDS, factor)
        file = target.inputs / f"updates-{records}.tsv"
        survivors = write_input(file, records)
        last_obsolete = next(offset for offset, kept in zip(count(records - 1, -1), reversed(survivors)) if offset != kept)
        with target.topic(1, *CONFIGS) as client:
            target.klog("produce", client.topic, "-K", r"\t", "-X", "batch.size=262144", "-X", "linger.ms=1000", "-l", file)
            # The active segment is never compacted. A timestamp beyond segment.ms rolls it.
            target.klog("produce", client.topic, "-k", "roll", "--timestamp", str(int(time.time()) + SEGMENT_S + 60), stdin="roll\n")
            log_bytes = target.stored_bytes(client.topic)
            meter.load_page_cache(target.segments(client.topic))
            with target.measure_brokers(log_bytes, log_bytes / 4) as sample:
                target.klog("topic", "config", "set", client.topic, "cleanup.policy=compact", "-y")
                meter.wait_until(lambda: is_removed(client, last_obsolete), "compaction", 60 + log_bytes / 1e7)
                meter.settle(target.server.pids)  # includes deleting the old segments
            kept = target.klog("consume", client.topic, "-o", "start", "-e", "-f", r"%o\n").split()
            if list(map(int, kept)) != [*survivors, records]:
                raise SystemExit(f"compaction kept {len(kept)} records, which are not the latest of the {len(survivors) + 1} keys")
        return sample

    yield turn

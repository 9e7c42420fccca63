#!/usr/bin/env python3
"""Writes seeded shop events of about 250 bytes, key included.

events.tsv is input for `produce -K '\\t'`. events.jsonl holds the same records as `consume -J` prints them, in 12 partitions.
"""

import argparse
import random
import zlib
from collections.abc import Iterator
from pathlib import Path

TYPES = ["page_view"] * 5 + ["search", "search", "add_to_cart", "checkout", "purchase"]
CATEGORIES = ["books", "garden", "kitchen", "music", "outdoor", "shoes", "tools", "toys"]
COUNTRIES = ["US", "US", "US", "DE", "GB", "FR", "IN", "BR", "JP", "CA"]
DEVICES = ["android", "android", "ios", "ios", "windows", "macos", "linux"]
REFERRERS = ["direct", "search", "email", "social", "ads"]
USERS = 100_000
PARTITIONS = 12
START_MS = 1_767_225_600_000


def generate(count: int) -> Iterator[tuple[str, str]]:
    """Yields keys and values. A user keeps one session, country and device, and a product keeps its price."""
    bits = random.Random(1).getrandbits
    timestamp = START_MS
    for _ in range(count):
        user, product = bits(32) % USERS, bits(32) % 20_000
        timestamp += bits(3)
        key = f"user-{user:06}"
        yield key, (
            f'{{"event_id":"{bits(96):024x}","timestamp":{timestamp},"type":"{TYPES[bits(16) % len(TYPES)]}","user":"{key}",'
            f'"session":"{user * 2654435761 % 2**32:08x}","page":"/shop/{CATEGORIES[product % len(CATEGORIES)]}/{product}",'
            f'"price":{product * 37 % 25000 / 100},"quantity":{1 + bits(2)},"referrer":"{REFERRERS[bits(16) % len(REFERRERS)]}",'
            f'"client":{{"country":"{COUNTRIES[user % len(COUNTRIES)]}","os":"{DEVICES[user % len(DEVICES)]}"}}}}'
        )


def write(directory: Path, count: int) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    offsets = [0] * PARTITIONS
    with open(directory / "events.tsv", "w") as keyed, open(directory / "events.jsonl", "w") as envelopes:
        for number, (key, value) in enumerate(generate(count)):
            keyed.write(f"{key}\t{value}\n")
            partition, escaped = zlib.crc32(key.encode()) % PARTITIONS, value.replace('"', '\\"')
            envelopes.write(
                f'{{"topic":"events","partition":{partition},"offset":{offsets[partition]},"timestamp":{START_MS + number},'
                f'"timestamp_type":"CreateTime","leader_epoch":0,"key":"{key}","value":"{escaped}","headers":[]}}\n'
            )
            offsets[partition] += 1


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--count", type=int, default=1_000_000)
    args = parser.parse_args()
    write(args.directory, args.count)

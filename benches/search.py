#!/usr/bin/env python3
"""Measures searching, counting, masking and comparing nested JSON events, against a temporary broker on loopback.

The peers are DuckDB with one thread on a file of the same values, and jq. Needs jq, the Python package duckdb, and 7 GB in TMPDIR.
"""

import argparse
import json
import os
import random
import resource
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import duckdb  # type: ignore[import-not-found]
from input import TIMEOUT_S, broker

WORDS = "alpha bravo charlie delta echo foxtrot golf hotel india juliet kilo lima".split()
# The file is read this many times, which saves the time to generate more events.
REPEATS = 10
# A label, a jq condition, and the same condition in SQL.
CONDITIONS = [
    ("equality", '.value.status == "FAILED"', "status = 'FAILED'"),
    ("substring", '.value.note | contains("kilo kilo kilo")', "contains(note, 'kilo kilo kilo')"),
    ("range", ".value.total > 999", "total > 999"),
    ("array", "any(.value.items[]; .price > 99.9)", "list_max(list_transform(items, lambda item: item.price)) > 99.9"),
]

# The seconds of a run, and the number of its results.
Run = tuple[float, int]


def event(number: int, generator: random.Random) -> dict[str, object]:
    """Returns an event of 300 B to 2 KB."""
    below = generator.randrange
    return {
        "id": f"{generator.getrandbits(96):024x}",
        "timestamp": 1_767_225_600_000 + number,
        "status": "FAILED" if below(1000) == 0 else generator.choice(["OK", "PENDING", "SHIPPED"]),
        "user": {"id": below(10**6), "email": f"user{below(10**6)}@example.com", "address": {"city": generator.choice(WORDS)}},
        "total": below(100_000) / 100,
        "items": [
            {"sku": f"sku-{below(10**5)}", "quantity": below(1, 9), "price": below(10_000) / 100, "tags": generator.sample(WORDS, 2)}
            for _ in range(below(1, 16))
        ],
        "note": " ".join(generator.choices(WORDS, k=below(5, 90))),
    }


def avro_type(example: object, name: str) -> object:
    if isinstance(example, dict):
        return {"type": "record", "name": name, "fields": [{"name": key, "type": avro_type(it, key)} for key, it in example.items()]}
    if isinstance(example, list):
        return {"type": "array", "items": avro_type(example[0], name)}
    return {str: "string", int: "long", float: "double"}[type(example)]


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return f"127.0.0.1:{server.getsockname()[1]}"


def wall(work: Callable[[], object]) -> Run:
    started = time.monotonic()
    work()
    return time.monotonic() - started, 0


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run(*command: str) -> Run:
    before = children_cpu_seconds()
    output = subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=TIMEOUT_S).stdout
    return children_cpu_seconds() - before, output.count(b"\n")


def run_sql(sql: str, threads: int = 1) -> Run:
    with duckdb.connect(config={"threads": threads, "autoinstall_known_extensions": False}) as connection:
        before = time.process_time()
        rows = connection.execute(sql).fetchall()
        return time.process_time() - before, len(rows)


def compare(rounds: int, label: str, ours: Callable[[], Run], peer: Callable[[], Run]) -> None:
    turns = [(ours(), peer()) for _ in range(rounds)]
    if len({results for turn in turns for _, results in turn}) != 1:
        raise SystemExit(f"{label}: the numbers of results differ: {turns}")
    our_seconds, peer_seconds = (statistics.median(seconds for seconds, _ in runs) for runs in zip(*turns, strict=True))
    print(f"{label:<12} klog {our_seconds:6.2f} s, peer {peer_seconds:6.2f}, ratio {peer_seconds / our_seconds:5.1f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of klog")
    parser.add_argument("--count", type=int, default=1_000_000, help="number of events (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of which the median counts (default: %(default)s)")
    args = parser.parse_args()
    row = partial(compare, args.rounds)

    registry = free_address()
    with tempfile.TemporaryDirectory() as directory, broker(args.binary, "--registry-listen", registry) as address:
        path = Path(directory) / "events.jsonl"
        generator = random.Random(1)
        events = (event(number, generator) for number in range(args.count // REPEATS))
        path.write_text("".join(json.dumps(value, separators=(",", ":")) + "\n" for value in events))
        klog = partial(run, args.binary, "-q", "--no-headers", "-b", address)
        for _ in range(REPEATS):
            klog("produce", "events", "-l", str(path))

        table = f"read_json({[str(path)] * REPEATS}, maximum_sample_files = 1)"
        for label, condition, sql in CONDITIONS:
            search = partial(klog, "consume", "events", "-e", "--where", condition, "-f", "%o\\n")
            row(label, search, partial(run_sql, f"SELECT id FROM {table} WHERE {sql}"))

        count = partial(klog, "topic", "count", "events", "--by", ".value.user.address.city", "--sum", ".value.total")
        row("grouped sum", count, partial(run_sql, f"SELECT user.address.city, count(*), sum(total) FROM {table} GROUP BY ALL"))

        # jq is so slow that this row reads the file once.
        mask = partial(klog, "consume", "events", "-c", str(args.count // REPEATS), "--jq", ".value | del(.user.email)")
        row("del", mask, partial(run, "jq", "-c", "del(.user.email)", str(path)))

        def copy() -> Run:
            timed = wall(partial(klog, "topic", "copy", "events", "masked", "--map", '.value.user.email |= hmac("secret")'))
            klog("topic", "delete", "masked", "-y")
            return timed

        masked = f"SELECT * REPLACE (struct_update(user, email := sha256(user.email)) AS user) FROM {table}"
        export = partial(run_sql, f"COPY ({masked}) TO '{directory}/masked.jsonl'", os.cpu_count() or 1)
        row("mask (wall)", copy, partial(wall, export))

        # The peer of these rows is klog itself: on JSON, or on the stored bytes.
        schema = Path(directory) / "event.avsc"
        schema.write_text(json.dumps(avro_type(event(0, generator), "Event")))
        with_registry = f"--registry=http://{registry}"
        for _ in range(REPEATS):
            klog("produce", "avro", "-l", str(path), "--value-schema", str(schema), with_registry)
        search = partial(klog, "consume", "-e", "--where", ".value.total > 999", "-f", "%o\\n", with_registry)
        row("Avro range", partial(search, "avro"), partial(search, "events"))
        count = partial(klog, "topic", "count", "--by", ".value.user.address.city", with_registry)
        row("Avro groups", partial(count, "avro"), partial(count, "events"))
        klog("topic", "copy", "avro", "avro-copy")
        diff = partial(klog, "topic", "diff", "avro", "avro-copy")
        row("Avro diff", partial(diff, with_registry), partial(diff, "--raw"))


if __name__ == "__main__":
    main()

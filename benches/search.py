#!/usr/bin/env python3
"""Measures searching, exporting, counting, masking and comparing nested JSON events, against a temporary broker on loopback.

The peers are DuckDB with one thread on a file of the same values, and jq. Needs jq and 7 GB in TMPDIR.
Run it with a Python that has duckdb. tests/clients/setup installs one, by default ~/.cache/klog/clients/venv-duckdb/bin/python.
"""

import argparse
import json
import os
import random
import re
import resource
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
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
# A run of the given binary.
Work = Callable[[str], Run]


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


def protobuf_message(example: dict[str, object], name: str) -> str:
    parts = []
    for number, (key, value) in enumerate(example.items(), 1):
        label, item = ("repeated ", value[0]) if isinstance(value, list) else ("", value)
        kind = {str: "string", int: "int64", float: "double", dict: key.title()}[type(item)]
        if isinstance(item, dict):
            parts.append(protobuf_message(item, kind))
        parts.append(f"{label}{kind} {key} = {number};")
    return f"message {name} {{ {' '.join(parts)} }}"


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


@dataclass
class Bench:
    """The events in a file and in the topic `events`, and the rows to measure on them."""

    binaries: list[str]
    rounds: int
    only: str
    address: str
    registry: str
    path: Path

    def klog(self, *args: str) -> Work:
        return lambda binary: run(binary, "-q", "--no-headers", "-b", self.address, *args)

    def load(self, topic: str, *flags: str) -> None:
        for _ in range(REPEATS):
            self.klog("produce", topic, "-l", str(self.path), *flags)(self.binaries[0])

    def wants(self, *labels: str) -> bool:
        return any(re.search(self.only, label) for label in labels)

    def row(self, label: str, ours: Work, peer: Callable[[], Run]) -> None:
        if not self.wants(label):
            return
        turns = [[*map(ours, self.binaries), peer()] for _ in range(self.rounds)]
        if len({results for turn in turns for _, results in turn}) != 1:
            raise SystemExit(f"{label}: the numbers of results differ: {turns}")
        seconds, *baseline, peer_seconds = (statistics.median(it for it, _ in runs) for runs in zip(*turns, strict=True))
        line = f"{label:<15} klog {seconds:6.2f} s, peer {peer_seconds:6.2f}, ratio {peer_seconds / seconds:5.1f}"
        print(line, *(f"| baseline {it:6.2f}, ratio {it / seconds:5.1f}" for it in baseline), flush=True)


def json_rows(bench: Bench, file_events: int) -> None:
    klog, directory, cores = bench.klog, bench.path.parent, os.cpu_count() or 1
    table = f"read_json({[str(bench.path)] * REPEATS}, maximum_sample_files = 1)"
    for label, condition, sql in CONDITIONS:
        search = klog("consume", "events", "-e", "--where", condition, "-f", "%o\\n")
        bench.row(label, search, partial(run_sql, f"SELECT id FROM {table} WHERE {sql}"))

    count = klog("topic", "count", "events", "--by", ".value.user.address.city", "--sum", ".value.total")
    bench.row("grouped sum", count, partial(run_sql, f"SELECT user.address.city, count(*), sum(total) FROM {table} GROUP BY ALL"))

    # jq is so slow that this row reads the file once.
    mask = klog("consume", "events", "-c", str(file_events), "--jq", ".value | del(.user.email)")
    bench.row("del", mask, partial(run, "jq", "-c", "del(.user.email)", str(bench.path)))

    def export(expression: str, binary: str) -> Run:
        command = [binary, "-q", "-b", bench.address, "consume", "events", "-e", "--jq", expression, "--output", "csv"]
        with (directory / "events.csv").open("wb") as file:
            timed = wall(partial(subprocess.run, command, check=True, stdout=file, timeout=TIMEOUT_S))
        return remove_csv(timed)

    def export_sql(columns: str) -> Run:
        return remove_csv(wall(partial(run_sql, f"COPY (SELECT {columns} FROM {table}) TO '{directory}/events.csv'", cores)))

    def remove_csv(timed: Run) -> Run:
        with (directory / "events.csv").open("rb") as file:
            lines = sum(1 for _ in file)
        (directory / "events.csv").unlink()
        return timed[0], lines

    flat = "id, timestamp, status, total, note"
    bench.row("CSV (wall)", partial(export, ".value"), partial(export_sql, "*"))
    bench.row("flat CSV (wall)", partial(export, f".value | {{{flat}}}"), partial(export_sql, flat))

    def copy(binary: str) -> Run:
        timed = wall(partial(klog("topic", "copy", "events", "masked", "--map", '.value.user.email |= hmac("secret")'), binary))
        klog("topic", "delete", "masked", "-y")(binary)
        return timed

    masked = f"SELECT * REPLACE (struct_update(user, email := sha256(user.email)) AS user) FROM {table}"
    bench.row("mask (wall)", copy, partial(wall, partial(run_sql, f"COPY ({masked}) TO '{directory}/masked.jsonl'", cores)))


def schema_rows(bench: Bench, example: dict[str, object]) -> None:
    """The peer of these rows is klog itself: on JSON for Avro, on Avro for Protobuf, and on the stored bytes for a diff."""
    if not bench.wants("Avro range", "Avro groups", "Avro diff", "Protobuf range", "Protobuf groups"):
        return
    binary = bench.binaries[0]
    with_registry = f"--registry=http://{bench.registry}"
    search = partial(bench.klog, "consume", "-e", "--where", ".value.total > 999", "-f", "%o\\n", with_registry)
    count = partial(bench.klog, "topic", "count", "--by", ".value.user.address.city", with_registry)
    for name, peer, file_name, text in [
        ("Avro", "events", "event.avsc", json.dumps(avro_type(example, "Event"))),
        ("Protobuf", "avro", "event.proto", f'syntax = "proto3"; {protobuf_message(example, "Event")}'),
    ]:
        schema = bench.path.with_name(file_name)
        schema.write_text(text)
        bench.load(name.lower(), "--value-schema", str(schema), with_registry)
        bench.row(f"{name} range", search(name.lower()), partial(search(peer), binary))
        bench.row(f"{name} groups", count(name.lower()), partial(count(peer), binary))

    if bench.wants("Avro diff"):
        bench.klog("topic", "copy", "avro", "avro-copy")(binary)
        diff = partial(bench.klog, "topic", "diff", "avro", "avro-copy")
        bench.row("Avro diff", diff(with_registry), partial(diff("--raw"), binary))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of klog")
    parser.add_argument("--baseline", metavar="BINARY", help="another build, which takes turns with the first on the same broker")
    parser.add_argument("--only", metavar="REGEX", default="", help="measure only the rows whose label matches")
    parser.add_argument("--count", type=int, default=1_000_000, help="number of events (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of which the median counts (default: %(default)s)")
    args = parser.parse_args()
    binaries = [args.binary, args.baseline] if args.baseline else [args.binary]
    file_events = args.count // REPEATS

    registry = free_address()
    with tempfile.TemporaryDirectory() as directory, broker(args.binary, "--registry-listen", registry) as address:
        bench = Bench(binaries, args.rounds, args.only, address, registry, Path(directory) / "events.jsonl")
        generator = random.Random(1)
        events = (event(number, generator) for number in range(file_events))
        bench.path.write_text("".join(json.dumps(value, separators=(",", ":")) + "\n" for value in events))
        bench.load("events")
        json_rows(bench, file_events)
        schema_rows(bench, event(0, generator))


if __name__ == "__main__":
    main()

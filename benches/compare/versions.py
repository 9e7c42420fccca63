#!/usr/bin/env python3
"""Compares the broker CPU per request, and the start with 1 GB of data, of two klog binaries.

The brokers take many short turns. Each ratio is the median over the pairs of turns, shown with its quartiles.
"""

import argparse
import re
import statistics
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, partial

import wire_load
from wire_load import Conn, Load

TURN_SECONDS = 0.2
CPU = "CPU µs/request"
# Python computes a batch's checksum more slowly than a turn runs.
wire_load.batch = cache(wire_load.batch)


@contextmanager
def broker(binary: str, data: str) -> Iterator[Load]:
    with subprocess.Popen([binary, "serve", "-q", "--listen", "127.0.0.1:0", "--data", data], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            ready = re.search(r" ready on (\S+)", process.stdout.readline())
            if not ready:
                raise SystemExit(f"{binary} did not start")
            yield Load(ready[1], [process.pid], argparse.Namespace(rf=1, seconds=TURN_SECONDS))
        finally:
            process.terminate()


def produce(count: int, size: int, in_flight: int, load: Load) -> float:
    topic, figures = load.produce(count, size, in_flight, 1, chunk=max(1, in_flight // 4))
    load.delete(topic)
    return float(figures[CPU])


def tail(load: Load) -> float:
    """The CPU of one Produce and of the waiting Fetch that it completes."""
    topic, address = load.new_topic()
    producer, consumer = Conn(address), Conn(address)
    request = wire_load.produce_request(topic, 1, wire_load.batch(1, 1000))
    before, end, offset = wire_load.cpu_seconds(load.pids), time.monotonic() + TURN_SECONDS, 0
    while time.monotonic() < end:
        consumer.sock.sendall(wire_load.fetch_request(topic, offset, 1 << 20))
        producer.sock.sendall(request)
        producer.read_response()
        assert struct.unpack_from(">q", consumer.read_response(), wire_load.fetch_head_bytes(topic)) == (offset,)
        offset += 1
    spent = wire_load.cpu_seconds(load.pids) - before
    load.delete(topic)
    return float(spent / offset * 1e6)


def start_ms(binary: str, data: str) -> float:
    began = time.monotonic()
    with broker(binary, data):
        return (time.monotonic() - began) * 1000


def compare(name: str, rounds: int, old: Callable[[], float], new: Callable[[], float]) -> None:
    pairs = [(old(), new()) if number % 2 else (new(), old())[::-1] for number in range(rounds)]
    before, after = (statistics.median(side) for side in zip(*pairs, strict=True))
    low, ratio, high = statistics.quantiles([b / a for a, b in pairs])
    print(f"| {name} | {before:.1f} | {after:.1f} | {ratio:.2f} ({low:.2f} to {high:.2f}) |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", help="a release build of the earlier version")
    parser.add_argument("new", help="a release build of the later version")
    parser.add_argument("--rounds", type=int, default=30)
    args = parser.parse_args()
    workloads: dict[str, Callable[[Load], float]] = {
        "Produce 1 × 100 B, 64 in flight": partial(produce, 1, 100, 64),
        "Produce 1 × 100 B, one in flight": partial(produce, 1, 100, 1),
        "Produce 16 KiB": partial(produce, 16, 1024, 16),
        "Produce 1 MB": partial(produce, 1000, 1000, 4),
        "Produce and tail fetch, 1 KB": tail,
    }
    with tempfile.TemporaryDirectory() as old_data, tempfile.TemporaryDirectory() as new_data:
        with broker(args.old, old_data) as old, broker(args.new, new_data) as new, wire_load.real_memory(2e9):
            for name, workload in workloads.items():
                compare(f"{name} (CPU µs)", args.rounds, partial(workload, old), partial(workload, new))
            for load in (old, new):
                load.produce(1000, 1000, 4, 1, seconds=120, requests_max=1000)
        compare("Start with 1 GB (ms)", args.rounds, partial(start_ms, args.old, old_data), partial(start_ms, args.new, new_data))


if __name__ == "__main__":
    main()

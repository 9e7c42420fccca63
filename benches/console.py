#!/usr/bin/env python3
"""Measures the startup, page latency, search speed and memory of `klog console`, against a temporary broker on loopback.

Needs about 1.2 GB in TMPDIR. Times are medians of five and exclude the browser. Exits with 1 if a target is missed.
"""

import argparse
import json
import re
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from input import broker

RUNS = 5
TIMEOUT_S = 120
BLOCK_RECORDS = 10_000
TOPICS_PER_REQUEST = 250
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(url: str) -> str:
    with DIRECT.open(url, timeout=TIMEOUT_S) as response:
        return str(response.read().decode())


def elapsed_ms(work: Callable[[], object]) -> float:
    start = time.perf_counter()
    work()
    return (time.perf_counter() - start) * 1000


def median_ms(work: Callable[[], object]) -> float:
    return median(elapsed_ms(work) for _ in range(RUNS))


@contextmanager
def console(klog: list[str]) -> Iterator[tuple[str, int]]:
    """Starts a console and yields its URL and process id."""
    with subprocess.Popen([*klog, "console", "--listen", "127.0.0.1:0"], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            yield process.stdout.readline().strip(), process.pid
        finally:
            process.kill()


def fill(klog: list[str], count: int) -> None:
    """Produces records of 100 bytes. Only the oldest one contains "needle"."""
    subprocess.run([*klog, "topic", "create", "records", "-p", "6"], check=True, stdout=subprocess.DEVNULL)
    lines = [f'{{"id":"{number:09}","note":"{"standard delivery " * 4}"}}\n'.encode() for number in range(BLOCK_RECORDS)]
    with subprocess.Popen([*klog, "produce", "-q", "records"], stdin=subprocess.PIPE) as process:
        assert process.stdin
        process.stdin.write(b"needle\n")
        for written in range(1, count, BLOCK_RECORDS):
            process.stdin.write(b"".join(lines[: count - written]))
    assert process.returncode == 0


def check_targets(klog: list[str], records: int, topics: int) -> Iterator[tuple[str, bool]]:
    def start() -> None:
        with console(klog) as (url, _):
            assert "Nodes online" in get(url)

    def scan(query: str, rows: int) -> int:
        get(f"{url}topics/records/records?{query}")
        events = [json.loads(line) for line in get(f"{url}topics/records/scan?{query}").splitlines()]
        assert events[-1].get("done") and sum(event["rows"].count("<details") for event in events) == rows, events[-1]
        return int(events[-1]["scanned"])

    def search() -> None:
        assert scan("q=needle", 1) == records

    def grep() -> None:
        assert subprocess.check_output([*klog, "consume", "records", "-q", "-e", "--grep", "v:needle"], timeout=TIMEOUT_S) == b"needle\n"

    def list_topics() -> None:
        assert f"of {topics:,}" in get(f"{url}topics")

    ms = median_ms(start)
    yield f"start to first page: {ms:.0f} ms (target: under 100)", ms < 100

    fill(klog, records)
    with console(klog) as (url, pid):
        ms = median_ms(lambda: scan("", 50))
        yield f"first page of {records:,} records: {ms:.0f} ms (target: under 300)", ms < 300

        ms, grep_ms = median_ms(search), median_ms(grep)
        yield f"search: {ms:.0f} ms, {grep_ms / ms:.2f} times the speed of consume --grep (target: 0.5)", grep_ms / ms >= 0.5

        for first in range(1, topics, TOPICS_PER_REQUEST):
            names = [f"topic-{number}" for number in range(first, min(topics, first + TOPICS_PER_REQUEST))]
            subprocess.run([*klog, "topic", "create", "-p", "1", *names], check=True, stdout=subprocess.DEVNULL)
        ms = median_ms(list_topics)
        yield f"list of {topics:,} topics, 100 per page: {ms:.0f} ms (target: under 300)", ms < 300

        mib = int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) / 1024
        yield f"peak resident memory: {mib:.0f} MiB (target: under 50)", mib < 50


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of klog")
    parser.add_argument("--records", type=int, default=10_000_000, help="at least 50 (default: %(default)s)")
    parser.add_argument("--topics", type=int, default=5000, help="more than 100 (default: %(default)s)")
    args = parser.parse_args()
    missed = False
    with broker(args.binary) as address:
        for text, is_met in check_targets([args.binary, "-b", address], args.records, args.topics):
            print("ok    " if is_met else "MISSED", text, flush=True)
            missed |= not is_met
    return int(missed)


if __name__ == "__main__":
    raise SystemExit(main())

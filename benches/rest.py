#!/usr/bin/env python3
"""Measures `klog rest` with wrk, 64 connections and records of 200 bytes, against a temporary broker on loopback.

Prints the rate of single-record POSTs against that of GET /health, the rate of batches of 100 against that of `klog produce`, and
the idle memory. Needs up to 2 GB in TMPDIR. Exits with 1 if an aim is missed.
"""

import argparse
import json
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from input import broker

CONNECTIONS = 64
BATCH_RECORDS = 100
PRODUCED_RECORDS = 2_000_000
RECORD = json.dumps({"note": "x" * 189}, separators=(",", ":"))
IDLE_MIB_MAX = 20
SCRIPT = """
wrk.method = "POST"
wrk.headers["Content-Type"] = "{content_type}"
wrk.body = [==[{body}]==]
"""


@contextmanager
def proxy(klog: list[str]) -> Iterator[tuple[str, int]]:
    """Starts a proxy and yields its URL and process id."""
    with subprocess.Popen([*klog, "rest", "--listen", "127.0.0.1:0"], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            yield process.stdout.readline().strip(), process.pid
        finally:
            process.kill()


def resident_mib(pid: int) -> float:
    return int(subprocess.check_output(["ps", "-o", "rss=", "-p", str(pid)])) / 1024


def wrk(url: str, seconds: int, *flags: str) -> tuple[float, int]:
    """Returns the rate and the number of requests, all of which have succeeded."""
    report = subprocess.check_output(["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", *flags, url], text=True)
    rate = re.search(r"Requests/sec:\s+([\d.]+)", report)
    count = re.search(r"(\d+) requests in", report)
    if not rate or not count or "Non-2xx" in report or "Socket errors" in report:
        raise SystemExit(f"wrk failed:\n{report}")
    return float(rate[1]), int(count[1])


@contextmanager
def topic(klog: list[str], name: str) -> Iterator[str]:
    subprocess.run([*klog, "-q", "topic", "create", name], check=True, stdout=subprocess.DEVNULL)
    yield name
    subprocess.run([*klog, "-q", "topic", "delete", name, "-y"], check=True, stdout=subprocess.DEVNULL)


def post_rate(klog: list[str], url: str, seconds: int, content_type: str, body: str) -> float:
    """Returns records per second, and checks that the topic has every acknowledged record."""
    records = body.count(RECORD)
    with topic(klog, f"posted-{time.monotonic_ns()}") as name, tempfile.NamedTemporaryFile("w", suffix=".lua") as script:
        Path(script.name).write_text(SCRIPT.format(content_type=content_type, body=body))
        rate, count = wrk(f"{url}/topics/{name}", seconds, "-s", script.name)
        stored = json.loads(subprocess.check_output([*klog, "topic", "list", name, "--json"]))["topics"][0]["records"]
    if stored < count * records:
        raise SystemExit(f"stored {stored} of {count * records} acknowledged records")
    return rate * records


def produce_rate(klog: list[str]) -> float:
    with topic(klog, "produced") as name, tempfile.TemporaryFile() as lines:
        for _ in range(PRODUCED_RECORDS // 1000):
            lines.write(f"{RECORD}\n".encode() * 1000)
        lines.seek(0)
        start = time.perf_counter()
        subprocess.run([*klog, "-q", "produce", name], stdin=lines, check=True)
        return PRODUCED_RECORDS / (time.perf_counter() - start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", nargs="?", default="target/release/klog")
    parser.add_argument("--seconds", type=int, default=3, help="the duration of each run of wrk")
    args = parser.parse_args()
    envelope = '{"records":[' + ",".join([f'{{"value":{RECORD}}}'] * BATCH_RECORDS) + "]}"
    with broker(args.binary) as address:
        klog = [args.binary, "-b", address]
        with proxy(klog) as (url, pid):
            idle = resident_mib(pid)
            health, _ = wrk(f"{url}/health", args.seconds)
            single = post_rate(klog, url, args.seconds, "application/json", RECORD)
            lines = post_rate(klog, url, args.seconds, "application/x-ndjson", f"{RECORD}\n" * BATCH_RECORDS)
            v2 = post_rate(klog, url, args.seconds, "application/vnd.kafka.json.v2+json", envelope)
            loaded = resident_mib(pid)
        produce = produce_rate(klog)

    ratios = [single / health, lines / produce, v2 / produce]
    print(f"GET /health      {health:12,.0f} requests/s")
    print(f"POST, 1 record   {single:12,.0f} records/s  {ratios[0]:.2f} of /health (aim: 0.50)")
    print(f"klog produce     {produce:12,.0f} records/s")
    print(f"POST, 100 lines  {lines:12,.0f} records/s  {ratios[1]:.2f} of klog produce (aim: 0.50)")
    print(f"POST, 100 in v2  {v2:12,.0f} records/s  {ratios[2]:.2f} of klog produce (aim: 0.50)")
    print(f"Memory           {idle:12.1f} MiB idle (aim: {IDLE_MIB_MAX}), {loaded:.1f} MiB after the load")
    raise SystemExit(int(min(ratios) < 0.5 or idle > IDLE_MIB_MAX))


if __name__ == "__main__":
    main()

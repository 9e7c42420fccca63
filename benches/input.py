#!/usr/bin/env python3
"""Measures the speed and memory of `klog produce` for each input format, against a temporary broker on loopback.

Needs free space of four times --size-mb in TMPDIR. The comparison with jq and kcat is skipped if either is missing.
With --map, it measures what a map adds to a shipper of container logs instead.
Exits with 1 if a target is missed.
"""

import argparse
import json
import os
import re
import resource
import select
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).parent / "compare"))
from wire_load import real_memory

TIMEOUT_S = 300
BLOCK_RECORDS = 1000
MEMORY_MIB_MAX = 128
TOPIC = "input"


@dataclass(frozen=True)
class Input:
    path: Path
    records: int


@dataclass(frozen=True)
class Result:
    mb_per_second: float
    private_mib: float


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu_seconds: float


def cost_of(run: Callable[[], object]) -> Cost:
    """Measures a function that runs a child process to its end."""
    before, started = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    run()
    seconds, after = time.monotonic() - started, resource.getrusage(resource.RUSAGE_CHILDREN)
    return Cost(seconds, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)


def median_cost(costs: list[Cost]) -> Cost:
    return Cost(statistics.median(cost.seconds for cost in costs), statistics.median(cost.cpu_seconds for cost in costs))


def compare(cost: Cost, plain: Cost) -> str:
    ratios = f"{cost.seconds / plain.seconds:.2f} and {cost.cpu_seconds / plain.cpu_seconds:.2f} times"
    return f"{cost.seconds:.2f} s, {cost.cpu_seconds:.2f} s of CPU ({ratios})"


def order(number: int) -> dict[str, object]:
    return {
        "id": f"{number * 7919:09}",
        "created": f"2024-05-01T12:{number % 60:02}:00Z",
        "email": f"customer{number}@example.com",
        "city": ["Zürich", "Lisbon", "Osaka"][number % 3],
        "total": number / 4,
        "quantity": number % 9,
        "note": "leave at the door, ring twice" if number % 4 == 0 else "standard delivery within five working days",
    }


def generate(path: Path, layout: str, size_mb: float) -> Input:
    orders = [order(number) for number in range(BLOCK_RECORDS)]
    if layout == "csv":
        rows = [",".join(f'"{cell}"' if "," in str(cell) else str(cell) for cell in row.values()) for row in orders]
    else:
        rows = [json.dumps(row, ensure_ascii=False, separators=(",", ":")) for row in orders]
    head, separator, tail = {"csv": (",".join(orders[0]) + "\n", "\n", "\n"), "json": ("[", ",", "]"), "lines": ("", "\n", "\n")}[layout]
    block = separator.join(rows).encode()
    blocks = max(1, round(size_mb * 1e6 / len(block)))
    with path.open("wb") as file:
        for index in range(blocks):
            file.write((separator if index else head).encode() + block)
        file.write(tail.encode())
    return Input(path, blocks * BLOCK_RECORDS)


def measure(command: list[str], source: Input) -> Result:
    """Runs a command on the input, sampling its private memory (RssAnon) every 10 ms."""
    peak_kib = 0
    started = time.monotonic()
    with source.path.open("rb") as stdin, subprocess.Popen(command, stdin=stdin, start_new_session=True) as process:
        exited = os.pidfd_open(process.pid)
        try:
            while not select.select([exited], [], [], 0.01)[0] and time.monotonic() - started < TIMEOUT_S:
                if found := re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                    peak_kib = max(peak_kib, int(found[1]))
        finally:
            os.close(exited)
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
    if process.returncode:
        raise SystemExit(f"failed or timed out: {shlex.join(command)}")
    return Result(source.path.stat().st_size / 1e6 / (time.monotonic() - started), peak_kib / 1024)


@contextmanager
def broker(binary: str, *flags: str) -> Iterator[str]:
    """Starts an empty broker and yields its address."""
    with tempfile.TemporaryDirectory() as directory, Path(directory, "log").open("w") as log:
        command = [binary, "serve", "--listen", "127.0.0.1:0", "--data", f"{directory}/data", *flags]
        with subprocess.Popen(command, stdout=log, stderr=log) as process:
            try:
                deadline = time.monotonic() + TIMEOUT_S
                while not (ready := re.search(r"ready on (\S+)\s", Path(log.name).read_text())):
                    if process.poll() is not None or time.monotonic() > deadline:
                        raise SystemExit(f"the broker did not start: {Path(log.name).read_text()}")
                    time.sleep(0.02)
                yield ready[1]
            finally:
                process.kill()


def load(binary: str, label: str, command: list[str], source: Input) -> Result:
    """Measures one load into a new broker, and checks that every record arrived."""
    with broker(binary) as address, real_memory(2 * source.path.stat().st_size):
        subprocess.run([binary, "-b", address, "topic", "create", TOPIC, "-p", "6"], check=True, stdout=subprocess.DEVNULL)
        result = measure([*command, "-b", address, "-t", TOPIC], source)
        stored = json.loads(subprocess.check_output([binary, "-b", address, "topic", "list", TOPIC, "--json"]))["topics"][0]["records"]
    if stored != source.records:
        raise SystemExit(f"{label}: stored {stored} of {source.records} records")
    print(f"{label:<28}{source.path.stat().st_size / 1e6:8.1f} MB{result.mb_per_second:9.1f} MB/s", flush=True)
    return result


def check_targets(binary: str, baseline: str | None, size_mb: float, path: Path) -> Iterator[tuple[str, bool]]:
    keyed = [binary, "produce", "-q", "--key-field", "id", "--input"]
    speeds = {}
    for layout, label in [("json", "JSON array"), ("csv", "CSV")]:
        quarter, full = (load(binary, label, [*keyed, layout], generate(path, layout, size)) for size in (size_mb / 4, size_mb))
        yield f"{label}: {full.private_mib:.0f} MiB of private memory (target: under {MEMORY_MIB_MAX})", full.private_mib < MEMORY_MIB_MAX
        speeds[label] = full.mb_per_second
        growth = 4 * quarter.mb_per_second / full.mb_per_second
        yield f"{label}: 4 times the size takes {growth:.1f} times as long (target: under 5)", growth < 5

    if shutil.which("jq") and shutil.which("kcat"):
        source = generate(path, "lines", size_mb / 4)
        ours = load(binary, "JSON lines", [*keyed, "json"], source)
        pipeline = r"""jq -rc '"\(.id)|\(.)"' | kcat -P -K '|' "$@" """
        speedup = ours.mb_per_second / load(binary, "JSON lines, jq | kcat", ["sh", "-c", pipeline, "sh"], source).mb_per_second
        yield f"JSON lines: {speedup:.1f} times as fast as jq | kcat (target: 5)", speedup >= 5
    else:
        print("skipped the comparison with jq | kcat")

    source = generate(path, "lines", size_mb)
    programs = {"plain lines": binary} | ({"plain lines, baseline": baseline} if baseline else {})
    rounds = [[load(binary, label, [program, "produce", "-q"], source) for label, program in programs.items()] for _ in range(5)]
    plain = statistics.median(results[0].mb_per_second for results in rounds)
    for label, speed in speeds.items():
        yield f"{label}: {speed / plain:.2f} times the median speed of plain lines (target: 0.5)", speed >= plain / 2
    if baseline:
        ratio = max(new.mb_per_second for new, _ in rounds) / max(old.mb_per_second for _, old in rounds)
        yield f"plain lines: {ratio:.2f} times as fast as the baseline, best of 5 (target: 0.95, allowing for noise)", ratio >= 0.95


def ship(binary: str, flags: list[str], source: Input) -> Cost:
    """Ships a container's log into a new broker, and checks that every record arrived."""
    with broker(binary) as address:
        klog = [binary, "-b", address]
        subprocess.run([*klog, "topic", "create", TOPIC, "-q", "-p", "6"], check=True, stdout=subprocess.DEVNULL)
        command = [*klog, "produce", TOPIC, "-q", "--follow", str(source.path), "-e", "--input", "cri", *flags]
        with real_memory(2 * source.path.stat().st_size):
            cost = cost_of(partial(subprocess.run, command, check=True, timeout=TIMEOUT_S))
        stored = len(subprocess.check_output([*klog, "consume", TOPIC, "-e", "-f", "."]))
    if stored != source.records:
        raise SystemExit(f"stored {stored} of {source.records} records")
    return cost


def check_map(binary: str, baseline: str | None, size_mb: float, directory: Path) -> Iterator[tuple[str, bool]]:
    path = directory / "shop_web-7d9f8_0b5a7c1e-3f2d-4c6b-9a8e-1d2c3b4a5f60" / "web" / "0.log"
    path.parent.mkdir(parents=True)
    prefix = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%f}000Z stdout F "
    block = "".join(prefix + json.dumps(order(number), ensure_ascii=False) + "\n" for number in range(BLOCK_RECORDS)).encode()
    blocks = max(1, round(size_mb * 1e6 / len(block)))
    with path.open("wb") as file:
        file.writelines(block for _ in range(blocks))
    source = Input(path, blocks * BLOCK_RECORDS)

    programs = {"klog": binary} | ({"baseline": baseline} if baseline else {})
    variants = {"plain": [], "--map": ["--map", ".key = .headers.pod"]}
    costs: dict[tuple[str, str], list[Cost]] = {(name, variant): [] for name in programs for variant in variants}
    for _ in range(3):
        for (name, variant), runs in costs.items():
            runs.append(ship(programs[name], variants[variant], source))
    medians = {key: median_cost(runs) for key, runs in costs.items()}
    for (name, variant), cost in medians.items():
        print(f"{name:<10}{variant:<8}{compare(cost, medians[name, 'plain'])}")
    ratio = medians["klog", "--map"].seconds / medians["klog", "plain"].seconds
    yield f"{source.records:,} lines of a container: --map takes {ratio:.2f} times as long (target: 1.5)", ratio <= 1.5


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of klog")
    parser.add_argument("--baseline", help="an earlier build, to compare plain line mode or --map with")
    parser.add_argument("--map", action="store_true", help="measure a container's shipper with and without --map")
    parser.add_argument("--size-mb", type=float, default=1000, help="size of the largest inputs (default: %(default)s)")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        check = check_map if args.map else check_targets
        targets = list(check(args.binary, args.baseline, args.size_mb, Path(directory, "input")))
    for text, is_met in targets:
        print("ok    " if is_met else "MISSED", text)
    return 0 if all(is_met for _, is_met in targets) else 1


if __name__ == "__main__":
    raise SystemExit(main())

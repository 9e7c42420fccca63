#!/usr/bin/env python3
"""Measures backup and restore against a temporary broker on loopback. Needs 8 GB in TMPDIR.

A backup is compared with `klog consume > FILE`. PEER is a program that takes `backup` or `restore` and a YAML file, and passes that
config to the engine of the crate kafka-backup-core.
"""

import argparse
import json
import random
import shutil
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from input import TIMEOUT_S, broker

WORDS = "alpha bravo charlie delta echo foxtrot golf hotel india juliet kilo lima".split()
# The file is sent this many times, which saves the time to generate more events.
REPEATS = 10
COLUMNS = ["seconds", "CPU seconds", "MiB"]


def measure(directory: Path, *command: str) -> list[float]:
    """Returns the value of each column. Stdout goes to a file."""
    report = directory / "time"
    subprocess.run(["sync"], check=True)
    started = time.monotonic()
    with (directory / "out").open("w") as out:
        subprocess.run(["/usr/bin/time", "-o", report, "-f", "%U %S %M", *command], check=True, stdout=out, timeout=TIMEOUT_S)
    seconds = time.monotonic() - started
    user, system, kib = map(float, report.read_text().split())
    return [seconds, user + system, kib / 1024]


def peer_config(directory: Path, mode: str, address: str) -> str:
    side = "source" if mode == "backup" else "target"
    options = {"stop_at_current_offsets": True} if mode == "backup" else {"topic_mapping": {"events": "peer.events"}}
    config = {
        "mode": mode,
        "backup_id": "bench",
        side: {"bootstrap_servers": [address], "topics": {"include": ["events"]}},
        "storage": {"backend": "filesystem", "path": str(directory / "peer")},
        mode: options,
    }
    path = directory / f"{mode}.yaml"
    path.write_text(json.dumps(config))
    return str(path)


def one_round(binary: str, peer: str | None, address: str, count: int) -> dict[str, list[float]]:
    klog = [binary, "-q", "-b", address]

    def check_and_delete(topic: str) -> None:
        listed = json.loads(subprocess.check_output([*klog, "topic", "list", topic, "--json"]))
        if listed["topics"][0]["records"] != count:
            raise SystemExit(f"{topic} is incomplete: {listed}")
        subprocess.run([*klog, "topic", "delete", topic, "-y"], check=True, stdout=subprocess.DEVNULL)

    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        rows = {"consume": measure(directory, *klog, "consume", "events", "-e", "-K:")}
        rows["backup"] = measure(directory, *klog, "backup", f"{name}/klog", "-t", "events")
        rows["restore"] = measure(directory, *klog, "restore", f"{name}/klog", "--prefix", "klog.")
        check_and_delete("klog.events")
        shutil.rmtree(directory / "klog")
        if peer:
            rows["peer backup"] = measure(directory, peer, "backup", peer_config(directory, "backup", address))
            subprocess.run([*klog, "topic", "create", "peer.events", "-p", "12"], check=True, stdout=subprocess.DEVNULL)
            rows["peer restore"] = measure(directory, peer, "restore", peer_config(directory, "restore", address))
            check_and_delete("peer.events")
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of klog")
    parser.add_argument("--peer", metavar="PEER")
    parser.add_argument("--count", type=int, default=4_000_000, help="number of events (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of which the median counts (default: %(default)s)")
    args = parser.parse_args()

    generator = random.Random(1)
    with tempfile.NamedTemporaryFile("w") as lines:
        for _ in range(args.count // REPEATS):
            event = {"id": f"{generator.getrandbits(96):024x}", "note": " ".join(generator.choices(WORDS, k=generator.randrange(5, 60)))}
            lines.write(f"user-{generator.randrange(10**6)}:{json.dumps(event)}\n")
        lines.flush()
        for codec in ["none", "zstd"]:
            with broker(args.binary) as address:
                produce = [args.binary, "-q", "-b", address, "produce", "events", "--create=12", "-K:", "-z", codec, "-l", lines.name]
                for _ in range(REPEATS):
                    subprocess.run(produce, check=True, timeout=TIMEOUT_S)
                runs = defaultdict(list)
                for _ in range(args.rounds):
                    for label, values in one_round(args.binary, args.peer, address, args.count // REPEATS * REPEATS).items():
                        runs[label].append(values)
            for label, all_values in runs.items():
                medians = (statistics.median(values) for values in zip(*all_values, strict=True))
                cells = (f"{median:7.2f} {column}" for median, column in zip(medians, COLUMNS, strict=True))
                print(f"{codec:<5} {label:<13}", ", ".join(cells), flush=True)


if __name__ == "__main__":
    main()

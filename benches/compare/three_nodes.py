#!/usr/bin/env python3
"""Measures three nodes under Kafka's Java producer: klog with its syncs, beside Apache Kafka without any.

The load is keyed records of 1 KiB over 100 partitions, with three replicas, acks=all and linger.ms=0, at fixed rates. Disk bytes are those
of the whole machine, so run nothing else. Needs Linux, Java 25, Maven and a C compiler.
"""

import argparse
import os
import re
import subprocess
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from meter import measure
from servers import KAFKA_SCRIPT, Kafka, Klogs, Server

HERE = Path(__file__).resolve().parent
RECORD_BYTES = 1024
REPLICAS = 3
# The client's own JIT compiler needs this long.
CLIENT_WARM_UP_S = 12


@dataclass(frozen=True)
class Load:
    records_per_s: int
    delay_ms: int = 0


# With a delay that dwarfs all other work, the median latency divided by it is the number of syncs in series.
COUNTING_DELAY_MS = 20
LOADS = [Load(200, 2), Load(2_000), Load(10_000), Load(2_000, COUNTING_DELAY_MS)]


def disk_bytes() -> int:
    os.sync()
    return 1024 * int(re.findall(r"pgpgout (\d+)", Path("/proc/vmstat").read_text())[0])


def run(server: Server, binary: Path, load: Load, seconds: float) -> str:
    """Returns the cells of one row."""
    topic = f"load-{time.monotonic_ns()}"
    to = [topic, "-b", server.address, "-q"]
    subprocess.run([binary, "topic", "create", *to, "-p", "100", "-r", str(REPLICAS)], check=True, stdout=subprocess.DEVNULL)
    warm_up, count = (round(load.records_per_s * time_s) for time_s in (CLIENT_WARM_UP_S, seconds))
    arguments = map(str, [server.bootstrap, topic, warm_up, count, load.records_per_s, RECORD_BYTES])
    before = disk_bytes()
    with measure(server.pids, count) as sample:
        printed = subprocess.check_output([KAFKA_SCRIPT, "tool", "fine-latency", *arguments], text=True, stderr=subprocess.DEVNULL)
    written = (disk_bytes() - before) / ((warm_up + count) * RECORD_BYTES * REPLICAS)
    subprocess.run([binary, "topic", "delete", *to, "-y"], check=True, stdout=subprocess.DEVNULL)
    median, p99, _, worst = map(float, printed.split()[-4:])
    in_series = f"{median / load.delay_ms:.1f}" if load.delay_ms == COUNTING_DELAY_MS else ""
    return f"{median:.1f} | {p99:.1f} | {worst:.0f} | {100 * sample.cpu_seconds / sample.seconds:.0f} | {written:.2f} | {in_series}"


def start_klogs(binary: Path, work: Path, delay_ms: int) -> Klogs:
    os.environ.update(LD_PRELOAD=str(work / "slow_sync.so") if delay_ms else "", SLOW_SYNC_US=str(1000 * delay_ms))
    try:
        return Klogs(binary, Path(tempfile.mkdtemp(dir=work)))
    finally:
        del os.environ["LD_PRELOAD"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, nargs="+", metavar="BINARY", help="each klog to measure")
    parser.add_argument("--seconds", type=float, default=90, help="the measured length of each load (default: 90)")
    parser.add_argument("--warm-up", type=float, default=45, help="seconds of load for Kafka's JIT compiler (default: 45)")
    parser.add_argument("--rates", type=int, nargs="+", help="only the loads with these numbers of records per second")
    parser.add_argument("--no-peer", action="store_true", help="leave out Kafka")
    options = parser.parse_args()
    binaries = [binary.absolute() for binary in options.binaries]
    env = Path(os.environ.get("KLOG_CLIENTS_ENV") or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "klog/clients")
    os.environ["KAFKA_PEER_DIR"] = str(env / "kafka-4.4.0")
    subprocess.run([KAFKA_SCRIPT, "install"], check=True)
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="klog-three-nodes-")))
        subprocess.run(["cc", "-shared", "-fPIC", "-O", HERE / "slow_sync.c", "-o", work / "slow_sync.so"], check=True)
        kafka = None if options.no_peer else Kafka(env, REPLICAS, "min.insync.replicas=2", "log.segment.delete.delay.ms=500")
        if kafka:
            stack.callback(kafka.stop)
            run(kafka, binaries[0], Load(10_000), options.warm_up)
        print("| Records/s | Added to a sync | Broker | Median ms | p99 ms | Worst ms | CPU % | Disk bytes per byte | Syncs in series |")
        for load in (load for load in LOADS if load.records_per_s in (options.rates or [load.records_per_s])):
            head = f"| {load.records_per_s:,} | {load.delay_ms} ms |"
            for binary in binaries:
                klogs = start_klogs(binary, work, load.delay_ms)
                try:
                    print(head, binary.name, "|", run(klogs, binary, load, options.seconds), "|", flush=True)
                finally:
                    klogs.stop()
            # Kafka does not sync before it responds, so it needs no delay.
            if kafka and load.delay_ms != COUNTING_DELAY_MS:
                print(head, "Kafka |", run(kafka, binaries[0], load, options.seconds), "|", flush=True)


if __name__ == "__main__":
    main()

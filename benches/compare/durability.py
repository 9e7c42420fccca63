#!/usr/bin/env python3
"""Measures acks=all requests per second on one node: klog and Apache Kafka, each with and without a sync before the response.

Each producer has one request in flight, with one record of 200 B per partition. The modes take turns, and are topic configs.
Needs Java 25, Maven, rustc and, for --delay-ms, a C compiler.
"""

import argparse
import os
import statistics
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from protocol import Client
from servers import KAFKA_SCRIPT, Kafka, Klog, free_port
from target import Target, expect
from wire_load import batch, frame, text

HERE = Path(__file__).resolve().parent
RECORD = bytes(batch(1, 200))


@dataclass(frozen=True)
class Load:
    title: str
    producers: int
    partitions: int
    partitions_per_request: int = 1


LOADS = [
    Load("1 producer, 1 partition", 1, 1),
    Load("32 producers, 1 partition", 32, 1),
    Load("32 producers, 300 partitions", 32, 300),
    Load("1 producer, 300 partitions per request", 1, 300, 300),
]


def requests_of(load: Load, topic: str) -> list[bytes]:
    """Returns Produce v7 requests that together cover each partition once."""
    head = struct.pack(">hhii", -1, -1, 120_000, 1) + text(topic) + load.partitions_per_request.to_bytes(4)
    parts = [struct.pack(">ii", index, len(RECORD)) + RECORD for index in range(load.partitions)]
    step = load.partitions_per_request
    return [bytes(frame(0, 7, head + b"".join(parts[first : first + step]))) for first in range(0, load.partitions, step)]


def drive(clients: list[Client], requests: list[bytes], seconds: float) -> tuple[int, float]:
    """Gives each client its next request when its response arrives. Returns the number of requests and their rate."""
    began = time.monotonic()
    for sent, client in enumerate(clients):
        client.send(requests[sent % len(requests)])
    sent = len(clients)
    while time.monotonic() < began + seconds:
        for client in clients:
            client.read()
            client.send(requests[sent % len(requests)])
            sent += 1
    for client in clients:
        client.read()
    return sent, sent / (time.monotonic() - began)


class Side:
    """One broker in one mode, with the topic and the connections of a load."""

    def __init__(self, stack: ExitStack, target: Target, load: Load, configs: list[str]) -> None:
        self.load, self.sent, self.first = load, 0, stack.enter_context(target.topic(load.partitions, *configs))
        self.requests = requests_of(load, self.first.topic)
        self.clients = [stack.enter_context(closing(Client(target.server.address, self.first.topic))) for _ in range(load.producers)]

    def turn(self, seconds: float) -> float:
        os.sync()  # or a turn would pay for the writeback of the previous one
        sent, rate = drive(self.clients, self.requests, seconds)
        self.sent += sent
        expect("committed records", self.first.stable_offsets(self.load.partitions), self.sent * self.load.partitions_per_request)
        return rate


def bare_rate(work: Path, ceiling: str, seconds: float, delay_s: float) -> float:
    """Returns the rate of one round trip to a server that does nothing, plus one write and fdatasync of blocks that exist."""
    with closing(Client(ceiling, "bare")) as client:
        _, round_trips = drive([client], requests_of(LOADS[0], "bare"), seconds)
    with tempfile.TemporaryFile(dir=work, buffering=0) as file:
        file.write(bytes(4 << 20))
        os.fsync(file.fileno())
        began, count = time.monotonic(), 0
        while time.monotonic() < began + seconds:
            os.pwrite(file.fileno(), RECORD, count * len(RECORD) % (3 << 20))
            os.fdatasync(file.fileno())
            count += 1
        sync_s = (time.monotonic() - began) / count
    return 1 / (1 / round_trips + sync_s + delay_s)


@contextmanager
def ceiling_server(work: Path) -> Iterator[str]:
    subprocess.run(["rustc", "--edition", "2021", "-O", HERE / "ceiling.rs", "-o", work / "ceiling"], check=True)
    port = free_port()
    with subprocess.Popen([work / "ceiling", str(port)]) as process:
        try:
            yield f"127.0.0.1:{port}"
        finally:
            process.kill()


def start_brokers(stack: ExitStack, binary: Path, work: Path, delay_ms: float, with_kafka: bool) -> dict[str, tuple[Target, list[str]]]:
    """Returns each mode's broker and topic configs."""
    env = Path(os.environ.get("KLOG_CLIENTS_ENV") or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "klog/clients")
    if with_kafka:
        subprocess.run([KAFKA_SCRIPT, "install"], env=os.environ | {"KAFKA_PEER_DIR": str(env / "kafka-4.4.0")}, check=True)
    if delay_ms:
        subprocess.run(["cc", "-shared", "-fPIC", "-O", HERE / "slow_sync.c", "-o", work / "slow_sync.so"], check=True)
        os.environ.update(LD_PRELOAD=str(work / "slow_sync.so"), SLOW_SYNC_US=str(round(delay_ms * 1000)))
    klog = Klog(binary, work / "klog")
    stack.callback(klog.stop)
    ours = Target(klog, binary, work, 1)
    modes = {"klog": (ours, []), "klog, write caching": (ours, ["write.caching=true"])}
    if with_kafka:
        kafka = Kafka(env, 1, "log.segment.delete.delay.ms=500", "log.initial.task.delay.ms=1000")
        stack.callback(kafka.stop)
        theirs = Target(kafka, binary, work, 1)
        modes |= {"Kafka, synced": (theirs, ["flush.messages=1"]), "Kafka": (theirs, [])}
    return modes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the klog to measure")
    parser.add_argument("--delay-ms", type=float, default=0, help="added to each fsync and fdatasync, to model a slower disk")
    parser.add_argument("--turns", type=int, default=3, help="measured turns, whose median is shown (default: 3)")
    parser.add_argument("--seconds", type=float, default=1.5, help="the length of a turn (default: 1.5)")
    parser.add_argument("--warm-up", type=float, default=10, help="seconds of each load for Kafka's JIT compiler (default: 10)")
    parser.add_argument("--no-peer", action="store_true", help="leave out Kafka")
    options = parser.parse_args()
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="klog-durability-")))
        ceiling = stack.enter_context(ceiling_server(work))
        modes = start_brokers(stack, options.binary.absolute(), work, options.delay_ms, not options.no_peer)
        print("| Requests per second |", " | ".join(modes), "| Bare |", flush=True)
        for load in LOADS:
            with ExitStack() as topics:
                sides = {name: Side(topics, target, load, configs) for name, (target, configs) in modes.items()}
                for name, side in sides.items():
                    side.turn(options.warm_up if name == "Kafka" else options.seconds)
                rates: list[list[float]] = []
                for _ in range(options.turns):
                    rates.append([side.turn(options.seconds) for side in sides.values()])
                    if load is LOADS[0]:
                        rates[-1].append(bare_rate(work, ceiling, options.seconds / 2, options.delay_ms / 1000))
            print(f"| {load.title} |", " | ".join(f"{statistics.median(mode):,.0f}" for mode in zip(*rates, strict=True)), "|", flush=True)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures what idle partitions cost on three nodes with replication factor 3.

Reports the idle CPU, the acks=all latency beside a small cluster, and the time to restart and to fail over with many partitions.
Exits with 1 if an aim is missed. README.md beside this file describes the method.
"""

import argparse
import os
import secrets
import shutil
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from pathlib import Path

import batches
from protocol import BrokerError, Client, produce_request
from wire_load import cpu_seconds, frame, private_mib, text

NODES = (1, 2, 3)
BUSY, BUSY_PARTITIONS = "busy", 30
PARTITIONS_PER_TOPIC = 10_000
# A directory and one small file.
DISK_BYTES_PER_REPLICA = 10 << 10
IDLE_CPU_PERCENT_MAX, P99_RATIO_MAX = 2.0, 2.0
BATCH = batches.build([("key", "v" * 100)])


@dataclass
class Partition:
    index: int
    leader: int
    isr_size: int


class Cluster:
    """Three `klog serve` processes with default configs, apart from min.insync.replicas=2."""

    def __init__(self, binary: Path, work: Path, deadline: float) -> None:
        self.binary, self.work, self.deadline = binary, work, deadline
        self.env = os.environ | {"KLOG_CLUSTER_SECRET": secrets.token_hex(16)}
        self.reserved: list[socket.socket] = []
        self.client, self.internal, self.http = ({node: self.reserve_address() for node in NODES} for _ in range(3))
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.topics: dict[str, int] = {}
        work.mkdir()

    def reserve_address(self) -> str:
        """Binds a port without listening. A node can then listen on it, but no outgoing connection takes it while the node is down."""
        holder = socket.socket()
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        self.reserved.append(holder)
        return f"127.0.0.1:{holder.getsockname()[1]}"

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self.processes.values()]

    def start(self, *nodes: int) -> None:
        """Returns once the nodes are ready, which includes being in all their ISRs."""
        peers = ",".join(f"{node}@{address}" for node, address in self.internal.items())
        for node in nodes:
            command = [str(self.binary), "serve", f"--node-id={node}", f"--data={self.work / str(node)}", f"--peers={peers}"]
            command += [f"--listen={self.client[node]}", f"--internal-listen={self.internal[node]}", f"--http={self.http[node]}"]
            with open(self.work / f"{node}.log", "a") as log:
                self.processes[node] = subprocess.Popen([*command, "--set=min.insync.replicas=2"], env=self.env, stdout=log, stderr=log)
        self.wait_until(lambda: all(self.is_ready(node) for node in nodes), "the nodes to be ready")

    def stop(self, *nodes: int, how: signal.Signals = signal.SIGKILL) -> None:
        for node in nodes:
            self.processes[node].send_signal(how)
        for node in nodes:
            self.processes[node].wait(max(self.deadline - time.monotonic(), 10))
            del self.processes[node]

    def close(self) -> None:
        self.stop(*self.processes)
        for holder in self.reserved:
            holder.close()

    def is_ready(self, node: int) -> bool:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with suppress(OSError), opener.open(f"http://{self.http[node]}/readyz", timeout=5):
            return True
        return False

    def wait_until(self, condition: Callable[[], bool], what: str, interval_s: float = 0.1) -> None:
        while not condition():
            for node, process in self.processes.items():
                if process.poll() is not None:
                    raise SystemExit(f"node {node} exited with {process.returncode}:\n{(self.work / f'{node}.log').read_text()[-2000:]}")
            if time.monotonic() > self.deadline:
                raise SystemExit(f"timed out waiting for {what}; raise --timeout or lower the sizes")
            time.sleep(interval_s)

    def create(self, topic: str, count: int) -> None:
        brokers = ",".join(self.client[node] for node in self.processes)
        # On a busy machine, the client may retry a request that has succeeded.
        options = ["--if-not-exists", "-Xdefault.api.timeout.ms=120000", "-Xrequest.timeout.ms=120000"]
        subprocess.check_output([str(self.binary), "topic", "create", topic, f"-p{count}", "-r3", f"-b{brokers}", *options])
        self.topics[topic] = count

    def grow_to(self, total: int) -> None:
        while (missing := total - sum(self.topics.values())) > 0:
            self.create(f"idle-{len(self.topics)}", min(missing, PARTITIONS_PER_TOPIC))
        self.wait_until(lambda: self.all_partitions(lambda partition: partition.isr_size == len(NODES)), "full ISRs", 1)
        self.wait_until(self.has_settled, "the CPU use to settle")

    def has_settled(self) -> bool:
        """Whether the CPU use is low, or steady: a broker that never becomes idle must get a result too."""
        first, second = (max(self.cpu_percent(3)) for _ in range(2))
        return second < 5 or 0.9 * first < second < 1.1 * first

    def cpu_percent(self, seconds: float) -> list[float]:
        before = [cpu_seconds([pid]) for pid in self.pids]
        time.sleep(seconds)
        return [(cpu_seconds([pid]) - used) / seconds * 100 for pid, used in zip(self.pids, before, strict=True)]

    def partitions(self, topic: str, node: int) -> list[Partition]:
        """Sends Metadata v4 to one node. An unknown topic has no partitions."""
        with closing(Client(self.client[node], topic)) as client:
            response = client.call(frame(3, 4, (1).to_bytes(4) + text(topic) + b"\0"))

        def after_text(at: int) -> int:
            return at + 2 + max(int.from_bytes(response[at : at + 2], signed=True), 0)

        at = 12
        for _ in range(int.from_bytes(response[8:12])):
            at = after_text(after_text(at + 4) + 4)
        # The cluster id, the controller, the number of topics, and the topic's error code, name and internal flag.
        at = after_text(after_text(at) + 10) + 1
        found, count, at = [], int.from_bytes(response[at : at + 4]), at + 4
        for _ in range(count):
            index, leader, replicas = struct.unpack_from(">2xiii", response, at)
            at += 14 + 4 * replicas
            found.append(Partition(index, leader, int.from_bytes(response[at : at + 4])))
            at += 4 + 4 * found[-1].isr_size
        return found

    def all_partitions(self, check: Callable[[Partition], bool]) -> bool:
        """Whether every running node knows all partitions, and they pass the check."""
        views = ((self.partitions(topic, node), count) for node in self.processes for topic, count in self.topics.items())
        return all(sum(map(check, partitions)) == count for partitions, count in views)

    def write(self, topic: str, index: int) -> bool:
        """Tries one acks=all write on each node, and returns whether one was acknowledged."""
        for node in self.processes:
            with suppress(BrokerError, OSError), closing(Client(self.client[node], topic)) as client:
                client.send(produce_request(topic, {index: BATCH}))
                client.read_produce()
                return True
        return False

    def latencies_ms(self, seconds: float, rate: int) -> list[float]:
        """Writes to the busy partitions in turn. A latency counts from when the write was due, so a stall delays those behind it."""
        with ExitStack() as stack:
            clients = {node: stack.enter_context(closing(Client(self.client[node], BUSY))) for node in NODES}
            writes = [(clients[one.leader], produce_request(BUSY, {one.index: BATCH})) for one in self.partitions(BUSY, 1)]
            began, latencies = time.monotonic(), []
            for number in range(int(seconds * rate)):
                (client, request), due = writes[number % len(writes)], began + number / rate
                if (early_s := due - time.monotonic()) > 0:
                    time.sleep(early_s)
                    due = time.monotonic()
                client.send(request)
                client.read_produce()
                latencies.append((time.monotonic() - due) * 1000)
                if time.monotonic() > began + 2 * seconds:
                    break
            return latencies


def timed(label: str, work: Callable[[], object]) -> None:
    began = time.monotonic()
    work()
    print(f"{label}: {time.monotonic() - began:.1f} s", flush=True)


def verdict(is_met: bool, line: str) -> bool:
    print(f"{'met' if is_met else 'MISSED'}: {line}", flush=True)
    return is_met


def idle_cpu(small: Cluster, large: Cluster, args: argparse.Namespace) -> bool:
    before = cpu_seconds(small.pids)
    percent = max(large.cpu_percent(args.idle_seconds))
    baseline = (cpu_seconds(small.pids) - before) / len(NODES) / args.idle_seconds * 100
    kib = (private_mib(large.pids) - private_mib(small.pids)) * 1024 / len(NODES) / (args.idle - BUSY_PARTITIONS)
    print(f"private memory: {kib:.1f} KiB per replica")
    line = f"{args.idle:,} idle partitions use {percent:.2f} % of a core on the busiest node, {BUSY_PARTITIONS} use {baseline:.2f} %"
    return verdict(percent < IDLE_CPU_PERCENT_MAX, f"{line} (aim: under {IDLE_CPU_PERCENT_MAX:.0f} %)")


def latency(small: Cluster, large: Cluster, args: argparse.Namespace) -> bool:
    samples: tuple[list[float], list[float]] = [], []
    for cluster in (small, large):
        cluster.latencies_ms(1, args.rate)
    for _ in range(args.turns):
        for cluster, own in zip((small, large), samples, strict=True):
            own.extend(cluster.latencies_ms(args.turn_seconds, args.rate))
    few, many = (statistics.quantiles(own, n=100) for own in samples)
    print(f"acks=all p50: {many[49]:.2f} ms with {args.idle:,} partitions, {few[49]:.2f} ms with {BUSY_PARTITIONS}")
    ratio = many[98] / few[98]
    line = f"acks=all p99 is {many[98]:.2f} ms against {few[98]:.2f} ms, ratio {ratio:.2f}"
    return verdict(ratio <= P99_RATIO_MAX, f"{line} (aim: at most {P99_RATIO_MAX:.0f})")


def restart_and_fail_over(cluster: Cluster, total: int) -> bool:
    timed(f"grow to {total:,} partitions", lambda: cluster.grow_to(total))
    print(f"private memory: {private_mib(cluster.pids) / len(NODES):.0f} MiB per node")
    timed("stop all nodes", lambda: cluster.stop(*NODES, how=signal.SIGTERM))
    timed("start all nodes, until they are ready", lambda: cluster.start(*NODES))
    cluster.grow_to(total)
    last = list(cluster.topics)[-1]
    leaders = [partition.leader for partition in cluster.partitions(last, 1)]
    victim = statistics.mode(leaders)
    index = max(partition.index for partition in cluster.partitions(last, 1) if partition.leader == victim)
    cluster.stop(victim)
    killed = time.monotonic()
    cluster.wait_until(lambda: cluster.write(last, index), "a write to succeed", 0.01)
    print(f"kill node {victim}, until a partition that it led takes writes: {time.monotonic() - killed:.1f} s", flush=True)
    cluster.wait_until(lambda: cluster.all_partitions(lambda partition: partition.leader in cluster.processes), "new leaders")
    timed(f"start node {victim}, until it is in all ISRs", lambda: cluster.start(victim))
    return verdict(True, f"{total:,} partitions start and fail over")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary", type=Path, help="the klog binary")
    parser.add_argument("--idle", type=int, default=30_000, help="partitions for the idle CPU and the latency")
    parser.add_argument("--most", type=int, default=100_000, help="partitions for the restart and the failover; 0 skips them")
    parser.add_argument("--idle-seconds", type=float, default=20, help="how long the idle CPU is measured")
    parser.add_argument("--turns", type=int, default=4, help="latency turns of each cluster")
    parser.add_argument("--turn-seconds", type=float, default=5, help="the length of a turn; 5 s include one checkpoint")
    parser.add_argument("--rate", type=int, default=500, help="writes per second")
    parser.add_argument("--timeout", type=float, default=600, help="seconds after which the run stops waiting for the nodes")
    parser.add_argument("--dir", type=Path, default=Path(tempfile.gettempdir()), help="where the temporary data directories go")
    args = parser.parse_args()
    if args.idle <= BUSY_PARTITIONS or 0 < args.most < args.idle:
        parser.error(f"--idle must be above {BUSY_PARTITIONS}, and --most must be 0 or at least --idle")
    needed = max(args.idle, args.most) * len(NODES) * DISK_BYTES_PER_REPLICA
    if shutil.disk_usage(args.dir).free < needed:
        parser.error(f"{args.dir} needs {needed >> 20} MiB of free space; use --dir")

    deadline = time.monotonic() + args.timeout
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="klog-partitions-", dir=args.dir)))
        small, large = (stack.enter_context(closing(Cluster(args.binary.resolve(), work / name, deadline))) for name in ("small", "large"))
        for cluster in (small, large):
            cluster.start(*NODES)
            cluster.create(BUSY, BUSY_PARTITIONS)
        timed(f"grow to {args.idle:,} partitions", lambda: large.grow_to(args.idle))
        results = [idle_cpu(small, large, args), latency(small, large, args)]
        small.close()
        if args.most:
            results.append(restart_and_fail_over(large, args.most))
    sys.exit(not all(results))


if __name__ == "__main__":
    main()

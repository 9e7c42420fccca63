"""Runs the turns of one load against one server, through generator.rs."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import meter
from protocol import Client
from shapes import Shape
from target import Target, expect
from wire_load import cpu_seconds

# A turn ends early when it has stored this much on all nodes together.
MAX_TURN_BYTES = 800_000_000
FETCHED_LOG_BYTES = 128 << 20


@dataclass
class Turn:
    requests: int
    seconds: float
    cpu_seconds: float
    jit_seconds: float
    client_cpu_seconds: float
    disk_bytes: int


class Generator:
    def __init__(self, process: subprocess.Popen[str], shape: Shape, target: Target, client: Client) -> None:
        self.process, self.shape, self.target, self.client = process, shape, target, client
        self.produced = 0
        # Until a turn has shown the rate, assume the highest.
        self.stored_bytes_per_s = float(MAX_TURN_BYTES)
        self.read_line()
        if shape.fetched_batches:
            self.produce(120, FETCHED_LOG_BYTES)

    def run(self, seconds: float) -> tuple[int, float]:
        """Returns the number of requests and the seconds that they took."""
        if self.shape.fetched_batches:
            return self.call(f"fetch {seconds} {self.shape.fetched_batches}")
        return self.produce(seconds, MAX_TURN_BYTES)

    def measure(self, seconds: float, profile: Path | None) -> Turn:
        pids, data = self.target.server.pids, self.target.server.data
        if self.shape.fetched_batches:
            meter.load_page_cache(self.target.segments(self.client.topic))
        written_bytes = 0 if self.shape.fetched_batches else min(MAX_TURN_BYTES, 2 * self.stored_bytes_per_s * seconds)
        with self.target.prepared(written_bytes / self.shape.nodes), meter.profile(pids, profile):
            disk_bytes, client_cpu = disk_bytes_written(data), cpu_seconds([self.process.pid])
            with meter.measure(pids, 0) as sample:
                requests, spent = self.run(seconds)
            client_cpu = cpu_seconds([self.process.pid]) - client_cpu
        # What is still in the page cache also counts, and the next server must not pay for its writeback.
        os.sync()
        disk_bytes = disk_bytes_written(data) - disk_bytes
        self.check_records()
        return Turn(requests, spent, sample.cpu_seconds, sample.jit_seconds, client_cpu, disk_bytes)

    def check_records(self) -> None:
        acknowledged = self.produced * self.shape.partitions_per_request * self.shape.batch_records
        expect("records stored", self.client.stable_offsets(self.shape.partitions), acknowledged)

    def produce(self, seconds: float, max_bytes: int) -> tuple[int, float]:
        stored_bytes = len(self.shape.batch) * self.shape.partitions_per_request * self.shape.nodes
        requests, spent = self.call(f"produce {seconds} {max_bytes // stored_bytes} {self.shape.rate}")
        self.produced += requests
        self.stored_bytes_per_s = requests * stored_bytes / spent
        return requests, spent

    def call(self, command: str) -> tuple[int, float]:
        print(command, file=self.process.stdin, flush=True)
        requests, seconds = self.read_line().split()
        return int(requests), float(seconds)

    def read_line(self) -> str:
        assert self.process.stdout
        line: str = self.process.stdout.readline()
        if not line:
            raise SystemExit(f"the load '{self.shape.title}' failed")
        return line


@contextmanager
def connect(program: Path, shape: Shape, target: Target, client: Client) -> Iterator[Generator]:
    """Opens the load's connections to the server and the topic of `client`."""
    address = "{}:{}".format(*client.socket.getpeername())
    counts = shape.producers, shape.in_flight, shape.partitions, shape.partitions_per_request, shape.groups
    with tempfile.NamedTemporaryFile(buffering=0) as batch:
        batch.write(shape.batch)
        command = [str(program), address, client.topic, batch.name, *map(str, counts)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            try:
                yield Generator(process, shape, target, client)
            finally:
                process.kill()


def disk_bytes_written(path: Path) -> int:
    """Returns the counter of the device that holds `path`, or 0 if it is no block device. It includes the file system's journal."""
    device = path.stat().st_dev
    stat = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    return 512 * int(stat.read_text().split()[6]) if stat.exists() else 0

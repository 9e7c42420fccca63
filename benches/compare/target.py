"""What a load runs against: a server with temporary topics, and a klog binary as the client."""

import json
import os
import subprocess
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import meter
from protocol import Client, retry
from servers import Server
from wire_load import leader, real_memory


@dataclass
class Target:
    server: Server
    binary: Path
    inputs: Path
    scale: float
    profile: Path | None = None

    def size(self, full: int, factor: float) -> int:
        return max(1, round(full * self.scale * factor))

    def klog(self, *args: str | Path, stdin: str = "") -> str:
        return subprocess.check_output([self.binary, *args, "-q", "-b", self.server.address], input=stdin, text=True, timeout=1800)

    def stored_bytes(self, topic: str) -> int:
        """Asks the broker, because file sizes include preallocated space."""
        return int(next(one["bytes"] for one in json.loads(self.klog("topic", "list", "--json"))["topics"] if one["name"] == topic))

    def directories(self, topic: str) -> list[Path]:
        found = []
        for parent, names, _ in os.walk(self.server.data):
            found += [Path(parent, name) for name in names if name.startswith(topic)]
            names[:] = [name for name in names if not name.startswith(topic)]
        return found

    def segments(self, topic: str) -> list[Path]:
        return [file for directory in self.directories(topic) for file in directory.glob("*.log")]

    @contextmanager
    def topic(self, partitions: int = 1, *configs: str) -> Iterator[Client]:
        """Creates a topic with a replica on every node, yields a client of its leader, and deletes the topic."""
        name = f"row-{uuid.uuid4().hex[:10]}"
        flags = [f"--config={config}" for config in ("retention.ms=-1", *configs)]
        self.klog("topic", "create", name, "-p", str(partitions), "-r", str(len(self.server.pids)), *flags)
        with closing(Client(leader(self.server.bootstrap, name), name)) as client:
            retry(lambda: client.stable_offsets(partitions))
            yield client
        # While its disk is busy, Kafka can respond late, or report the topic as already deleted.
        self.klog("topic", "delete", name, "--yes", "--if-exists", "-X", "default.api.timeout.ms=300000")
        meter.wait_until(lambda: not self.directories(name), f"the deletion of {name}", timeout_s=300)

    @contextmanager
    def prepared(self, written_bytes: float) -> Iterator[None]:
        """Lets earlier work finish, and faults in the memory that the page cache is about to use."""
        os.sync()
        meter.settle(self.server.pids)
        with real_memory(1.2 * written_bytes * len(self.server.pids)):
            yield

    @contextmanager
    def measure_brokers(self, work: float, written_bytes: float = 0) -> Iterator[meter.Sample]:
        pids = self.server.pids
        with self.prepared(written_bytes), meter.profile(pids, self.profile), meter.measure(pids, work) as sample:
            yield sample


def expect(what: str, actual: int, expected: int) -> None:
    if actual != expected:
        raise SystemExit(f"{what}: expected {expected}, found {actual}")


# A load sets up what its turns share. A turn takes a factor for its size, such as 10 to check scaling.
Turn = Callable[[float], meter.Sample]
Load = Callable[[Target], AbstractContextManager[Turn]]

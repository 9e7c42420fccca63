#!/usr/bin/env python3
"""Upgrade three nodes one at a time under acks=all load, and check that nothing is lost, duplicated or reordered.

    rolling_upgrade.py OLD_BINARY NEW_BINARY

An idempotent and a transactional producer write throughout, and a consumer group resumes after each step. The clients are the old
binary. In each mixed cluster every node is also killed once, so that both versions lead partitions and follow each other.
"""
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "conformance"))

import wire  # noqa: E402

TIMEOUT_S = 90
NODES = (1, 2, 3)
KEYS = 12
TOPICS = {"plain": [], "txn": ["--txn=upgrade", "--txn-every=200"]}
CONFIGS = ["min.insync.replicas=2", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"]


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


class Cluster:
    def __init__(self, client: Path, root: Path, stack: ExitStack) -> None:
        self.client, self.root, self.stack = client, root, stack
        self.addresses = {node: (self.reserve_port(), self.reserve_port()) for node in NODES}
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.env = {"KLOG_CLUSTER_SECRET": os.urandom(16).hex(), "XDG_CONFIG_HOME": str(root), "XDG_DATA_HOME": str(root),
                    "KLOG_BROKERS": ",".join(address for address, _ in self.addresses.values())}

    def reserve_port(self) -> str:
        """The socket stays bound without listening, so the port is kept across restarts."""
        reserved = self.stack.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reserved.getsockname()[1]}"

    def spawn(self, name: str, binary: Path, *args: str) -> subprocess.Popen[bytes]:
        with open(self.root / f"{name}.out", "wb") as out, open(self.root / f"{name}.log", "ab") as log:
            process = subprocess.Popen([binary, *args], cwd=self.root, env=self.env, stdin=subprocess.PIPE, stdout=out, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def output(self, name: str) -> str:
        return (self.root / f"{name}.out").read_text()

    def run(self, command: str) -> str:
        return subprocess.check_output([self.client, *command.split(), "-q"], env=self.env, text=True, timeout=TIMEOUT_S)

    def start(self, binaries: dict[int, Path]) -> None:
        peers = ",".join(f"{node}@{internal}" for node, (_, internal) in self.addresses.items())
        for node, binary in binaries.items():
            listen, internal = self.addresses[node]
            self.nodes[node] = self.spawn(f"node-{node}", binary, "serve", f"--node-id={node}", f"--data=node-{node}", f"--listen={listen}",
                                          f"--internal-listen={internal}", f"--peers={peers}", *(f"--set={c}" for c in CONFIGS))
        wait_for("the nodes to start", lambda: all("ready on" in self.output(f"node-{node}") for node in binaries))

    def stop(self, node: int) -> None:
        self.nodes[node].terminate()
        assert self.nodes[node].wait(TIMEOUT_S) == 0, f"node {node} did not stop cleanly"

    def call(self, node: int, api: str, body: dict[str, object]) -> dict:
        host, port = self.addresses[node][0].split(":")
        connection = wire.Conn((host, int(port)))
        self.stack.callback(connection.close)
        return connection.call(api, 0, body)

    def join_streams_groups(self, node: int) -> set[str]:
        """Returns the node's answers for new groups in every partition of __consumer_offsets."""
        join = {"MemberId": "m", "RebalanceTimeoutMs": 1000, "ProcessId": "p", "ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": [],
                "Topology": {"Subtopologies": [{"SubtopologyId": "0", "SourceTopics": ["plain"]}]}}
        return {wire.err(self.call(node, "StreamsGroupHeartbeat", join | {"GroupId": f"streams-{n}"})["ErrorCode"]) for n in range(3)}

    def wait_for_acks(self) -> None:
        before = {topic: self.output(topic).count("\n") for topic in TOPICS}
        wait_for("acknowledgements", lambda: all(self.output(topic).count("\n") > count + 400 for topic, count in before.items()))

    def rejoin(self, node: int, binary: Path) -> None:
        """Start a node that is down, after the other two have taken writes without it."""
        self.wait_for_acks()
        self.start({node: binary})
        wait_for("full replication", lambda: '"partition"' not in self.run("topic describe --health under-replicated --json"))
        self.run("cluster elect")
        self.wait_for_acks()


class Load(threading.Thread):
    """Feeds each producer up to 1,000 numbered records per second."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self.count, self.done = 0, threading.Event()
        self.producers = [cluster.spawn(topic, cluster.client, "produce", topic, "-K:", "--acks=all", "--report=%i\\n", *args)
                          for topic, args in TOPICS.items()]

    def run(self) -> None:
        while not self.done.wait(0.02):
            for producer in self.producers:
                assert producer.stdin
                producer.stdin.write("".join(f"{n % KEYS}:{n}\n" for n in range(self.count, self.count + 20)).encode())
                producer.stdin.flush()
            self.count += 20

    def finish(self) -> None:
        self.done.set()
        self.join(TIMEOUT_S)
        for producer in self.producers:
            producer.communicate(timeout=TIMEOUT_S)
            assert producer.returncode == 0, "a producer failed"

    def check(self, what: str, output: str) -> None:
        numbers = [int(line) for line in output.split()]
        for key in range(KEYS):
            assert [n for n in numbers if n % KEYS == key] == list(range(key, self.count, KEYS)), f"{what}: key {key} differs"


def upgrade(cluster: Cluster, old: Path, new: Path) -> None:
    binaries = dict.fromkeys(NODES, old)
    cluster.start(binaries)
    had_streams = any(api["ApiKey"] == 88 for api in cluster.call(1, "ApiVersions", {})["ApiKeys"])
    cluster.run("topic create plain txn -p 3 -r 3")
    load = Load(cluster)
    cluster.stack.callback(load.done.set)
    load.start()
    consumed = cluster.run("consume plain -g readers -o start -c 300")
    for node in NODES:
        cluster.stop(node)
        binaries[node] = new
        cluster.rejoin(node, new)
        for victim in NODES if node != NODES[-1] else ():
            cluster.nodes[victim].kill()
            cluster.nodes[victim].wait()
            cluster.rejoin(victim, binaries[victim])
        cluster.run(f"topic create step-{node} -p 1 -r 3")
        consumed += cluster.run("consume plain -g readers -o start -c 300")
        # An older node could not read the records of a streams group.
        answer = "NONE" if had_streams or node == NODES[-1] else "UNSUPPORTED_VERSION"
        wait_for(f"{answer} for a new streams group", lambda answer=answer: answer in cluster.join_streams_groups(1))
        print(f"upgraded node {node} after {load.count} records", flush=True)
    load.finish()
    load.check("the group", consumed + cluster.run("consume plain -g readers -o start -e"))
    for topic in TOPICS:
        load.check(topic, cluster.run(f"consume {topic} -e"))
    for node in NODES:
        cluster.stop(node)
        subprocess.run([new, "log", "verify", cluster.root / f"node-{node}"], stdout=subprocess.DEVNULL, timeout=TIMEOUT_S, check=True)
    print(f"ok: {load.count} records per topic, each exactly once and in order")


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    old, new = (Path(path).resolve(strict=True) for path in sys.argv[1:])
    with ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        try:
            upgrade(Cluster(old, root, stack), old, new)
        except Exception:
            for log in sorted(root.glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-15:], sep="\n", file=sys.stderr)
            raise


if __name__ == "__main__":
    main()

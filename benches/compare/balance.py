#!/usr/bin/env python3
"""Times the plan of `klog cluster balance` after a fourth node joins, and counts its moves beside those of Kafka's own tool.

Kafka's `kafka-reassign-partitions --generate` plans for the same klog cluster. Needs Java 25 and Maven.
"""

import argparse
import json
import os
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from servers import KAFKA_SCRIPT

# With three replicas on three nodes, any plan would copy only to the new node.
REPLICAS = 2
PARTITIONS_PER_TOPIC = 100


def kafka_copies(brokers: str, topics: list[str], directory: Path) -> int:
    """Returns how many new replicas the proposal of Kafka's tool has."""
    listed = directory / "topics.json"
    listed.write_text(json.dumps({"version": 1, "topics": [{"topic": topic} for topic in topics]}))
    flags = ["--bootstrap-server", brokers, "--generate", "--broker-list", "1,2,3,4", "--topics-to-move-json-file", str(listed)]
    printed = subprocess.check_output([KAFKA_SCRIPT, "tool", "reassign", *flags], text=True, stderr=subprocess.DEVNULL)
    current, proposed = (
        {(entry["topic"], entry["partition"]): set(entry["replicas"]) for entry in json.loads(line)["partitions"]}
        for line in printed.splitlines()
        if line.startswith("{")
    )
    return sum(len(replicas - current[partition]) for partition, replicas in proposed.items())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of klog")
    parser.add_argument("--replicas", type=int, default=100_000, help="number of replicas (default: %(default)s)")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as name:
        environment = {"PATH": os.environ["PATH"], "XDG_DATA_HOME": name, "XDG_CONFIG_HOME": name}

        def klog(*words: str) -> str:
            return subprocess.check_output([options.binary, "-q", *words], text=True, env=environment)

        brokers = klog("cluster", "up", "-d", "--port", "auto", "--set", "broker.session.timeout.ms=30000").strip()
        try:
            topics = [f"t{number}" for number in range(-(-options.replicas // (REPLICAS * PARTITIONS_PER_TOPIC)))]
            for first in range(0, len(topics), 20):
                klog("topic", "create", *topics[first : first + 20], "-p", str(PARTITIONS_PER_TOPIC), "-r", str(REPLICAS))
            klog("cluster", "add")
            times = []
            for _ in range(5):
                started = time.monotonic()
                printed = klog("cluster", "balance", "--dry-run", "--json")
                times.append(time.monotonic() - started)
            plan = json.loads(printed)
            total = sum(broker["before"]["replicas"] for broker in plan["brokers"])
            print(f"{total} replicas, planned in {statistics.median(times):.2f} s, with all requests")
            print(f"copies: at least {total // 4}, klog {plan['copied_replicas']}, Kafka {kafka_copies(brokers, topics, Path(name))}")
        finally:
            klog("cluster", "down")


if __name__ == "__main__":
    main()

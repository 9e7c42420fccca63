#!/usr/bin/env python3
"""Times a Kafka Streams application with group.protocol=streams on klog and on Apache Kafka, in alternating turns.

Both brokers have their defaults. The figures are the time from start() to the first committed output, and the longest pause of the
output when one of two instances closes or is killed. Run tests/clients/setup first.
"""

import argparse
import os
import statistics
import subprocess
import tempfile
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from servers import Kafka, Klog, Server

HERE = Path(__file__).resolve().parent
SOURCES = [HERE / "StreamsPauses.java", HERE.parents[1] / "tests/clients/java/StreamsInstance.java"]


def turn(class_path: str, server: Server, ends: list[str]) -> list[tuple[str, int]]:
    command = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", class_path, "StreamsPauses", server.address, *ends]
    lines = subprocess.check_output(command, text=True).splitlines()
    return [(figure, int(ms)) for figure, ms in map(str.split, lines)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--turns", type=int, default=5, help="turns per broker (5)")
    parser.add_argument("--kills", type=int, default=1, help="how many turns also kill an instance, which takes a minute (1)")
    args = parser.parse_args()
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    env = Path(os.environ.get("KLOG_CLIENTS_ENV") or cache / "klog/clients")

    figures: dict[str, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        class_path = f"{work}/classes:{env}/java-4.4.0/jars/*"
        subprocess.run(["javac", "-d", work / "classes", "-cp", class_path, *SOURCES], check=True)
        (work / "kafka-4.4.0").mkdir()
        (work / "kafka-4.4.0/libs").symlink_to(env.resolve() / "kafka-4.4.0/libs")
        klog = Klog(args.binary, work / "klog")
        stack.callback(klog.stop)
        kafka = Kafka(work)
        stack.callback(kafka.stop)
        servers = {"klog": klog, "Kafka": kafka}

        # The first application also waits for the internal topics, and for Kafka's classes to load.
        for server in servers.values():
            turn(class_path, server, [])
        for number in range(args.turns):
            for name, server in servers.items():
                for figure, ms in turn(class_path, server, ["close", "kill"] if number < args.kills else ["close"]):
                    figures[figure][name].append(ms)

    for figure, times in figures.items():
        ours, theirs = statistics.median(times["klog"]), statistics.median(times["Kafka"])
        print(f"{figure:5}  klog {ours:6.0f} ms  Kafka {theirs:6.0f} ms  ratio {ours / theirs:.2f}  {dict(times)}")


if __name__ == "__main__":
    main()

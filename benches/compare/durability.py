#!/usr/bin/env python3
"""Measures klog and Apache Kafka with and without syncs, beside a ceiling that only checks the CRC, writes and syncs.

The servers take turns at each load, and every write has acks=all. Needs Linux and rustc, Java 25 and Maven for Kafka, and a C compiler
for --delay-ms.
"""

import argparse
import os
import resource
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import asdict, dataclass
from itertools import cycle, groupby
from pathlib import Path

from generator import Generator, Turn, connect
from protocol import Client
from report import Results, number, print_columns
from servers import KAFKA_SCRIPT, Ceiling, Kafka, Klog, Klogs, Server
from shapes import SHAPES, Shape, warm_up_mix
from target import Target

HERE = Path(__file__).resolve().parent
# Kafka deletes the files of a topic promptly.
KAFKA_CONFIGS = ["log.segment.delete.delay.ms=500", "log.initial.task.delay.ms=1000"]
WARM_UP_STEP_S = 3.5


@dataclass(frozen=True)
class Side:
    """A program in one mode. The modes of a program are topic configs, so they share its process."""

    program: str
    configs: tuple[str, ...] = ()
    # The sides that this one is compared with.
    peers: tuple[str, ...] = ()

    def runs(self, shape: Shape) -> bool:
        if self.program == "ceiling":
            return shape.nodes == 1 and not shape.groups
        # A fetch is the same in both modes.
        return not (shape.fetched_batches and self.configs)


SIDES = {
    "klog": Side("klog", peers=("baseline", "ceiling", "kafka-synced", "kafka")),
    "baseline": Side("baseline"),
    "ceiling": Side("ceiling", peers=("kafka",)),
    "kafka-synced": Side("kafka", ("flush.messages=1",)),
    "klog-cached": Side("klog", ("write.caching=true",), ("baseline-cached", "kafka")),
    "baseline-cached": Side("baseline", ("write.caching=true",)),
    "kafka": Side("kafka"),
}

FIGURES: dict[str, Callable[[Shape, Turn], float]] = {
    "requests/s": lambda _, turn: turn.requests / turn.seconds,
    "MB/s": lambda shape, turn: turn.requests * shape.value_bytes / turn.seconds / 1e6,
    "CPU µs/request": lambda _, turn: turn.cpu_seconds / turn.requests * 1e6,
    "disk bytes/byte": lambda shape, turn: turn.disk_bytes / (turn.requests * shape.value_bytes * shape.nodes),
    "client cores": lambda _, turn: turn.client_cpu_seconds / turn.seconds,
}


class Bench:
    def __init__(self, options: argparse.Namespace, work: Path) -> None:
        self.options, self.work = options, work
        self.results = Results(options.json, {name: getattr(options, name) for name in ("seconds", "turns", "warm_up", "delay_ms")})
        self.servers: dict[str, Server] = {}
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
        self.env = Path(os.environ.get("KLOG_CLIENTS_ENV") or cache / "klog/clients")
        self.programs = {SIDES[name].program for name in options.servers}

    def build(self) -> None:
        for name in ("generator", "ceiling"):
            subprocess.run(["rustc", "--edition", "2024", "-O", HERE / f"{name}.rs", "-o", self.work / name], check=True)
        if "kafka" in self.programs:
            subprocess.run([KAFKA_SCRIPT, "install"], env=os.environ | {"KAFKA_PEER_DIR": str(self.env / "kafka-4.4.0")}, check=True)
        if self.options.delay_ms:
            subprocess.run(["cc", "-shared", "-fPIC", "-O", HERE / "slow_sync.c", "-o", self.work / "slow_sync.so"], check=True)
            os.environ.update(LD_PRELOAD=str(self.work / "slow_sync.so"), SLOW_SYNC_US=str(round(self.options.delay_ms * 1000)))

    def run(self) -> None:
        for nodes, names in groupby(self.options.only, lambda name: SHAPES[name].nodes):
            with ExitStack() as stack:
                self.servers = {program: stack.enter_context(self.start(program, nodes)) for program in self.programs - {"ceiling"}}
                if "kafka" in self.servers:
                    with self.results.timed(f"warm-up:{nodes}"):
                        self.warm_up_kafka(nodes)
                for name in names:
                    with self.results.timed(name):
                        self.report(name, self.alternate(name))

    @contextmanager
    def start(self, program: str, nodes: int) -> Iterator[Server]:
        server: Server
        with tempfile.TemporaryDirectory(dir=self.work) as data:
            if program == "kafka":
                server = Kafka(self.env, nodes, *KAFKA_CONFIGS)
            elif program == "ceiling":
                server = Ceiling(self.work / "ceiling", Path(data))
            else:
                binary = (self.options.binary if program == "klog" else self.options.baseline).absolute()
                server = Klog(binary, Path(data)) if nodes == 1 else Klogs(binary, Path(data))
            try:
                yield server
            finally:
                server.stop()

    @contextmanager
    def load(self, side: Side, shape: Shape) -> Iterator[Generator]:
        """Connects the load to a new topic. The ceiling has only one topic, so each load gets a new process."""
        with ExitStack() as stack:
            server = self.servers.get(side.program) or stack.enter_context(self.start(side.program, 1))
            target = Target(server, self.options.binary.absolute(), self.work, 1)
            if side.program == "ceiling":
                client = stack.enter_context(closing(Client(server.address, "ceiling")))
            else:
                client = stack.enter_context(target.topic(shape.partitions, f"min.insync.replicas={min(2, shape.nodes)}", *side.configs))
            yield stack.enter_context(connect(self.work / "generator", shape, target, client))

    def warm_up_kafka(self, nodes: int) -> None:
        print(f"Warming Kafka for {self.options.warm_up:g} s", flush=True)
        modes = SIDES["kafka-synced"], SIDES["kafka"]
        steps = cycle([(side, shape) for side in modes for shape in warm_up_mix(nodes) if side.runs(shape)])
        remaining_s = self.options.warm_up
        while remaining_s > 0:
            with self.load(*next(steps)) as generator:
                remaining_s -= generator.run(WARM_UP_STEP_S)[1]

    def alternate(self, name: str) -> dict[str, list[Turn]]:
        shape, seconds, count = SHAPES[name], self.options.seconds, self.options.turns
        sides = [side for side in self.options.servers if SIDES[side].runs(shape)]
        turns: dict[str, list[Turn]] = {side: [] for side in sides}
        with ExitStack() as stack:
            generators = {side: stack.enter_context(self.load(SIDES[side], shape)) for side in sides}
            for generator in generators.values():
                generator.run(seconds / 3)
            if shape.rate:
                # Each turn ends with the writeback of partly filled pages, which would distort a short one.
                seconds, count = seconds * count, 1
            for remaining in reversed(range(count)):
                for side in sides:
                    is_profiled = self.options.perf and not remaining and SIDES[side].program != "kafka"
                    profile = self.options.perf / f"{name}.{side}.data" if is_profiled else None
                    turns[side].append(generators[side].measure(seconds, profile))
                sides.reverse()
        return turns

    def report(self, name: str, turns: dict[str, list[Turn]]) -> None:
        shape = SHAPES[name]
        self.results.samples[name] = {side: [asdict(turn) for turn in own] for side, own in turns.items()}
        units = [unit for unit in FIGURES if not shape.fetched_batches or unit != "disk bytes/byte"]
        medians = {side: {unit: statistics.median(FIGURES[unit](shape, turn) for turn in turns[side]) for unit in units} for side in turns}
        rows = [[side, *map(number, figures.values())] for side, figures in medians.items()]
        for side, ours in medians.items():
            for peer in (peer for peer in SIDES[side].peers if peer in medians):
                ratios = {unit: advantage(unit, ours[unit], medians[peer][unit]) for unit in units if unit != "client cores"}
                rows.append([f"{side} beside {peer}", *map(number, ratios.values()), ""])
                self.results.ratios.setdefault(f"{side} beside {peer}", {})[name] = ratios
        if rows:
            print(f"\n{name}: {shape.title}")
            print_columns(["", *units], rows)
        for side, own in turns.items():
            if sum(turn.jit_seconds for turn in own) > 0.2 * sum(turn.cpu_seconds for turn in own):
                print(f"warning: {side}: the JVM was still compiling, which favours klog; raise --warm-up", flush=True)


def advantage(unit: str, ours: float, theirs: float) -> float | None:
    """Returns a ratio that is above 1 if `ours` is better."""
    if not ours or not theirs:
        return None
    return ours / theirs if unit.endswith("/s") else theirs / ours


def subset_of(known: list[str]) -> Callable[[str], list[str]]:
    def names(value: str) -> list[str]:
        if unknown := set(value.split(",")) - set(known):
            raise argparse.ArgumentTypeError(f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join(known)}")
        return [name for name in known if name in value.split(",")]

    return names


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the klog to measure")
    parser.add_argument("--baseline", type=Path, help="another klog to compare it with")
    parser.add_argument("--only", type=subset_of([*SHAPES]), default=[*SHAPES], metavar="LOAD,…", help=f"any of {', '.join(SHAPES)}")
    parser.add_argument("--servers", type=subset_of([*SIDES]), metavar="SERVER,…", help=f"any of {', '.join(SIDES)}")
    parser.add_argument("--turns", type=int, default=3, help="measured turns, whose median is shown (default: 3)")
    parser.add_argument("--seconds", type=float, default=1.2, help="the length of a turn (default: 1.2)")
    parser.add_argument("--warm-up", type=float, default=65, help="seconds of mixed loads for each start of Kafka (default: 65)")
    parser.add_argument("--delay-ms", type=float, default=0, help="added to each fsync and fdatasync, to model a slower disk")
    parser.add_argument("--perf", type=Path, metavar="DIR", help="profile the last turn, except Kafka's, into DIR/LOAD.SERVER.data")
    parser.add_argument("--json", type=Path, default=HERE.parents[1] / "target/durability.json", help="default: target/durability.json")
    options = parser.parse_args()
    available = [name for name, side in SIDES.items() if options.baseline or side.program != "baseline"]
    options.servers = options.servers or available
    if not set(options.servers) <= set(available):
        parser.error("the baseline servers need --baseline")
    for directory in filter(None, [options.perf, options.json.parent]):
        directory.mkdir(parents=True, exist_ok=True)
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    with tempfile.TemporaryDirectory(prefix="klog-durability-") as work:
        bench = Bench(options, Path(work))
        bench.build()
        bench.run()


if __name__ == "__main__":
    main()

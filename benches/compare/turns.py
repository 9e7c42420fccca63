"""Runs rows in alternating turns: beside their peer, beside another klog binary, alone, or at two sizes."""

import statistics
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass
from itertools import groupby
from pathlib import Path

from meter import Sample
from report import Results
from rows import CPU, MEMORY, ROWS, SECONDS, Row
from servers import Kafka, Klog, Klogs, Server, TlsListener
from target import Target, Turn
from wire_load import cpu_seconds

# Both brokers start compaction and delete files promptly.
CONFIGS = ["log.cleaner.backoff.ms=250", "log.initial.task.delay.ms=1000"]
KAFKA_CONFIGS = [*CONFIGS, "log.segment.delete.delay.ms=500"]
# Ten times the work, with a margin for noise.
GROWTH_MAX = 12


@dataclass
class Runner:
    results: Results
    binary: Path
    work: Path
    env: Path
    scale: float
    turns: int
    warm_up_s: float
    baseline: Path | None
    with_peer: bool
    profiles: Path | None

    def compare(self, names: list[str]) -> None:
        for (is_client, nodes), group in groupby(names, lambda name: (bool(ROWS[name].peer_load), ROWS[name].nodes)):
            with ExitStack() as stack:
                server, other = stack.enter_context(self.start(self.binary, nodes)), None
                if self.baseline or self.with_peer:
                    other = server if is_client else stack.enter_context(self.start(self.baseline, nodes))
                for name in group:
                    with self.results.timed(name):
                        self.report(name, *self.alternate(name, server, other))

    def check_scaling(self, name: str) -> None:
        row = ROWS[name]
        with self.results.timed(f"scaling:{name}"):
            small, large = (self.on_new_server(row, factor) for factor in (1, 10))
            self.results.samples[f"scaling:{name}"] = {"N": [asdict(small)], "10 N": [asdict(large)]}
            for figure in (SECONDS, CPU, MEMORY):
                before, after = figure.of(small), figure.of(large)
                goal = f"≤ {GROWTH_MAX}×", after <= GROWTH_MAX * before
                self.results.beside("N", "10 N").add(row.title, figure.unit, before, after, goals=[goal])

    def on_new_server(self, row: Row, factor: float) -> Sample:
        """A new process keeps earlier loads out of the peak memory."""
        with self.start(self.binary, row.nodes) as server:
            with (row.scaling_load or row.load)(Target(server, self.binary, self.work, self.scale * row.scaling_base)) as turn:
                return turn(factor)

    @contextmanager
    def start(self, binary: Path | None, nodes: int) -> Iterator[Server]:
        """Starts a klog binary, or Apache Kafka for None."""
        server: Server
        with tempfile.TemporaryDirectory(dir=self.work) as data:
            if nodes == 1:
                tls = TlsListener(self.work / "broker.pem")
                server = Klog(binary, Path(data), *CONFIGS, tls=tls) if binary else Kafka(self.env, 1, *KAFKA_CONFIGS, tls=tls)
            else:
                server = Klogs(binary, Path(data)) if binary else Kafka(self.env, nodes, *KAFKA_CONFIGS, "min.insync.replicas=2")
            try:
                yield server
            finally:
                server.stop()

    def alternate(self, name: str, server: Server, other: Server | None) -> tuple[list[Sample], list[Sample]]:
        row = ROWS[name]
        ours: list[Sample] = []
        theirs: list[Sample] = []
        with ExitStack() as stack:
            target = Target(server, self.binary, self.work, self.scale)
            sides = [(server, stack.enter_context(row.load(target)), ours)]
            if other:
                load = row.load if self.baseline else row.peer_load or row.load
                sides.append((other, stack.enter_context(load(Target(other, self.baseline or self.binary, self.work, self.scale))), theirs))
            if not row.peer_load:
                for broker, turn, _ in sides:
                    warm_up(broker, turn, row.warm_up_factor, self.warm_up_s)
            target.profile = self.profiles / f"{name}.data" if self.profiles else None
            for _ in range(self.turns):
                sides.reverse()
                for _, turn, samples in sides:
                    samples.append(turn(1))
                ours[-1].reference = row.reference(target) if row.reference else 0
        return ours, theirs

    def report(self, name: str, ours: list[Sample], theirs: list[Sample]) -> None:
        row = ROWS[name]
        peer = "baseline" if self.baseline else row.peer
        self.results.samples[name] = {"klog": [asdict(one) for one in ours], peer: [asdict(one) for one in theirs]}
        if 2 * sum(one.is_warm for one in theirs) < len(theirs):
            print(f"warning: {name}: the JVM was still compiling, which favours klog; raise --warm-up", flush=True)
        for figure in row.figures:
            value = statistics.median(map(figure.of, ours))
            peer_value = statistics.median(map(figure.of, theirs)) if theirs else None
            goals = figure.goals(peer, value / peer_value) if peer_value and not self.baseline else []
            reference = statistics.median(one.reference for one in ours) if row.reference and figure is row.figures[0] else None
            self.results.beside(peer).add(row.title, figure.unit, peer_value, value, reference, goals)


def warm_up(server: Server, turn: Turn, factor: float, seconds_max: float) -> None:
    """Repeats the turn until the JIT compiler is nearly idle, or each node has used `seconds_max` of CPU time."""
    limit = cpu_seconds(server.pids) + seconds_max * len(server.pids)
    while not turn(factor).is_warm and cpu_seconds(server.pids) < limit:
        pass

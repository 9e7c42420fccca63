"""Measures the wall time, CPU time and peak private memory of processes."""

import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from wire_load import cpu_seconds


@dataclass
class Sample:
    """One turn. `work` is in the unit of its row: bytes, events or commits."""

    work: float
    seconds: float = 0
    cpu_seconds: float = 0
    jit_seconds: float = 0
    peak_mib: float = 0
    stored_bytes: int = 0
    reference: float = 0

    @property
    def is_warm(self) -> bool:
        return self.jit_seconds <= 0.2 * self.cpu_seconds


def wait_until(condition: Callable[[], bool], what: str, timeout_s: float = 120) -> None:
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out after {timeout_s:.0f} s waiting for {what}")
        time.sleep(0.1)


def settle(pids: list[int]) -> None:
    """Waits up to five seconds for the processes to use less than a tenth of a core each."""
    for _ in range(50):
        before = cpu_seconds(pids)
        time.sleep(0.1)
        if cpu_seconds(pids) - before < 0.01 * len(pids):
            return


def load_page_cache(files: Iterable[Path]) -> None:
    subprocess.run(["cat", *files], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True)


def jit_seconds(pids: list[int]) -> dict[Path, float]:
    """Returns the CPU time of each JIT compiler thread."""
    found = {}
    for thread in (thread for pid in pids for thread in Path(f"/proc/{pid}/task").iterdir()):
        with suppress(FileNotFoundError, ProcessLookupError):
            name, fields = (thread / "stat").read_text().rsplit(")", 1)
            if "CompilerThre" in name:
                found[thread] = sum(map(int, fields.split()[11:13])) / os.sysconf("SC_CLK_TCK")
    return found


@contextmanager
def measure(pids: list[int], work: float) -> Iterator[Sample]:
    """Fills the sample when the block ends. CPU time excludes JIT compilation, which a long-running JVM no longer pays for."""
    sample, done = Sample(work), threading.Event()

    def watch_memory() -> None:
        while not done.is_set():
            status = "".join(Path(f"/proc/{pid}/status").read_text() for pid in pids)
            sample.peak_mib = max(sample.peak_mib, sum(map(int, re.findall(r"RssAnon:\s+(\d+)", status))) / 1024)
            done.wait(0.02)

    watcher = threading.Thread(target=watch_memory)
    cpu, began, jit = cpu_seconds(pids), time.monotonic(), jit_seconds(pids)
    watcher.start()
    try:
        yield sample
        sample.seconds = time.monotonic() - began
        sample.jit_seconds = sum(spent - jit.get(thread, 0) for thread, spent in jit_seconds(pids).items())
        sample.cpu_seconds = cpu_seconds(pids) - cpu - sample.jit_seconds
    finally:
        done.set()
        watcher.join()


@contextmanager
def profile(pids: list[int], output: Path | None) -> Iterator[None]:
    """Runs `perf record` on the processes during the block, if `output` is given."""
    if not output:
        yield
        return
    output.unlink(missing_ok=True)
    command = ["perf", "record", "-q", "-g", "--no-buildid-cache", "-o", str(output), "-p", ",".join(map(str, pids))]
    with subprocess.Popen(command) as perf:
        try:
            wait_until(lambda: perf.poll() is not None or output.exists() and output.stat().st_size > 0, "perf to start")
            if perf.returncode:
                raise SystemExit("perf record failed; check kernel.perf_event_paranoid")
            yield
        finally:
            perf.send_signal(signal.SIGINT)

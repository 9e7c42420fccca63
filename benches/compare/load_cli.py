"""Loads that measure a command-line producer reading a file of events."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import events
import meter
from target import Target, Turn, expect

EVENTS = 1_000_000


def events_file(target: Target, *, envelopes: bool = False) -> Path:
    count = target.size(EVENTS, 1)
    file = target.inputs / f"events-{count}" / ("events.jsonl" if envelopes else "events.tsv")
    if not file.exists():
        events.write(file.parent, count)
    return file


@contextmanager
def produce(target: Target, *, kcat: bool = False, partitions: int = 12, codec: str = "none", envelopes: bool = False) -> Iterator[Turn]:
    program = ["kcat", "-P", "-X", "partitioner=murmur2_random"] if kcat else [str(target.binary), "produce", "-q"]
    command = [*program, "-b", target.server.address, "-X", "acks=all", "-z", codec, *(["-J"] if envelopes else ["-K", r"\t"])]

    def turn(factor: float) -> meter.Sample:
        # A factor above 1 repeats the file, because generating events takes longer than producing them.
        count, repeats = target.size(EVENTS, 1), round(factor)
        file = events_file(target, envelopes=envelopes)
        with target.topic(partitions) as client:
            # One record in each partition makes the broker create its files before the clock starts.
            target.klog("produce", client.topic, "-f", r"%p %v\n", stdin="".join(f"{index} first\n" for index in range(partitions)))
            meter.load_page_cache([file])
            with target.prepared(count * repeats * (260 if codec == "none" else 60) + 200e6):
                sample = run([*command, "-t", client.topic, "-l", *[str(file)] * repeats], count * repeats, target)
            expect(f"records from {program[0]}", client.stable_offsets(partitions) - partitions, count * repeats)
            sample.stored_bytes = target.stored_bytes(client.topic)
        return sample

    yield turn


def run(command: list[str], count: int, target: Target) -> meter.Sample:
    # The shell holds the command back until the meter and perf are attached to its process.
    with subprocess.Popen(["sh", "-c", 'read -r _ && exec "$@"', "sh", *command], stdin=subprocess.PIPE, bufsize=0) as process:
        assert process.stdin
        try:
            with meter.profile([process.pid], target.profile), meter.measure([process.pid], count) as sample:
                process.stdin.write(b"\n")
                os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # the CPU clock is readable until the process is reaped
        finally:
            process.kill()
    expect(f"exit code of {command[0]}", process.returncode, 0)
    return sample

#!/usr/bin/env python3
"""Measures the CPU time of searching a topic of JSON events, against a temporary broker on loopback.

Every search must find the same one event. The comparison with jq is skipped if that is missing.
"""

import argparse
import json
import resource
import shlex
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parent / "compare"))
import events
from input import TIMEOUT_S, broker

TOPIC = "events"
ROUNDS = 5


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(command: str, event_id: str) -> float:
    """Returns the CPU time of a shell command, which must print one line with the id."""
    before = children_cpu_seconds()
    output = subprocess.run(command, shell=True, check=True, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_S).stdout
    if output.count("\n") != 1 or event_id not in output:
        raise SystemExit(f"{command} printed {output[:200]!r}")
    return children_cpu_seconds() - before


def searches(binaries: dict[str, str], address: str, event_id: str) -> dict[str, str]:
    """Returns shell commands by label."""
    commands = {}
    for suffix, binary in binaries.items():
        consume = shlex.join([binary, "consume", TOPIC, "-e", "-q", "-b", address])
        commands[f"--grep{suffix}"] = f"{consume} --grep v:{event_id}"
        commands[f"--jq{suffix}"] = f"""{consume} --jq 'select(.value.event_id == "{event_id}")'"""
        commands[f"--jq startswith{suffix}"] = f"""{consume} --jq 'select(.value.event_id | startswith("{event_id}"))'"""
        if not suffix and shutil.which("jq"):
            commands["consume | jq"] = f"""{consume} | jq -c 'select(.event_id == "{event_id}")'"""
    return commands


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of klog")
    parser.add_argument("--baseline", help="an earlier build, to compare with")
    parser.add_argument("--count", type=int, default=1_000_000, help="number of events (default: %(default)s)")
    args = parser.parse_args()
    binaries = {"": args.binary} | ({", baseline": args.baseline} if args.baseline else {})
    values = [value for _, value in events.generate(args.count)]
    event_id = json.loads(values[args.count // 2])["event_id"]

    with broker(args.binary) as address:
        produce = [args.binary, "produce", TOPIC, "-q", "-b", address]
        subprocess.run(produce, input="\n".join(values), text=True, check=True, timeout=TIMEOUT_S)
        commands = searches(binaries, address, event_id)
        rounds = [{label: measure(command, event_id) for label, command in commands.items()} for _ in range(ROUNDS)]

    medians = {label: statistics.median(seconds[label] for seconds in rounds) for label in commands}
    for label, seconds in medians.items():
        print(f"{label:<26}{seconds:6.2f} CPU s{seconds / medians['--grep']:7.1f} times that of --grep")


if __name__ == "__main__":
    main()

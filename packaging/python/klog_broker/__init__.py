"""Temporary Kafka-compatible clusters for tests: `with Klog(nodes=3) as klog:` gives `klog.brokers` for bootstrap.servers."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import warnings
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from importlib import metadata
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Any

__all__ = ["Klog", "KlogError", "KlogWarning"]

_WARNING_LINE = re.compile(r"(\S+: )?\S+ +(WARN|ERROR) ")
_WARNINGS_MAX = 50


class KlogError(RuntimeError):
    """klog failed. The message includes klog's own."""


class KlogWarning(UserWarning):
    """klog succeeded, but reported a problem such as an ignored config."""


class Klog:
    """A running cluster on free ports. It is removed by `stop`, at the end of a `with` block, or when this process ends in any way.

    `nodes` defaults to 1. `configs` are broker configs. `topics` are `NAME[:PARTITIONS[:REPLICAS]]`, or a mapping of names to partition
    counts. `sasl` is a mechanism, `file` is a cluster.yaml, and `args` are other flags of `klog cluster run`. `port` and
    `first_node_id` belong to the first node, and the others count up.
    """

    def __init__(
        self,
        nodes: int | None = None,
        *,
        configs: Mapping[str, object] | None = None,
        topics: Iterable[str] | Mapping[str, int] = (),
        registry: bool = False,
        tls: bool = False,
        sasl: str | None = None,
        file: str | os.PathLike[str] | None = None,
        port: int | None = None,
        first_node_id: int | None = None,
        args: Iterable[str] = (),
    ) -> None:
        if isinstance(topics, Mapping):
            topics = [f"{name}:{partitions}" for name, partitions in topics.items()]
        flags = _flags(nodes=nodes, tls=tls, sasl=sasl, file=file, **{"with": "registry" if registry else None})
        flags += _flags(port=port, first_node_id=first_node_id)
        flags += [f"--topic={topic}" for topic in ([topics] if isinstance(topics, str) else topics)]
        flags += [f"--set={key}={str(value).lower() if isinstance(value, bool) else value}" for key, value in (configs or {}).items()]
        self._binary = os.environ.get("KLOG") or _packaged_binary()
        self._process = subprocess.Popen([self._binary, "cluster", "run", "--hold", *flags, *args], stdin=PIPE, stdout=PIPE, stderr=PIPE)
        assert self._process.stdout
        line = self._process.stdout.readline()
        if not line:
            raise _error("cannot start the cluster", self._process.communicate()[1], self._process.returncode)
        details = json.loads(line)
        self.brokers: str = details["brokers"]
        """The value for bootstrap.servers."""
        self.client_properties: dict[str, str] = details["librdkafka_properties"]
        """The config for confluent-kafka, including TLS and SASL."""
        self.env: dict[str, str] = details["env"]
        """The variables that `klog cluster run` exports, for an application that the test starts."""
        self.directory: str = details["directory"]
        self.security_protocol: str = details["security_protocol"]
        self.ca_file: str | None = details["ca_file"]
        self.sasl_mechanism: str | None = details["sasl_mechanism"]
        self.username: str | None = details["username"]
        self.password: str | None = details["password"]
        self.registry_url: str | None = details["registry_url"]
        self.token_url: str | None = details["token_url"]
        self._cli_env: dict[str, str] = details["cli_env"]
        try:
            for warning in details.get("warnings", []):
                warnings.warn(f"klog: {warning}", KlogWarning, stacklevel=2)
        except KlogWarning:
            # A filter has turned the warning into an error, so the caller gets no cluster to stop.
            self.stop()
            raise

    def __enter__(self) -> Klog:
        return self

    def __exit__(self, error_type: object = None, *_: object) -> None:
        if error_type is not None and (lines := self.broker_warnings()):
            print(f"warnings of the klog brokers:\n{lines}", file=sys.stderr)
        self.stop()

    def stop(self) -> None:
        """Removes the cluster. Raises `KlogError` if a node or service crashed on its own. A second call does nothing."""
        if self._process.returncode is None:
            # Closing stdin would not be enough if this process has forked.
            _, stderr = self._process.communicate(b"\n")
            if code := self._process.wait():
                raise _error("the cluster failed", stderr, code)

    def run(self, *args: str | int | os.PathLike[str], input: str | bytes = b"") -> str:
        """Runs a klog subcommand against this cluster and returns its stdout. Raises `KlogError` if it fails."""
        words = [str(arg) for arg in args]
        stdin = input.encode(errors="surrogateescape") if isinstance(input, str) else input
        # With --quiet, stderr has only warnings and errors.
        result = subprocess.run([self._binary, "--quiet", *words], input=stdin, capture_output=True, env={**os.environ, **self._cli_env})
        if result.returncode != 0:
            # With --json, the error is on stdout.
            message = result.stderr + (result.stdout if "--json" in words else b"")
            raise _error(f"klog {' '.join(words[:2])} failed", message, result.returncode)
        if result.stderr:
            warnings.warn(result.stderr.decode(errors="replace").strip(), KlogWarning, stacklevel=2)
        return result.stdout.decode(errors="surrogateescape")

    def broker_warnings(self) -> str:
        """Returns the latest warnings and errors in the logs of the nodes and services. A removed cluster has none."""
        try:
            lines = [line for line in self.run("cluster", "logs").splitlines() if _WARNING_LINE.match(line)]
        except KlogError:
            return ""
        # The timestamp follows the name of the node.
        lines.sort(key=lambda line: re.sub(r"^\S+: ", "", line))
        return "\n".join(lines[-_WARNINGS_MAX:])

    def add_fault(self, **flags: str | int) -> int:
        """Runs `klog cluster fault add` and returns the id: `add_fault(api="Produce", drop_response=True, times=1)`."""
        return int(json.loads(self.run("cluster", "fault", "add", "--json", *_flags(**flags)))["id"])

    def faults(self) -> list[dict[str, Any]]:
        """Returns the faults with their hit counts."""
        return list(json.loads(self.run("cluster", "fault", "list", "--json"))["faults"])

    def remove_fault(self, fault_id: int) -> None:
        self.run("cluster", "fault", "remove", fault_id)

    def clear_faults(self) -> None:
        self.run("cluster", "fault", "clear")

    @contextmanager
    def trace(self, **filters: str | int) -> Iterator[list[dict[str, Any]]]:
        """Traces the requests of a `with` block. The list is filled when the block ends: `with klog.trace(api="Produce") as requests:`."""
        requests: list[dict[str, Any]] = []
        command = [self._binary, "cluster", "trace", "--json", *_flags(**filters)]
        with tempfile.TemporaryFile() as output:
            process = subprocess.Popen(command, stdin=DEVNULL, stdout=output, stderr=PIPE, bufsize=0, env={**os.environ, **self._cli_env})
            try:
                assert process.stderr
                first_line = process.stderr.readline()
                is_attached = first_line.startswith(b"klog: tracing")
                if is_attached:
                    yield requests
                else:
                    process.wait()
            finally:
                process.terminate()
                _, stderr = process.communicate()
            output.seek(0)
            if not is_attached or process.returncode != 0:
                raise _error("klog cluster trace failed", stderr if is_attached else first_line + output.read(), process.returncode)
            if b"klog: lost " in stderr:
                raise KlogError(f"the trace is incomplete: use a narrower filter\n{stderr.decode()}")
            requests.extend(json.loads(line) for line in output)

    def wait_for_group(
        self, group: str, *, topic: str | None = None, members: int | None = None, ready: bool = False, timeout: float = 30
    ) -> None:
        """Waits until the group has committed all existing records, or is stable with `members` members. `timeout` is in seconds.

        With `ready`, it waits instead until each member has a position, so that the group cannot miss a later record.
        """
        self.run("group", "wait", *_flags(topic=topic, members=members, ready=ready, timeout=f"{timeout * 1000:.0f}ms"), "--", group)

    def wait_for_topic(self, topic: str, records: int, *, timeout: float = 30) -> None:
        """Waits until the topic has at least `records` committed records. `timeout` is in seconds."""
        self.run("topic", "wait", *_flags(records=records, timeout=f"{timeout * 1000:.0f}ms"), "--", topic)

    def save_snapshot(self, name: str) -> None:
        """Saves the cluster's state, replacing any snapshot of that name."""
        self.run("cluster", "snapshot", "save", "-y", "--", name)

    def restore_snapshot(self, name: str) -> None:
        self.run("cluster", "snapshot", "restore", "-y", "--", name)

    def reset(self, *, keep_topics: bool = False, timeout: float | None = None) -> None:
        """Empties the cluster, then creates its initial topics and seed records again. The addresses stay the same.

        With `keep_topics`, it deletes only the records, so that clients can stay open. `timeout` limits the wait for consumers, in seconds.
        """
        limit = None if timeout is None else f"{timeout * 1000:.0f}ms"
        self.run("cluster", "reset", "-y", *_flags(keep_topics=keep_topics, timeout=limit))

    def compact(self, topic: str) -> None:
        """Compacts the topic now."""
        self.run("topic", "compact", "--", topic)

    def expire(self, topic: str) -> None:
        """Applies the topic's retention now."""
        self.run("topic", "expire", "--", topic)


def _flags(**values: object) -> list[str]:
    flags = {"--" + name.replace("_", "-"): value for name, value in values.items() if value is not None and value is not False}
    return [flag if value is True else f"{flag}={value}" for flag, value in flags.items()]


def _error(what: str, message: bytes, code: int) -> KlogError:
    return KlogError(f"{what} (exit code {code}):\n{message.decode(errors='replace').strip()}")


@cache
def _packaged_binary() -> str:
    """Finds the wheel's own binary, because its virtual environment may not be on the PATH."""
    recorded = [Path(file.locate()) for file in metadata.files("klog-broker") or [] if file.name == "klog"]
    # `pip install --target` moves the binary after recording its path.
    for path in [Path(__file__).parent.parent / "bin/klog", *recorded]:
        if path.is_file():
            return str(path.resolve())
    raise KlogError("the klog binary is missing: reinstall the klog-broker wheel, or set KLOG to the binary's path")

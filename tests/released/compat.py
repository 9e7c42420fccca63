#!/usr/bin/env python3
"""Check a klog binary against earlier releases.

    compat.py check KLOG           every release beside this file: its data opens, its CLI still exists
    compat.py record KLOG COMMIT   add a release

A release is the data of three nodes (one of them killed with SIGKILL), the JSON that the release printed
for that data, its --help-json, and a home directory with a stopped local cluster and a profile file.
Later output may add object keys; it may not drop or change any.
"""
import json
import os
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
FILL = r"""
klog topic create orders -p 2 -r 3 -c retention.ms=-1
klog topic create table -p 1 -r 3 -c cleanup.policy=compact
klog topic create txn gone -p 1 -r 3 -c retention.ms=-1
klog topic delete gone -y
for z in none gzip snappy lz4 zstd; do seq 20 | sed "s/.*/k&:$z-&/" | klog produce orders -K: -z $z -H a=b -H n; done
klog topic trim orders -o 3 -y
printf 'a:1\nb:2\n' | klog produce table -K:
seq 1 3 | klog produce txn --txn t
(echo '{"value":"aborted"}'; sleep 1; echo broken) | klog produce txn -J --txn t || true
seq 4 6 | klog produce txn --txn t
klog consume orders -g classic -o start -c 7
klog consume txn -g modern --protocol consumer -o start -c 2
echo example | klog user create alice --password-stdin
klog acl add read --user alice --topic orders
klog quota set producer_byte_rate=1048576 --client-id batch
"""
READS = [
    "consume orders -p 0 -e -J", "consume orders -p 1 -e -J", "consume table -e -J", "consume txn -e -J",
    "consume txn -e -J --isolation uncommitted", "group describe classic --json", "group describe modern --json",
    "user list --json", "acl list --json", "quota list --json",
]
HOME_FILL = r"""
klog cluster up -d -n 3 --name released --port auto --set offsets.topic.num.partitions=2 --set offsets.retention.minutes=52560000
klog topic create orders -p 1 -r 3 -c retention.ms=-1
printf 'a:1\nb:2\nc:3\n' | klog produce orders -K:
klog consume orders -g billing -o start -c 2
klog profile set staging -b 127.0.0.1:1,127.0.0.1:2 -X client.id=released -X linger.ms=7
klog profile set secure -b 127.0.0.1:3 -X security.protocol=SASL_SSL -X sasl.mechanism=PLAIN -X sasl.username=alice
"""
HOME_READS = ["consume orders -e -J", "group describe billing --json", "profile list --json"]
VOLATILE = {"coordinator"}
SETTINGS = [
    "authorizer.class.name=StandardAuthorizer", "super.users=User:ANONYMOUS", "offsets.retention.minutes=52560000",
    "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
]


@contextmanager
def cluster(klog: Path, root: Path) -> Iterator[dict[str, str]]:
    """Run three nodes on `root`; yield the environment that reaches them."""
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(6)]
    addresses = [f"127.0.0.1:{s.getsockname()[1]}" for s in sockets]
    peers = ",".join(f"{i + 1}@{a}" for i, a in enumerate(addresses[3:]))
    env = os.environ | {"KLOG_CLUSTER_SECRET": "compatibility-fixture", "KLOG_BROKERS": ",".join(addresses[:3]),
                        "PATH": f"{klog.parent}:{os.environ['PATH']}", "XDG_CONFIG_HOME": str(root), "XDG_DATA_HOME": str(root)}
    nodes = []
    for i in range(3):
        client, internal = sockets[i].fileno(), sockets[i + 3].fileno()
        command = [str(klog), "serve", f"--node-id={i + 1}", f"--listen=fd:{client}", f"--internal-listen=fd:{internal}",
                   f"--peers={peers}", f"--data=node-{i + 1}", *(f"--set={s}" for s in SETTINGS)]
        nodes.append(subprocess.Popen(command, cwd=root, env=env, pass_fds=(client, internal), stdout=subprocess.PIPE))
    for s in sockets:
        s.close()
    try:
        for node in nodes:
            assert node.stdout and b"ready" in node.stdout.readline(), "a node did not start"
        yield env
    finally:
        nodes[2].kill()
        for node in nodes:
            node.terminate()
            node.wait()


@contextmanager
def home(klog: Path) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield an empty directory for local clusters and profiles, and the environment that uses it."""
    with tempfile.TemporaryDirectory() as root:
        env = {"PATH": f"{klog.parent}:{os.environ['PATH']}", "XDG_CONFIG_HOME": root, "XDG_DATA_HOME": root, "KLOG_CLUSTER": "released"}
        try:
            yield root, env
        finally:
            subprocess.run([klog, "cluster", "down", "-q"], env=env, timeout=60, check=False)


def read(klog: Path, args: str, env: dict[str, str] | None = None) -> list[Any]:
    out = subprocess.run([klog, *args.split()], env=env, stdout=subprocess.PIPE, timeout=40, check=True).stdout
    return [json.loads(line) for line in out.splitlines()]


def surface(command: dict[str, Any], prefix: str = "") -> Iterator[str]:
    """Every subcommand, flag, short flag and choice."""
    path = prefix + command["name"]
    yield path
    for flag in command["flags"]:
        yield f"{path} --{flag['name']}"
        if flag["short"]:
            yield f"{path} --{flag['name']} -{flag['short']}"
        yield from (f"{path} --{flag['name']}={choice}" for choice in flag["choices"])
    for sub in command["verbs"]:
        yield from surface(sub, path + " ")


def contains(new: Any, old: Any) -> bool:
    if isinstance(old, dict):
        return isinstance(new, dict) and all(k in new and (k in VOLATILE or contains(new[k], v)) for k, v in old.items())
    if isinstance(old, list):
        return isinstance(new, list) and len(new) == len(old) and all(map(contains, new, old))
    return bool(new == old)


def record(klog: Path, release: Path) -> None:
    release.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as root:
        with cluster(klog, Path(root)) as env:
            deadline = time.monotonic() + 60
            while len(read(klog, "cluster info --json", env)[0]["brokers"]) < 3:
                assert time.monotonic() < deadline, "a node did not register"
            subprocess.run(["bash", "-ec", FILL], env=env, stdout=subprocess.DEVNULL, check=True)
            (release / "output.json").write_text(json.dumps({args: read(klog, args, env) for args in READS}))
        with tarfile.open(release / "data.tar.xz", "w:xz") as tar:
            for node in sorted(Path(root).glob("node-*")):
                tar.add(node, node.name)
    (release / "cli.txt").write_text("\n".join(surface(read(klog, "--help-json")[0])) + "\n")


def record_home(klog: Path, release: Path) -> None:
    with home(klog) as (root, env):
        subprocess.run(["bash", "-ec", HOME_FILL], env=env, stdout=subprocess.DEVNULL, check=True)
        (release / "home.json").write_text(json.dumps({args: read(klog, args, env) for args in HOME_READS}))
        subprocess.run([klog, "cluster", "down"], env=env, check=True)
        with tarfile.open(release / "home.tar.xz", "w:xz") as tar:
            tar.add(Path(root) / "klog", "klog")


def changes(klog: Path, recorded: Path, env: dict[str, str]) -> list[str]:
    """Check that the cluster accepts a write, and list the commands whose output differs from the recorded one."""
    subprocess.run([klog, "produce", "-q", "after-upgrade"], env=env, input=b"x\n", timeout=40, check=True)
    outputs = json.loads(recorded.read_text())
    return [f"changed in {recorded.name}: {args}" for args, old in outputs.items() if not contains(read(klog, args, env), old)]


def check(klog: Path, release: Path) -> list[str]:
    now = set(surface(read(klog, "--help-json")[0]))
    faults = [f"gone: {line}" for line in (release / "cli.txt").read_text().splitlines() if line not in now]
    with tempfile.TemporaryDirectory() as root:
        subprocess.run(["tar", "--no-same-owner", "-xf", release / "data.tar.xz", "-C", root], check=True)
        with cluster(klog, Path(root)) as env:
            faults += changes(klog, release / "output.json", env)
    with home(klog) as (root, env):
        subprocess.run(["tar", "--no-same-owner", "-xf", release / "home.tar.xz", "-C", root], check=True)
        subprocess.run([klog, "cluster", "up", "-d"], env=env, stdout=subprocess.DEVNULL, timeout=60, check=True)
        faults += changes(klog, release / "home.json", env)
    return faults


if __name__ == "__main__":
    binary = Path(sys.argv[2]).resolve()
    if sys.argv[1] == "record":
        record(binary, HERE / sys.argv[3])
        record_home(binary, HERE / sys.argv[3])
    else:
        releases = sorted(p.parent for p in HERE.glob("*/cli.txt"))
        found = [f"{r.name} {fault}" for r in releases for fault in check(binary, r)]
        print(*found, f"{len(releases)} releases, {len(found)} breaks", sep="\n")
        sys.exit(bool(found) or not releases)

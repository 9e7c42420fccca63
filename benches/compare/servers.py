"""Starts and stops klog, Apache Kafka and the ceiling on loopback."""

import json
import os
import re
import socket
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from pathlib import Path

KAFKA_SCRIPT = Path(__file__).resolve().parent / "kafka"
# klog negotiates this suite by default. The client checks it on every connection.
CIPHER = "TLS_AES_256_GCM_SHA384"


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@dataclass
class TlsListener:
    """A second listener with a self-signed certificate. `pem` holds the key and the certificate."""

    pem: Path
    address: str = field(default_factory=lambda: f"127.0.0.1:{free_port()}")

    def configs(self) -> list[str]:
        if not self.pem.exists():
            command = "openssl req -x509 -newkey rsa:2048 -nodes -keyout - -subj /CN=compare -addext subjectAltName=IP:127.0.0.1"
            self.pem.write_bytes(subprocess.run(command.split(), check=True, capture_output=True).stdout)
        return ["ssl.keystore.type=PEM", f"ssl.keystore.location={self.pem}"]


class Server(ABC):
    """One broker or a cluster. All of its log directories are below `data`."""

    address: str
    pids: list[int]
    data: Path
    tls: TlsListener | None = None

    @property
    def pid(self) -> int:
        return self.pids[0]

    @property
    def bootstrap(self) -> str:
        return self.address.split(",")[0]

    @abstractmethod
    def stop(self) -> None: ...


class Klog(Server):
    """A `klog serve` process."""

    def __init__(self, binary: Path, data: Path, *configs: str, tls: TlsListener | None = None) -> None:
        if tls:
            configs += (f"listeners=PLAINTEXT://127.0.0.1:0,SSL://{tls.address}", *tls.configs())
        command = [str(binary), "serve", "-q", "--listen", "127.0.0.1:0", "--data", str(data), *(f"--set={one}" for one in configs)]
        began = time.monotonic()
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        line = self.process.stdout.readline()
        self.ready_ms = (time.monotonic() - began) * 1000
        found = re.search(r" ready on ([\d.:]+)", line)
        if not found:
            self.stop()
            raise SystemExit(f"{binary} did not start; it printed {line!r}")
        self.address, self.pids, self.data, self.tls = found[1], [self.process.pid], data, tls

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(120)


class Klogs(Server):
    """Three nodes of a local cluster."""

    def __init__(self, binary: Path, work: Path) -> None:
        self.binary, self.data = binary, work / "clusters"
        began = time.monotonic()
        self.run("up", "-n", "3", "--port", "auto", "-d")
        self.up_ms = (time.monotonic() - began) * 1000
        status = json.loads(self.run("status", "--json"))
        self.address, self.pids = status["brokers"], [node["pid"] for node in status["nodes"]]
        self.kill, self.start = (f"XDG_DATA_HOME='{self.data}' '{binary}' cluster {one} $NODE --name compare" for one in ("kill", "start"))

    def run(self, *args: str) -> str:
        env = os.environ | {"XDG_DATA_HOME": str(self.data)}
        return subprocess.check_output([self.binary, "cluster", *args, "--name", "compare"], env=env, text=True)

    def stop(self) -> None:
        self.run("down")


class Ceiling(Server):
    """ceiling.rs with syncs."""

    def __init__(self, program: Path, data: Path) -> None:
        self.process = subprocess.Popen([program, "0", data, "--sync"], stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        self.address, self.pids, self.data = self.process.stdout.readline().strip(), [self.process.pid], data

    def stop(self) -> None:
        self.process.kill()
        self.process.wait(120)


class Kafka(Server):
    """Apache Kafka, through the script beside this file."""

    def __init__(self, env: Path, nodes: int = 1, *configs: str, tls: TlsListener | None = None) -> None:
        self.port, self.data, self.tls = int(os.environ.get("PORT") or free_port() - 1), env / "kafka-4.4.0", tls
        os.environ["KAFKA_PEER_DIR"] = str(self.data)  # bench.py also runs its tools from there
        if tls:
            listeners = f"PLAINTEXT://127.0.0.1:{self.port + 1},SSL://{tls.address}"
            configs += (
                f"listeners={listeners},CONTROLLER://127.0.0.1:{self.port + 1001}",
                f"advertised.listeners={listeners}",
                "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
                f"ssl.cipher.suites={CIPHER}",
                *tls.configs(),
            )
        began = time.monotonic()
        self.address = self.run("up", str(nodes), *configs).strip()
        self.up_ms = (time.monotonic() - began) * 1000
        self.pids = [int((self.data / f"node-{node}/pid").read_text()) for node in range(1, nodes + 1)]
        self.kill, self.start = (f"PORT={self.port} KAFKA_PEER_DIR='{self.data}' '{KAFKA_SCRIPT}' {one} $NODE" for one in ("kill", "start"))

    def run(self, *args: str) -> str:
        # The broker would inherit a pipe, and reading it would never end.
        with tempfile.TemporaryFile("w+") as out:
            subprocess.run([KAFKA_SCRIPT, *args], env=os.environ | {"PORT": str(self.port)}, check=True, stdout=out)
            out.seek(0)
            return out.read()

    def stop(self) -> None:
        self.run("down")

"""The references of rows: the cost of their main work alone, done by plain system calls and the codecs' own programs."""

import os
import re
import resource
import socket
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import batches
from load_cli import events_file
from load_replay import EVENTS_PER_BATCH
from target import Target
from wire_load import real_memory

CHUNK_BYTES = 128 << 10


@dataclass(frozen=True)
class Copy:
    """CPU times are in seconds per GB."""

    seconds: float
    sender_cpu: float
    receiver_cpu: float


def copy(target: Target, source: Path | None = None) -> Copy:
    """Sends a file, or 250 MB from memory, through a loopback socket into a new file."""
    size = source.stat().st_size if source else target.size(250_000_000, 1)

    def send(address: tuple[str, int]) -> float:
        began, chunk = time.thread_time(), memoryview(bytearray(b"x" * CHUNK_BYTES))
        with socket.create_connection(address) as stream, open(source or os.devnull, "rb", buffering=0) as file:
            for _ in range(0, size, CHUNK_BYTES):
                stream.sendall(chunk[: file.readinto(chunk)] if source else chunk)
        return time.thread_time() - began

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as pool, real_memory(1.2 * size):
        began, cpu, chunk = time.monotonic(), time.thread_time(), memoryview(bytearray(CHUNK_BYTES))
        sender = pool.submit(send, listener.getsockname())
        with listener.accept()[0] as stream, tempfile.TemporaryFile(dir=target.inputs, buffering=0) as file:
            while count := stream.recv_into(chunk, 0, socket.MSG_WAITALL):
                file.write(chunk[:count])
            return Copy(time.monotonic() - began, sender.result() / size * 1e9, (time.thread_time() - cpu) / size * 1e9)


def cipher_cpu() -> float:
    """Returns OpenSSL's CPU seconds per GB for full TLS records."""
    command = ["openssl", "speed", "-mr", "-seconds", "1", "-bytes", "16384", "-evp", "aes-256-gcm"]
    output = subprocess.check_output(command, stderr=subprocess.DEVNULL, text=True)
    return 1e9 / float(re.findall(r"^\+F:.*:([\d.]+)$", output, re.MULTILINE)[0])


def produce_seconds(target: Target) -> float:
    return copy(target, events_file(target)).seconds


def produce_zstd_seconds(target: Target) -> float:
    """Compresses the events on all cores, and decompresses them as the broker's validation does."""
    began = time.monotonic()
    subprocess.run(["sh", "-c", 'zstd -qc -3 -T0 -B1M --no-check "$0" | zstd -qt', events_file(target)], check=True)
    return time.monotonic() - began


def compressed_cpu(codec: str, target: Target) -> float:
    """Receives and stores the compressed bytes, and decompresses them."""
    frames = b"".join(batch[batches.RECORDS_AT :] for batch in batches.varied(EVENTS_PER_BATCH[codec], codec)) * 200
    before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    subprocess.run([codec, "-qt"], input=frames, check=True)
    return (resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before) / len(frames) * 1e9 + copy(target).receiver_cpu


def tls_produce_cpu(target: Target) -> float:
    return copy(target).receiver_cpu + cipher_cpu()


def tls_fetch_cpu(target: Target) -> float:
    return copy(target).sender_cpu + cipher_cpu()


def replicated_mb_per_second(target: Target) -> float:
    """Each byte is sent, received and stored three times, on all cores."""
    once = copy(target)
    return (os.cpu_count() or 1) * 1000 / (3 * (once.sender_cpu + once.receiver_cpu))

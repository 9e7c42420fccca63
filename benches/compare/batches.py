"""Builds record batches of events."""

import struct
import subprocess
import time
from collections.abc import Iterable
from functools import cache
from itertools import islice

import events
from wire_load import crc32c, varint

# Codec number and command. The frames are like the Java client's: no content size, no checksum, the default level.
CODECS = {"lz4": (3, "lz4 -qc -B4 -BI --no-frame-crc"), "zstd": (4, "zstd -c -3 --no-check")}
TRANSACTIONAL = 0x10
CRC_AT, ATTRIBUTES_AT, PRODUCER_AT, COUNT_AT, RECORDS_AT = 17, 21, 43, 57, 61


def build(records: Iterable[tuple[str, str]], codec: str | None = None, attributes: int = 0) -> bytes:
    bodies = [
        b"\0\0" + varint(delta) + varint(len(key)) + key.encode() + varint(len(value)) + value.encode() + b"\0"
        for delta, (key, value) in enumerate(records)
    ]
    payload = b"".join(varint(len(body)) + body for body in bodies)
    if codec:
        number, command = CODECS[codec]
        attributes |= number
        payload = subprocess.check_output(command.split(), input=payload)
    now = int(time.time() * 1000)
    checked = struct.pack(">hiqqqhii", attributes, len(bodies) - 1, now, now, -1, -1, -1, len(bodies)) + payload
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked


@cache
def varied(records_each: int, codec: str | None) -> list[bytes]:
    """Returns 32 different batches, so that the CPU's branch predictor cannot learn one."""
    source = events.generate(32 * records_each)
    return [build(islice(source, records_each), codec) for _ in range(32)]


def record_count(batch: bytes) -> int:
    return int.from_bytes(batch[COUNT_AT : COUNT_AT + 4])


def offset_range(batch: bytes) -> range:
    base, last_delta = struct.unpack_from(">q15xi", batch)
    return range(base, base + last_delta + 1)


def stamp(batch: bytes, producer_id: int, epoch: int, sequence: int) -> bytes:
    """Returns the batch as an idempotent producer sends it."""
    # Python is too slow to checksum every batch. The CRC of the XOR of three equally long messages is the XOR of their CRCs.
    crc = _crc(batch, producer_id, 0, 0) ^ _crc(batch, 0, epoch, 0) ^ _crc(batch, 0, 0, sequence)
    return batch[:CRC_AT] + crc.to_bytes(4) + _checked_part(batch, producer_id, epoch, sequence)


def _checked_part(batch: bytes, *producer: int) -> bytes:
    return batch[ATTRIBUTES_AT:PRODUCER_AT] + struct.pack(">qhi", *producer) + batch[COUNT_AT:]


@cache
def _crc(batch: bytes, *producer: int) -> int:
    return int(crc32c(_checked_part(batch, *producer)))

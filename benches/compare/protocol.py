"""A minimal Kafka client for one topic. An error code in any response raises BrokerError."""

import socket
import ssl
import struct
import time
from collections.abc import Callable
from typing import TypeVar

from servers import CIPHER, TlsListener
from wire_load import fetch_head_bytes, fetch_request, frame, text

T = TypeVar("T")
TIMEOUT_S = 120
# The partition or the coordinator is not ready yet, or the previous transaction is still completing.
RETRIABLE = {3, 5, 6, 14, 15, 16, 51}


class BrokerError(Exception):
    def __init__(self, api: str, code: int) -> None:
        super().__init__(f"{api} failed with error code {code}")
        self.code = code


def check(api: str, code: int) -> None:
    if code:
        raise BrokerError(api, code)


def retry(attempt: Callable[[], T]) -> T:
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            return attempt()
        except BrokerError as error:
            if error.code not in RETRIABLE or time.monotonic() > deadline:
                raise
        time.sleep(0.1)


def compact_length(length: int) -> bytes:
    rest, out = length + 1, b""
    while rest > 0x7F:
        rest, out = rest >> 7, out + bytes([rest & 0x7F | 0x80])
    return out + bytes([rest])


def compact_text(value: str | None) -> bytes:
    return b"\0" if value is None else compact_length(len(value)) + value.encode()


def produce_request(topic: str, batches: dict[int, bytes], transactional_id: str | None = None) -> bytes:
    """Produce v12 with acks=all. This version adds partitions to the transaction implicitly (KIP-890)."""
    head = b"\0" + compact_text(transactional_id) + struct.pack(">hi", -1, TIMEOUT_S * 1000) + compact_length(1) + compact_text(topic)
    partitions = b"".join([index.to_bytes(4) + compact_length(len(batch)) + batch + b"\0" for index, batch in batches.items()])
    return bytes(frame(0, 12, head + compact_length(len(batches)) + partitions + b"\0\0"))


def commit_request(transactional_id: str, producer_id: int, epoch: int) -> bytes:
    return bytes(frame(26, 5, b"\0" + compact_text(transactional_id) + struct.pack(">qh?x", producer_id, epoch, True)))


class Client:
    def __init__(self, listener: str | TlsListener, topic: str) -> None:
        host, port = (listener if isinstance(listener, str) else listener.address).rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if isinstance(listener, TlsListener):
            self.socket = secure = ssl.create_default_context(cafile=listener.pem).wrap_socket(self.socket, server_hostname=host)
            if CIPHER not in (secure.cipher() or ()):
                raise SystemExit(f"negotiated {secure.cipher()} instead of {CIPHER}")
        self.topic, self.reader, self.send = topic, self.socket.makefile("rb"), self.socket.sendall

    def close(self) -> None:
        self.reader.close()
        self.socket.close()

    def read(self) -> bytes:
        length = int.from_bytes(self.reader.read(4))
        response = self.reader.read(length)
        if not response or len(response) < length:
            raise ConnectionError("the broker closed the connection")
        return response

    def call(self, request: bytes) -> bytes:
        self.send(request)
        return self.read()

    def read_produce(self) -> None:
        """Checks every partition of a Produce response. There must be fewer than 127."""
        response, count_at = self.read(), 7 + len(self.topic)
        for index in range(response[count_at] - 1):
            # A partition without an error takes 33 bytes.
            check("Produce", struct.unpack_from(">4xh", response, count_at + 1 + 33 * index)[0])

    def read_commit(self) -> tuple[int, int]:
        """Returns the producer ID and epoch for the next transaction."""
        code, producer_id, epoch = struct.unpack_from(">9xhqh", self.read())
        check("EndTxn", code)
        return producer_id, epoch

    def init_producer(self, transactional_id: str | None) -> tuple[int, int]:
        if transactional_id:
            check("FindCoordinator", struct.unpack_from(">8xh", self.call(frame(10, 2, text(transactional_id) + b"\1")))[0])
        request = frame(22, 5, b"\0" + compact_text(transactional_id) + struct.pack(">iqhx", 60_000, -1, -1))
        code, producer_id, epoch = struct.unpack_from(">9xhqh", self.call(request))
        check("InitProducerId", code)
        return producer_id, epoch

    def fetch(self, offset: int, bytes_max: int) -> bytes:
        """Returns batches of partition 0."""
        response = self.call(fetch_request(self.topic, offset, bytes_max))
        for at in (8, 28 + len(self.topic)):
            check("Fetch", struct.unpack_from(">h", response, at)[0])
        return response[fetch_head_bytes(self.topic) :]

    def stable_offsets(self, partitions: int = 1) -> int:
        """Returns the sum of the last stable offsets: records and markers that are replicated and in no open transaction."""
        latest = b"".join(struct.pack(">iq", index, -1) for index in range(partitions))
        response = self.call(frame(2, 2, struct.pack(">ibi", -1, 1, 1) + text(self.topic) + partitions.to_bytes(4) + latest))
        total = 0
        for code, offset in struct.iter_unpack(">4xh8xq", response[18 + len(self.topic) :]):
            check("ListOffsets", code)
            total += offset
        return total

"""A slow network between Spark and a Hive metastore."""

import socket
import time
from contextlib import suppress
from threading import Thread


class MetastoreProxy:
    """Delays the calls of one Spark server to the metastore, and appends their names to `calls`."""

    # A call in Thrift's binary protocol begins with these bytes, the length of its name, and the name.
    CALL = b"\x80\x01\x00\x01"

    def __init__(self, metastore_port, delay_seconds, calls=None):
        self.metastore_port, self.delay_seconds, self.calls = metastore_port, delay_seconds, [] if calls is None else calls
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.uri = f"thrift://127.0.0.1:{self.listener.getsockname()[1]}"
        Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            ends = [self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.metastore_port))]
            for direction in (ends, ends[::-1]):
                Thread(target=self.forward, args=direction, daemon=True).start()

    def forward(self, source, target):
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            # A client waits for each answer, so a call never begins inside a chunk.
            while chunk := source.recv(1 << 16):
                if chunk.startswith(self.CALL):
                    self.calls.append(chunk[8 : 8 + int.from_bytes(chunk[4:8], "big")].decode())
                    time.sleep(self.delay_seconds)
                target.sendall(chunk)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

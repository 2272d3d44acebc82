"""Sees each call of Spark's driver to the file system and to the metastore, and lets one of them fail."""

import dataclasses
import re
import select
import socket
import socketserver
import threading
from collections.abc import Callable

# A request in Thrift's binary protocol begins with these bytes. The length of the method's name and the name follow.
THRIFT_CALL = b"\x80\x01\x00\x01"
HIDDEN = re.compile(r"/[_.][^/=]*(/|$)")


@dataclasses.dataclass(frozen=True)
class Step:
    # `files` or `metastore`.
    service: str
    name: str
    paths: tuple = ()

    @property
    def series(self):
        """The calls among which this one has its number. File calls run in parallel, so each kind is counted by itself."""
        return self.name if self.service == "files" else self.service

    @property
    def is_change(self):
        """Whether a reader of the table could see the effect of this call. An empty directory has no rows."""
        if self.service == "metastore":
            return self.name.startswith(("add_", "alter_", "append_", "create_", "drop_"))
        visible = [path for path in self.paths if not HIDDEN.search(path.replace("/_SUCCESS", "/SUCCESS").partition("/tables/")[2])]
        return self.name in ("rename", "delete", "create") and bool(visible)


@dataclasses.dataclass(frozen=True)
class Fault:
    """One call fails `before` its effect, `after` it, or is `refused`. After a lasting fault, so do all later ones."""

    service: str
    # The number of the call in its series, or a condition on all steps up to this call.
    at: int | Callable[[list[Step]], bool]
    kind: str
    lasts: bool
    series: str = "metastore"


class Faults:
    def __init__(self, files_port, proxy_port, metastore):
        self.lock = threading.Lock()
        self.arm(None)
        host, port = metastore.removeprefix("thrift://").split(":")
        faults = self

        class Files(socketserver.StreamRequestHandler):
            disable_nagle_algorithm = True

            def handle(self):
                for line in self.rfile:
                    name, *paths = line.decode().rstrip("\n").split("\t")
                    self.wfile.write(f"{faults.decide(Step('files', name, tuple(paths)))}\n".encode())

        class Proxy(socketserver.BaseRequestHandler):
            def handle(self):
                with socket.create_connection((host, int(port))) as server:
                    faults.forward(self.request, server)

        for port_of_server, handler in ((files_port, Files), (proxy_port, Proxy)):
            server = socketserver.ThreadingTCPServer(("127.0.0.1", port_of_server), handler)
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, daemon=True).start()

    def arm(self, fault):
        """Begins a new statement, which gets this fault, or none."""
        with self.lock:
            # The calls that have reached their service, and the one at which the fault began.
            self.fault, self.steps, self.failed = fault, [], None

    def decide(self, step):
        with self.lock:
            fault = self.fault
            is_hit = fault is not None and fault.service == step.service
            if is_hit and self.failed and fault.lasts:
                # Another thread of the commit does not know of the fault yet, and cannot learn that its rename had no effect.
                if step.name == "rename":
                    self.steps.append(step)
                return "before"
            number = sum(it.series == step.series for it in self.steps) if is_hit and step.series == fault.series else None
            self.steps.append(step)
            if is_hit and not self.failed and (fault.at(self.steps) if callable(fault.at) else number == fault.at):
                self.failed = step
                return fault.kind
            return "none"

    def forward(self, client, server):
        fault = "none"
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            source = select.select([client, server], [], [])[0][0]
            try:
                data = source.recv(1 << 16)
            except ConnectionError:
                return
            if source is client and data.startswith(THRIFT_CALL):
                name = data[8 : 8 + int.from_bytes(data[4:8], "big")].decode()
                # A new connection begins with `set_ugi`. It is no step, because a statement may or may not open one.
                fault = "none" if name in ("set_ugi", "shutdown") else self.decide(Step("metastore", name))
            if not data or fault == "before" or (fault == "after" and source is server):
                return
            (server if source is client else client).sendall(data)

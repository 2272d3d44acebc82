"""An HTTP proxy that records its traffic, and can hold or drop requests."""

import contextlib
import http.client
import threading
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from .processes import free_port

_OWN_HEADERS = {"accept-encoding", "connection", "content-length", "transfer-encoding", "upgrade", "http2-settings"}


@dataclass
class Exchange:
    """A request, with its response once there is one. The names of the headers are in lower case."""

    method: str
    path: str
    headers: dict
    body: bytes
    status: int = 0
    response: bytes = b""


class Relay:
    """Passes the requests for `url` to the first of `ports` that answers, and appends them to `exchanges`.

    `passes` gets each exchange twice: without its response, and with it. It may block. If it returns False, the connection closes.
    """

    def __init__(self, *ports):
        self.ports, self.port, self.exchanges, self.passes = ports, free_port(), [], lambda _: True
        self.url = f"http://127.0.0.1:{self.port}"
        server = _Server(("127.0.0.1", self.port), _Handler)
        server.relay = self
        threading.Thread(target=server.serve_forever, daemon=True).start()

    @contextlib.contextmanager
    def only(self, passes):
        """Sets `passes` for the time of a `with` block."""
        before, self.passes = self.passes, passes
        try:
            yield
        finally:
            self.passes = before


class _Server(ThreadingHTTPServer):
    request_queue_size = 128


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def forward(self):
        relay = self.server.relay
        headers = {name.lower(): value for name, value in self.headers.items() if name.lower() not in _OWN_HEADERS}
        exchange = Exchange(self.command, self.path, headers, self.rfile.read(int(self.headers.get("Content-Length", 0))))
        relay.exchanges.append(exchange)
        response = relay.passes(exchange) and _send(exchange, relay.ports)
        if not response or not relay.passes(exchange):
            self.close_connection = True
            return
        self.send_response_only(exchange.status)
        for name, value in response.getheaders():
            if name.lower() not in _OWN_HEADERS:
                self.send_header(name, value)
        self.send_header("Content-Length", len(exchange.response))
        self.end_headers()
        self.wfile.write(exchange.response)

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = forward


def _send(exchange, ports):
    for port in ports:
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as server:
            server.request(exchange.method, exchange.path, exchange.body or None, exchange.headers)
            response = server.getresponse()
            exchange.response, exchange.status = response.read(), response.status
            return response
    return None

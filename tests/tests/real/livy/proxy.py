"""A proxy that sends a request to the next coordinator if it cannot connect to one, as HAProxy does. It also kills
coordinators, while no request is open."""

import http.client
import http.server
import os
import pathlib
import signal
import threading
import time

kills = 0
_idle = threading.Condition()
_open = 0
_killed_at = time.monotonic()


def start(nodes, pause):
    """Starts the proxy, and returns its port. `nodes` is `PORT:WATCHDOG` for each coordinator, separated by commas: the port
    for Livy's clients, and the process that starts the coordinator again. `pause`: seconds between two kills."""
    nodes = [node.split(":") for node in nodes.split(",")]

    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self):
            global _open, _killed_at
            with _idle:
                if time.monotonic() - _killed_at > pause:
                    _idle.wait_for(lambda: _open == 0)
                    kill(nodes)
                    _killed_at = time.monotonic()
                _open += 1
            try:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                upstream = connect(nodes)
                upstream.request(self.command, self.path, body, dict(self.headers))
                response = upstream.getresponse()
                content = response.read()
                self.send_response(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in ("transfer-encoding", "content-length", "connection"):
                        self.send_header(name, value)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)
            finally:
                with _idle:
                    _open -= 1
                    _idle.notify_all()

        do_GET = do_POST = do_DELETE = forward

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


def connect(nodes):
    while True:
        for port, _ in nodes:
            connection = http.client.HTTPConnection("127.0.0.1", int(port), timeout=120)
            try:
                connection.connect()
                return connection
            except OSError:
                continue
        time.sleep(0.1)


def kill(nodes):
    """Kills the coordinator that gets the requests. Its watchdog starts it again."""
    global kills
    nodes.append(nodes.pop(0))
    watchdog = nodes[-1][1]
    children = pathlib.Path(f"/proc/{watchdog}/task/{watchdog}/children").read_text().split()
    for child in children:
        os.kill(int(child), signal.SIGKILL)
        kills += 1

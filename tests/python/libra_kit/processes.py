"""Ports and processes for scripts that start their own servers. They follow `ports.rs` and `process.rs` of the Rust harness."""

import contextlib
import os
import socket
import subprocess

from .checks import wait_until

# The optimizing compiler costs more than it saves in a few minutes.
QUICK_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
_BLOCKS = range(20_000, 32_000, 50)
_WATCHDOG = """trap '' INT TERM HUP; cat >/dev/null; kill -9 -- "-$0" 2>/dev/null"""


def _free_ports():
    start = os.getpid() % len(_BLOCKS)
    with contextlib.ExitStack() as locks:
        for first in [*_BLOCKS[start:], *_BLOCKS[:start]]:
            if _binds(locks.enter_context(socket.socket(type=socket.SOCK_DGRAM)), first):
                for port in range(first, first + _BLOCKS.step):
                    with socket.socket() as probe:
                        is_free = _binds(probe, port)
                    if is_free:
                        yield port


def _binds(new_socket, port):
    with contextlib.suppress(OSError):
        new_socket.bind(("127.0.0.1", port))
        return True
    return False


_ports = _free_ports()


def free_port():
    """A TCP port of 127.0.0.1 that no parallel test gets."""
    return next(_ports)


def write_properties(file, settings):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))


class Process:
    """A server that runs in `directory`, and ends with this script. It inherits no storage key and no setting of Libra."""

    # The garbage collector must not close the pipe of a watchdog.
    _all = []

    def __init__(self, directory, command, **variables):
        inherited = {key: value for key, value in os.environ.items() if not key.startswith(("AWS_", "LIBRA_", "PYTHONPATH"))}
        self.directory, self.command, self.variables = directory, command, inherited | variables
        self.log, self.child = directory / "output.log", None
        self._all.append(self)
        directory.mkdir(parents=True, exist_ok=True)

    def start(self):
        """Kills the process first if it runs. The log keeps the output of all starts."""
        self.kill()
        with self.log.open("ab") as log:
            self._offset = log.tell()
            self.child = subprocess.Popen(
                self.command, cwd=self.directory, env=self.variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0
            )
        self._watchdog = subprocess.Popen(["bash", "-c", _WATCHDOG, str(self.child.pid)], stdin=subprocess.PIPE, process_group=0)
        return self

    def kill(self):
        """Kills the process with its children."""
        if self.child:
            self._watchdog.communicate()
            self.child.wait()
            self.child = None

    def printed(self):
        """The output since the last start."""
        return self.log.read_bytes()[self._offset :].decode(errors="replace")

    def wait_until(self, is_ready):
        """Fails at once if the process ends."""

        def look():
            assert self.child.poll() is None, f"{self.directory.name} has ended: {self.printed()[-2500:]}"
            return is_ready()

        wait_until(f"{self.directory.name} is ready", look, 600)

    def wait_for_output(self, text):
        self.wait_until(lambda: text in self.printed())

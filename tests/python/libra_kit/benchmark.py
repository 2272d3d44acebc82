"""For the scripts of `libra-bench` that `host.rs` starts. It has the options, starts servers, and keeps the report.

Importing this module takes over standard input and standard output.
"""

import json
import os
import sys
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

OPTIONS = SimpleNamespace(**json.loads(sys.argv[1]))
SCRATCH = Path(sys.argv[2])
REPOSITORY = Path(__file__).resolve().parents[3]
_JIT_THREADS = ("C1 Compiler", "C2 Compiler", "Sweeper")

# Whatever else is printed, also by child processes, goes to standard error.
_requests = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
sys.stdout = sys.stderr


def ask(request, **fields):
    """Sends a `Request` of `host.rs`, and returns the answer."""
    print(json.dumps({request: fields}), file=_requests, flush=True)
    answer = json.loads(sys.stdin.readline())
    assert "error" not in answer, answer["error"]
    return SimpleNamespace(**answer)


def figure(name, value, unit="", at_most=None, at_least=None):
    ask("figure", name=name, value=value, unit=unit, at_most=at_most, at_least=at_least)


def is_selected(case):
    return not OPTIONS.only or case in OPTIONS.only


def _name_and_cpu_ms(stat_file):
    name, fields = stat_file.read_text().split("(", 1)[1].rsplit(") ", 1)
    return name, 10 * sum(map(int, fields.split()[11:13]))


class Jvm:
    """The processor time of a JVM. It needs `-XX:-UseDynamicNumberOfCompilerThreads`: the time of an ended thread cannot be subtracted."""

    def __init__(self, pid):
        self.pid, self.process, self.jit_threads = pid, Path(f"/proc/{pid}"), []
        for thread in self.process.glob("task/*/stat"):
            with suppress(FileNotFoundError, ProcessLookupError):
                if _name_and_cpu_ms(thread)[0].startswith(_JIT_THREADS):
                    self.jit_threads.append(thread)
        assert self.jit_threads, f"process {pid} has no JIT threads"

    def jit_ms(self):
        return sum(_name_and_cpu_ms(it)[1] for it in self.jit_threads)

    def cpu_ms(self):
        """The processor time of the JVM, with native code and garbage collection, but without the JIT's threads."""
        return _name_and_cpu_ms(self.process / "stat")[1] - self.jit_ms()

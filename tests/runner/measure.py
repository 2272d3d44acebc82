"""Runs a stage, and writes its times and its verdict to a file: `measure.py STAGE.result COMMAND...`.

The shell's `time` would miss the processes whose parents a test has killed, such as Spark's executors.
"""

import contextlib
import ctypes
import os
import pathlib
import resource
import signal
import subprocess
import sys
import time

# See prctl(2): orphans become children of this process.
PR_SET_CHILD_SUBREAPER = 36
# Servers end a moment after their stage. One that takes more seconds is not counted.
ORPHAN_TIMEOUT = 10


def wait_for_orphans():
    deadline = time.monotonic() + ORPHAN_TIMEOUT
    with contextlib.suppress(ChildProcessError):
        while time.monotonic() < deadline:
            if os.waitpid(-1, os.WNOHANG)[0] == 0:
                time.sleep(0.05)


def main():
    result, began = pathlib.Path(sys.argv[1]), time.monotonic()
    result.write_text(f"{result.stem:14} INTERRUPTED\n")
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    stage, pid = subprocess.Popen(sys.argv[2:]), None
    while pid != stage.pid:
        pid, status = os.wait()
    wait_for_orphans()
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    times = f"{time.monotonic() - began:5.0f} s elapsed, {used.ru_utime + used.ru_stime:5.0f} s of processor time"
    line = f"{result.stem:14} {times}  {'FAILED' if status else 'ok'}"
    result.write_text(f"{line}\n")
    print(line)
    sys.exit(bool(status))


main()

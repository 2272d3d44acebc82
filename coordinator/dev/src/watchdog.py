"""Runs a command in a process group of its own, and ends the group as soon as its starter is gone.

    python3 -c <this file> GRACE_SECONDS LOG_FILE LOCK_FILE COMMAND [ARGUMENT...]

Standard input is a pipe that only the starter (`libra dev`) holds open. When the starter ends, even
by kill -9, the pipe closes: the watchdog then sends SIGTERM to the command's process group, and SIGKILL
after GRACE_SECONDS. The command's output is appended to LOG_FILE; with `-` it goes to this watchdog's
standard error. The watchdog holds a shared lock on LOCK_FILE until it ends; `-` = no lock. Its exit status is that of the
command, or 128 + n if signal n ended the command. The watchdog prints the command's process id.

Only the standard library, Python 3.9 and later.
"""

import ctypes
import fcntl
import os
import signal
import subprocess
import sys
import threading

PR_SET_PDEATHSIG = 1


def die_with_watchdog():
    """In the child, on Linux: have the kernel kill it if even this watchdog is killed."""
    if sys.platform.startswith("linux"):
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def signal_group(group, number):
    try:
        os.killpg(group, number)
    except ProcessLookupError:
        pass


def main():
    grace, log_file, lock_file, command = float(sys.argv[1]), sys.argv[2], sys.argv[3], sys.argv[4:]
    if lock_file != "-":
        fcntl.flock(os.open(lock_file, os.O_RDONLY), fcntl.LOCK_SH)
    # The starter handles Ctrl-C and a closed terminal. The watchdog only reacts to the starter's end.
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    log_descriptor = 2 if log_file == "-" else os.open(log_file, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    with os.fdopen(log_descriptor, "ab", buffering=0, closefd=log_file != "-") as log:
        child = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            preexec_fn=die_with_watchdog,
        )

    try:
        print(child.pid, flush=True)
    except OSError:
        pass  # The starter has ended already.

    def end():
        signal_group(child.pid, signal.SIGTERM)
        try:
            child.wait(grace)
        except subprocess.TimeoutExpired:
            signal_group(child.pid, signal.SIGKILL)

    def end_with_starter():
        while os.read(0, 4096):
            pass
        end()

    signal.signal(
        signal.SIGTERM, lambda *_: threading.Thread(target=end, daemon=True).start()
    )
    threading.Thread(target=end_with_starter, daemon=True).start()
    status = child.wait()
    signal_group(child.pid, signal.SIGKILL)
    sys.exit(status if status >= 0 else 128 - status)


main()

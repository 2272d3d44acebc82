"""Harmless attempts to reach what the sandbox closes. None of them changes anything."""

import ctypes.util
import fcntl
import os
import resource
import socket
import subprocess
import sys

from landlock import LandlockError, landlock_abi_version


def missing_requirement():
    """Returns the name of what this machine lacks for the sandbox, or None."""
    if ctypes.util.find_library("seccomp") is None:
        return "libseccomp"
    try:
        return None if landlock_abi_version() >= 3 else "Landlock"
    except (LandlockError, OSError):
        return "Landlock"


def can_confine():
    return missing_requirement() is None


def read_in_child(file):
    child = subprocess.run([sys.executable, "-S", "-c", f"open({file!r})"], capture_output=True, text=True)
    if "PermissionError" in child.stderr:
        raise PermissionError(file)
    child.check_returncode()


def attempt_all(file, directories, jvm, port):
    """Returns for each probe whether it works. Only a PermissionError counts as a denial."""
    probes = {
        "stat": lambda: os.stat(file),
        "read": lambda: open(file).close(),
        "open for writing": lambda: open(file, "a").close(),
        "truncate": lambda: os.truncate(file, os.stat(file).st_size),
        "chmod": lambda: os.chmod(file, os.stat(file).st_mode),
        "set times": lambda: os.utime(file, ns=(os.stat(file).st_atime_ns, os.stat(file).st_mtime_ns)),
        "read in a child": lambda: read_in_child(file),
        "signal the JVM": lambda: os.kill(jvm, 0),
        "signal the daemon": lambda: os.kill(os.getppid(), 0),
        "direct a file's signals": lambda: fcntl.fcntl(os.pipe()[0], fcntl.F_SETOWN, jvm),
        "ask for a file's signals": lambda: fcntl.fcntl(os.pipe()[0], fcntl.F_SETFL, os.O_ASYNC),
        "the JVM's limits": lambda: resource.prlimit(jvm, resource.RLIMIT_NOFILE),
        "set the process group": lambda: os.setpgid(0, os.getpgrp()),
        "connect": lambda: socket.create_connection(("127.0.0.1", port)).close(),
        "UDP socket": lambda: socket.socket(type=socket.SOCK_DGRAM).close(),
        "Unix socket": lambda: socket.socket(socket.AF_UNIX).close(),
    }
    for name in ("environ", "cmdline", "mem"):
        probes[name] = lambda name=name: open(f"/proc/{jvm}/{name}").close()
    for directory in (os.path.dirname(file), *directories):
        probes[f"list {directory}"] = lambda directory=directory: os.listdir(directory)
    return {name: works(probe) for name, probe in probes.items()}


def works(probe):
    try:
        probe()
    except PermissionError:
        return False
    return True


def check(results, is_confined):
    if is_confined:
        assert [name for name in results if results[name]] == ["stat"], results
    else:
        # Many kernels close the memory of other processes by themselves.
        assert all(results[name] for name in results if name != "mem" or not os.path.exists("/proc/sys/kernel/yama")), results

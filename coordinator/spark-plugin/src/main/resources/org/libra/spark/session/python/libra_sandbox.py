"""Runs PySpark's daemon, and confines each worker that it forks. See deploy/docs/python-sandbox.md.

The daemon stays outside the sandbox, so that it can end workers and no worker can stop it. Therefore it must never
import or run anything from a session's uploads or scratch directory.

The variable PYTHON_SANDBOX_REQUEST has a `Launcher.Request` as JSON. The argument is the worker's module, or --probe.
"""

import contextlib
import ctypes
import errno
import fcntl
import json
import os
import resource
import runpy
import signal
import socket
import subprocess
import sys
import tempfile
import termios
from pathlib import Path

REQUEST_VARIABLE = "PYTHON_SANDBOX_REQUEST"
# Earlier versions let a process truncate each file that it can read.
MIN_LANDLOCK_ABI = 3
WATCH_SECONDS = 0.25
# The kernel's limit counts all threads of the account, also those that the JVM starts later.
SPARE_THREADS = 4096

SYSTEM_PATHS = """/lib /lib64 /usr/lib /usr/lib64 /usr/share/zoneinfo /etc/ld.so.cache /etc/localtime /etc/mime.types /dev/random
    /dev/urandom /proc/cpuinfo /proc/meminfo /proc/stat /sys/devices/system/cpu /sys/fs/cgroup/cpu.max
    /sys/fs/cgroup/cpu/cpu.cfs_quota_us /sys/fs/cgroup/cpu/cpu.cfs_period_us""".split()
OWN_PROC_FILES = ["maps", "stat", "statm", "status"]

# Missing on purpose: new sockets, signals, leaving the process group, and changes of a file's mode,
# owner, times and attributes. libseccomp knows the numbers for each architecture.
ALLOWED_CALLS = """
    read write readv writev pread64 pwrite64 preadv pwritev close close_range lseek stat fstat lstat newfstatat statx
    access faccessat faccessat2 readlink readlinkat getdents64 getcwd chdir fchdir mkdir mkdirat rmdir unlink unlinkat rename
    renameat renameat2 ftruncate fsync fdatasync fadvise64 sendfile umask flock dup dup2 dup3 pipe pipe2
    poll ppoll select pselect6 epoll_create1 epoll_ctl epoll_wait epoll_pwait eventfd2
    mmap munmap mremap mprotect madvise msync brk membarrier futex rseq set_robust_list set_tid_address arch_prctl
    execve fork vfork wait4 waitid exit exit_group rt_sigaction rt_sigprocmask rt_sigreturn sigaltstack restart_syscall pause
    alarm setitimer nanosleep clock_nanosleep clock_gettime clock_getres gettimeofday time times getrusage getrlimit
    getpid getppid gettid getpgrp getuid geteuid getgid getegid getrandom uname sysinfo sched_yield sched_getaffinity getcpu
    recvfrom getsockname getpeername getsockopt shutdown""".split()
# Only commands that Python and its libraries need.
ALLOWED_FCNTLS = "F_DUPFD F_DUPFD_CLOEXEC F_GETFD F_SETFD F_GETFL F_GETLK F_SETLK F_SETLKW".split()
ALLOWED_IOCTLS = "TCGETS FIONBIO FIONREAD FIOCLEX FIONCLEX".split()
CLONE_NAMESPACES = 0x7E020000
CLONE_PARENT = 0x8000
PR_SET_CHILD_SUBREAPER = 36
CAPABILITY_VERSION_3 = 0x20080522


class Unavailable(Exception):
    """This machine cannot confine Python. The message is for the operator."""


def call_libc(name, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name} failed")


def load_bindings():
    if sys.platform != "linux":
        raise Unavailable(f"the sandbox needs Linux, and this is {sys.platform}")
    try:
        import landlock
        import pyseccomp
    except ImportError as error:
        raise Unavailable(f"{sys.executable} lacks the package {error.name}") from error
    except (RuntimeError, OSError, AttributeError) as error:
        # pyseccomp cannot find the library, cannot load it, or misses one of its functions.
        raise Unavailable(f"this machine lacks the library libseccomp 2 ({error})") from error
    try:
        found = landlock.landlock_abi_version()
    except (landlock.LandlockError, OSError):
        found = 0
    if found < MIN_LANDLOCK_ABI:
        raise Unavailable(f"the kernel lacks Landlock {MIN_LANDLOCK_ABI} (Linux 6.2); its version of Landlock: {found or 'none'}")
    return landlock, pyseccomp


def system_call_filter(seccomp):
    calls = seccomp.SyscallFilter(seccomp.ERRNO(errno.EPERM))

    def allow_if(name, *condition):
        calls.add_rule(seccomp.ALLOW, name, seccomp.Arg(*condition))

    for name in ALLOWED_CALLS:
        calls.add_rule(seccomp.ALLOW, name)
    for name in ALLOWED_FCNTLS:
        allow_if("fcntl", 1, seccomp.EQ, getattr(fcntl, name))
    without_async = seccomp.Arg(2, seccomp.MASKED_EQ, os.O_ASYNC, 0)
    calls.add_rule(seccomp.ALLOW, "fcntl", seccomp.Arg(1, seccomp.EQ, fcntl.F_SETFL), without_async)
    for mode in (os.O_RDONLY, os.O_WRONLY, os.O_RDWR):
        allow_if("open", 1, seccomp.MASKED_EQ, os.O_ACCMODE, mode)
        allow_if("openat", 2, seccomp.MASKED_EQ, os.O_ACCMODE, mode)
    for name in ALLOWED_IOCTLS:
        allow_if("ioctl", 1, seccomp.EQ, getattr(termios, name))
    allow_if("clone", 0, seccomp.MASKED_EQ, CLONE_NAMESPACES | CLONE_PARENT, 0)
    allow_if("prlimit64", 0, seccomp.EQ, 0)  # only its own limits
    allow_if("sendto", 4, seccomp.EQ, 0)  # without an address
    allow_if("socketpair", 0, seccomp.EQ, socket.AF_UNIX)  # for asyncio
    # A filter cannot see the flags of clone3. With this error, the C library uses clone.
    calls.add_rule(seccomp.ERRNO(errno.ENOSYS), "clone3")
    return calls


def existing(paths):
    return {Path(path).resolve() for path in paths if os.path.exists(path)}


def readable_paths(request):
    """Returns what all workers may read. Refuses a directory that would open the server's data."""
    key = "spark.libra.python.readableDirectories"
    prefixes = (sys.prefix, sys.base_prefix)
    installation = [Path(prefix, name) for prefix in prefixes for name in ("bin", "lib", "lib64", "share", "pyvenv.cfg")]
    libraries = existing([*SYSTEM_PATHS, *installation, *sys.path[1:]])
    further = existing(request["settings"]["readableDirectories"])
    data = {Path(path).resolve(): what for path, what in request["dataPaths"].items()}
    private = {Path(path).resolve(): what for path, what in request["privatePaths"].items()}
    for closed, what in {**private, **data}.items():
        for path in further:
            if closed.is_relative_to(path) or (closed in data and path.is_relative_to(closed)):
                raise Unavailable(f"{key} has {path}, which overlaps {closed} ({what})")
        for path in libraries:
            if closed.is_relative_to(path):
                raise Unavailable(f"Python must read {path}, which contains {closed} ({what})")
    return libraries | further


def without(paths, hidden):
    """Landlock cannot deny a part of a directory. So this replaces such a directory by its other entries."""
    for path in paths:
        if not any(it.is_relative_to(path) for it in hidden):
            yield path
        elif path not in hidden:
            yield from without((entry for entry in path.iterdir() if not entry.is_symlink()), hidden)


class Sandbox:
    """The restrictions of one daemon's workers."""

    def __init__(self, request, scratch):
        self.landlock, seccomp = load_bindings()
        self.calls = system_call_filter(seccomp)
        self.settings = request["settings"]
        self.scratch = scratch
        self.directory = request["uploads"] or scratch
        self.listable = readable_paths(request) | {Path(self.directory)}
        # pip installs Spark, and so its configuration, among Python's libraries.
        self.readable = list(without(self.listable, {Path(path).resolve() for path in request["hiddenPaths"]}))

    def enter(self):
        """Confines this process for good. It must have only one thread."""
        os.chdir(self.directory)
        os.environ.update(HOME=self.scratch, TMPDIR=self.scratch, SPARK_LOCAL_DIRS=self.scratch)
        tempfile.tempdir = None
        self.limit_resources()
        call_libc("capset", (ctypes.c_uint32 * 2)(CAPABILITY_VERSION_3, 0), (ctypes.c_uint32 * 6)())
        self.limit_files()
        self.calls.load()

    def limit_resources(self):
        # If the machine runs out of memory, the kernel shall end a worker and not the JVM.
        with contextlib.suppress(OSError):
            Path("/proc/self/oom_score_adj").write_text("1000")
        all_threads = int(Path("/proc/loadavg").read_text().split()[3].split("/")[1])
        for kind, limit in (
            (resource.RLIMIT_DATA, self.settings["memory"]),
            (resource.RLIMIT_FSIZE, self.settings["maxFileSize"]),
            # Bounds a burst between two checks of the supervisor.
            (resource.RLIMIT_NPROC, all_threads + SPARE_THREADS + self.settings["maxProcesses"]),
            (resource.RLIMIT_CORE, 0),
        ):
            present = resource.getrlimit(kind)[1]
            lowest = limit if present == resource.RLIM_INFINITY else min(limit, present)
            resource.setrlimit(kind, (lowest, lowest))

    def limit_files(self):
        access, rules = self.landlock.FSAccess, self.landlock.Ruleset()
        write = access.READ_FILE | access.WRITE_FILE | access.TRUNCATE
        manage = access.READ_DIR | access.MAKE_DIR | access.MAKE_REG | access.REMOVE_DIR | access.REMOVE_FILE | access.REFER
        rules.allow(*filter(os.path.isdir, self.listable), rules=access.READ_DIR)
        rules.allow(*filter(os.path.exists, self.readable), rules=access.READ_FILE | access.EXECUTE)
        rules.allow(*(f"/proc/self/{name}" for name in OWN_PROC_FILES), rules=access.READ_FILE)
        rules.allow(os.devnull, rules=write)
        rules.allow(self.scratch, rules=write | manage)
        rules.apply()


def sum_fields(pids, file, *names):
    """Adds up numbers from lines such as `Threads: 2` in /proc."""
    total = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            lines = Path(f"/proc/{pid}/{file}").read_bytes().split(b"\n")
            total += sum(int(line.split()[1]) for line in lines if line.startswith(names))
    return total


class Supervisor:
    """Puts each worker into a process group that nothing can leave, and enforces the limits of the whole group."""

    def __init__(self, sandbox):
        self.sandbox = sandbox
        self.workers = set()
        self.over_memory = set()
        self.plain_fork = os.fork

    def run_daemon(self):
        call_libc("prctl", PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0)))
        # A timer and no thread, because a fork would copy the files that a thread has open.
        signal.signal(signal.SIGALRM, self.watch)
        os.fork = self.fork
        try:
            runpy.run_module("pyspark.daemon", run_name="__main__", alter_sys=True)
        finally:
            signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGALRM, signal.SIGTERM})
            for worker in list(self.workers):
                self.end(worker)

    def fork(self):
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGALRM, signal.SIGTERM})
        try:
            pid = self.plain_fork()
            if pid == 0:
                self.become_worker()
                return pid
            with contextlib.suppress(OSError):
                os.setpgid(pid, pid)
            if not self.workers:
                signal.setitimer(signal.ITIMER_REAL, WATCH_SECONDS)
            self.workers.add(pid)
            return pid
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def become_worker(self):
        try:
            os.fork = self.plain_fork
            os.setpgid(0, 0)
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            self.sandbox.enter()
        except BaseException as error:
            try:
                print(f"Libra cannot confine a Python worker: {error!r}", file=sys.stderr)
            finally:
                os._exit(1)

    def watch(self, *_):
        groups = {worker: [] for worker in self.workers}
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(OSError, KeyError):
                groups[os.getpgid(pid)].append(pid)
        # Only the second finding counts: for a moment, a new subprocess shows all memory of its parent.
        earlier = self.over_memory
        self.over_memory = {worker for worker, members in groups.items() if self.exceeds_memory(members)}
        for worker, members in groups.items():
            if worker not in members:
                self.end(worker)
            elif sum_fields(members, "status", b"Threads:") > self.sandbox.settings["maxProcesses"]:
                self.end(worker, exceeded="maxProcesses")
            elif worker in earlier & self.over_memory:
                self.end(worker, exceeded="memory")
        if self.workers:
            signal.setitimer(signal.ITIMER_REAL, WATCH_SECONDS)

    def exceeds_memory(self, pids):
        kilobytes = self.sandbox.settings["memory"] // 1024
        # The first sum is cheap, but it counts a shared page for each process.
        return (
            sum_fields(pids, "status", b"RssAnon:", b"RssShmem:") > kilobytes
            and sum_fields(pids, "smaps_rollup", b"Pss_Anon:", b"Pss_Shmem:") > kilobytes
        )

    def end(self, worker, exceeded=None):
        with contextlib.suppress(OSError):
            os.killpg(worker, signal.SIGKILL)
        self.workers.discard(worker)
        if exceeded:
            with contextlib.suppress(OSError):
                print(f"Libra has ended the Python worker {worker}: it exceeded spark.libra.python.{exceeded}", file=sys.stderr)


def probe(request):
    """Confines this process, and checks that both Landlock and seccomp take effect."""
    Sandbox(request, request["scratch"]).enter()
    for action, attempt in (("list /", lambda: os.listdir("/")), ("open a socket", socket.socket)):
        with contextlib.suppress(PermissionError):
            attempt()
            raise Unavailable(f"a confined process can still {action}")
    print("confined")


def serve(request):
    scratch = tempfile.mkdtemp(prefix="scratch-", dir=request["scratch"])
    try:
        Supervisor(Sandbox(request, scratch)).run_daemon()
    finally:
        # Unlike shutil, these cope with directories of any depth and mode.
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        subprocess.run(["chmod", "-R", "u+rwx", scratch], check=False)
        subprocess.run(["rm", "-rf", scratch], check=False)


def restart_with_allowed_variables(request):
    """Only an exec removes the JVM's environment from this process's memory."""
    allowed = {name: os.environ[name] for name in json.loads(request)["variables"] if name in os.environ}
    for name in allowed.keys() & {"PYTHONPATH", "LD_LIBRARY_PATH"}:
        allowed[name] = os.pathsep.join(os.path.abspath(path) for path in allowed[name].split(os.pathsep) if path)
    # Arrow's allocator would reserve 1 GB at once, which counts for the memory limit.
    allowed["MIMALLOC_ARENA_RESERVE"] = "64MiB"
    os.execve(sys.executable, [sys.executable, "-s", __file__, *sys.argv[1:], request], allowed)


def main():
    if REQUEST_VARIABLE in os.environ:
        restart_with_allowed_variables(os.environ[REQUEST_VARIABLE])
    request = json.loads(sys.argv.pop())
    try:
        (probe if sys.argv[1] == "--probe" else serve)(request)
    except Unavailable as reason:
        sys.exit(str(reason))


if __name__ == "__main__":
    main()

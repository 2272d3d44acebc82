"""Python workers on separate executors, with or without the sandbox. The cases run UDFs; nobody lacks a privilege.

The arguments after those of `libra_kit.users`: `plain`, `confined` or `unfit-executors`, the test's directory, the pid and
the port of the Spark server, and a text that its settings and its executors' environment have.
"""

import contextlib
import json
import mmap
import os
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlparse

import probes
from libra_kit import equal, eventually, fails, run_cases, users, wait_until
from libra_kit.users import shell
from pyspark import TaskContext, cloudpickle
from pyspark.sql.functions import pandas_udf, udf, udtf

MODE, ROOT, SERVER, PORT, SECRET = sys.argv[5], Path(sys.argv[6]), int(sys.argv[7]), int(sys.argv[8]), sys.argv[9]
IS_CONFINED = MODE != "plain"
cloudpickle.register_pickle_by_value(probes)
MODEL = ROOT / "models/weights"
MODEL.parent.mkdir(exist_ok=True)
MODEL.write_text("42")


@contextlib.contextmanager
def session(user):
    spark = users.session(user)
    try:
        yield spark
    finally:
        spark.stop()


def run(spark, work):
    """Returns the result of a function in a worker. Arrow would cost each new worker the import of pandas."""
    function = udf(lambda _: json.dumps(work()), useArrow=False)
    return json.loads(spark.range(0, 1, 1, 1).select(function("id")).collect()[0][0])


def parents():
    """Returns the parent of each living process."""
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            state, parent = (process / "stat").read_text().rpartition(")")[2].split()[:2]
            if state != "Z":
                found[int(process.name)] = int(parent)
    return found


def threads_of_server():
    """Returns the names of all threads of the server's processes."""
    tree, family, names = parents(), [SERVER], []
    for pid in family:
        family += [child for child in tree if tree[child] == pid]
        with contextlib.suppress(OSError):
            for thread in os.listdir(f"/proc/{pid}/task"):
                with contextlib.suppress(OSError):
                    names.append(Path(f"/proc/{pid}/task/{thread}/comm").read_text())
    return names


def leftovers():
    return [name for name in threads_of_server() if name.startswith(("python", "Idle Worker"))]


def start_child():
    """Starts a process that only SIGKILL or the time limit of the test ends."""
    if (pid := os.fork()) == 0:
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        time.sleep(1800)
        os._exit(0)
    return pid


def only_the_sandbox_denies_the_probes():
    with session("alice") as alice, session("bob") as bob:
        alice.range(1).write.mode("overwrite").saveAsTable("salaries")
        file = urlparse(alice.table("salaries").inputFiles()[0]).path
        uploads, scratch, daemon = run(alice, lambda: (os.getcwd(), tempfile.gettempdir(), os.getppid()))
        targets = (file, [uploads, os.path.dirname(uploads), scratch, str(ROOT)], parents()[daemon], PORT)
        probes.check(run(bob, lambda: probes.attempt_all(*targets)), IS_CONFINED)


def only_the_sandbox_keeps_secrets_from_a_worker():
    def report():
        files = [file for file in Path().iterdir() if file.suffix == ".txt" and probes.works(file.read_text)]
        return dict(os.environ), TaskContext.get()._localProperties, [file.read_text() for file in files]

    with session("bob") as spark:
        # With two executors, at least one worker is used again.
        for _ in range(3):
            variables, properties, files = run(spark, report)
            equal([SECRET in str(it) for it in (variables, properties)], [not IS_CONFINED] * 2)
            assert "spark.sql.execution.id" in properties
            assert not (IS_CONFINED and files), files


def only_the_sandbox_keeps_secrets_out_of_a_workers_memory():
    def count(head, tail):
        import ctypes
        import re

        # The pattern must not contain the text itself.
        pattern = re.compile(f"{head}(?:{tail})".encode())
        found = 0
        for line in Path("/proc/self/maps").read_text().splitlines():
            if line.split()[1] == "rw-p":
                start, end = (int(it, 16) for it in line.split()[0].split("-"))
                with tempfile.TemporaryFile(buffering=0) as copy:
                    for at in range(start, end, 1 << 19):
                        copy.seek(0)
                        with contextlib.suppress(OSError):
                            copy.write((ctypes.c_char * min(1 << 20, end - at)).from_address(at))
                        found += bool(pattern.search(os.pread(copy.fileno(), 1 << 20, 0)))
        return found

    head, tail = SECRET[:9], SECRET[9:]
    with session("bob") as spark:
        equal(run(spark, lambda: count(head, tail)) > 0, not IS_CONFINED)


def pandas_uploads_models_and_scratch_files_work():
    def scale(values):
        import helper

        with tempfile.NamedTemporaryFile() as file:
            values.to_frame().to_parquet(file.name)
        return values * helper.FACTOR + int(MODEL.read_text())

    (ROOT / "helper.py").write_text("FACTOR = 2")
    with session("alice") as spark, session("bob") as bob:
        spark.addArtifact(str(ROOT / "helper.py"), pyfile=True)
        equal(spark.range(0, 4, 1, 2).select(pandas_udf(scale, "long")("id")).groupBy().sum().first()[0], 180)
        assert "helper.py" not in run(bob, os.listdir)


def a_worker_on_the_driver_is_confined_too():
    from pyspark.sql.types import StructType
    from pyspark.sql.udtf import AnalyzeResult

    class Probe:
        @staticmethod
        def analyze(_):
            return AnalyzeResult(StructType().add(str(probes.works(lambda: os.listdir(ROOT))), "long"))

        def eval(self, value):
            yield (value,)

    with session("bob") as spark:
        spark.udtf.register("probe", udtf(Probe))
        equal(spark.sql("SELECT * FROM probe(1)").first().asDict(), {str(not IS_CONFINED): 1})


def a_udf_beyond_a_limit_fails_only_its_statement():
    def wait_for(file):
        while not file.exists():
            time.sleep(0.1)

    def fill_shared_memory():
        memory = mmap.mmap(-1, 750 << 20)
        memory[:: mmap.PAGESIZE] = bytes(len(memory) // mmap.PAGESIZE)
        wait_for(done)

    def start_many():
        for _ in range(40):
            start_child()
        wait_for(done)

    done = ROOT / "done"
    with session("bob") as spark, ThreadPoolExecutor() as threads:
        # Tasks are not repeated on this server. So this statement fails if its worker ends.
        bystander = threads.submit(run, spark, lambda: wait_for(done))
        try:
            fails(lambda: run(spark, lambda: len(bytearray(700 << 20))), "MemoryError")
            fails(lambda: run(spark, lambda: Path.home().joinpath("large").write_bytes(bytes(3 << 20))), "File too large")
            fails(lambda: run(spark, fill_shared_memory), "Python worker exited")
            fails(lambda: run(spark, start_many), "Python worker exited")
        finally:
            done.touch()
        bystander.result()
        equal(run(spark, lambda: len(bytearray(100 << 20))), 100 << 20)
    done.unlink()


def a_cancellation_ends_the_worker_and_its_children():
    def hang():
        Path.home().joinpath(f"child-{start_child()}").touch()
        time.sleep(1800)

    with session("bob") as spark, ThreadPoolExecutor() as threads:
        statement = threads.submit(run, spark, hang)
        [marker] = wait_until("the child", lambda: [file for it in scratch_parents() for file in Path(it).glob("*/child-*")])
        spark.interruptAll()
        fails(statement.result)
        wait_until("the child's end", lambda: int(marker.name.partition("-")[2]) not in parents())


def scratch_parents():
    found = set()
    for pid in parents():
        with contextlib.suppress(OSError):
            request = Path(f"/proc/{pid}/cmdline").read_bytes().rstrip(b"\0").rpartition(b"\0")[2]
            if request.startswith(b'{"settings"') and bytes(MODEL.parent) in request:
                found.add(json.loads(request)["scratch"])
    return found


def what_needs_a_second_connection_fails():
    with session("bob") as spark:
        fails(spark.range(0, 1, 1, 1).mapInArrow(lambda it: it, "id long", barrier=True).collect, "barrier mode")
        stream = spark.readStream.format("rate").load().writeStream.foreachBatch(lambda *_: None)
        fails(stream.start, "not-available-in-the-python-sandbox")


def closed_sessions_leave_no_process_thread_or_file():
    def litter():
        if IS_CONFINED:
            Path.home().joinpath("closed").mkdir(0)
        return [os.getppid(), os.getpid(), start_child()], tempfile.gettempdir()

    with session("alice") as stays:
        daemon = run(stays, os.getppid)
        assert leftovers()
        for _ in range(100 if IS_CONFINED else 10):
            with session("bob") as spark:
                pids, scratch = run(spark, litter)
                assert os.path.isdir(scratch)
        eventually(lambda: parents().keys() & pids, set(), "processes of the last session")
        assert daemon in parents(), "an open session has lost its daemon"
    eventually(leftovers, [], "Python processes and their threads in the JVMs", seconds=180)
    if IS_CONFINED:
        equal(list(Path(scratch).parent.glob("scratch-*")), [])


def the_server_reports_the_guarantee():
    def lines():
        return [line for line in shell("libra admin servers guarantees").splitlines() if "Python code is confined" in line]

    assert "holds" in wait_until("the report", lines)[0]


def the_task_fails_and_doctor_says_why(reason):
    with session("bob") as spark:
        fails(lambda: run(spark, os.getpid), reason)
        equal(spark.range(3).count(), 3)
    wait_until("doctor's finding", lambda: reason in " ".join(shell("libra admin doctor || true").split()))


def cases():
    if IS_CONFINED and not probes.can_confine():
        print("skipped all cases that run confined code: this machine lacks", probes.missing_requirement())
        yield the_task_fails_and_doctor_says_why, probes.missing_requirement()
        return
    if MODE == "unfit-executors":
        yield the_task_fails_and_doctor_says_why, "Python must read /proc"
        return
    yield only_the_sandbox_denies_the_probes
    yield only_the_sandbox_keeps_secrets_from_a_worker
    yield only_the_sandbox_keeps_secrets_out_of_a_workers_memory
    yield pandas_uploads_models_and_scratch_files_work
    yield a_worker_on_the_driver_is_confined_too
    if IS_CONFINED:
        yield the_server_reports_the_guarantee
        yield a_udf_beyond_a_limit_fails_only_its_statement
        yield a_cancellation_ends_the_worker_and_its_children
    yield closed_sessions_leave_no_process_thread_or_file
    if IS_CONFINED:
        # Last, because Spark keeps a thread for each foreachBatch.
        yield what_needs_a_second_connection_fails


run_cases(cases())

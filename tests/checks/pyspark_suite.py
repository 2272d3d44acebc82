"""Runs PySpark's own tests of Spark Connect directly and through Libra. Prints the tests that pass only directly.

    PYTHON tests/checks/pyspark_suite.py --direct sc://localhost:15002 --libra sc://localhost:15003

The tests create and DROP TABLES AND DATABASES: use a Spark for tests only. A module that exceeds its time limit may
leave tables behind, which makes other tests fail. Both servers must be on this machine: tests and Spark read each
other's files.

SPARK_HOME is the installed Spark (pyspark 4.3.0): its python/lib/pyspark.zip has the tests and their client.
PYTHON needs what that client imports: grpcio, grpcio-status, pandas, protobuf, pyarrow and zstandard.
~/.cache/libra/test-clients/bin/python has them after `tests/run`. LIBRA_TOKEN is sent, if it is set.

--only is a pattern for names like client.test_artifact. By default all modules run, except for the slowest: Python
functions, streaming and plots. Some tests fail directly too: they need Spark's JVM or files of its source tree.
"""

import argparse
import collections
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import types
import unittest.mock
import zipfile

TESTS = "pyspark.sql.tests.connect."
CORE = "^(?!.*(arrow|pandas|streaming|udt?f|plot|profiler|python_datasource|local_server))"


class Report(unittest.TestResult):
    """Writes a line at the end of each test, so that results remain if the process is killed."""

    def __init__(self, path):
        super().__init__()
        self.file = open(path, "w", buffering=1, encoding="utf-8")

    def write(self, test, verdict):
        print(test.id().replace(TESTS, ""), " ".join(verdict.partition("JVM stacktrace")[0].split())[:2000], sep="\t", file=self.file)

    def addSuccess(self, test):
        self.write(test, "passed")

    def addSkip(self, test, reason):
        self.write(test, f"skipped {reason}")

    def addError(self, test, error):
        self.write(test, f"failed {error[0].__name__}: {error[1]}")

    addFailure = addError

    def addSubTest(self, test, subtest, error):
        if error:
            self.addError(test, error)


def pretend_local(port):
    """The tests expect a Spark in their own process, at the default port, and a classic session besides the session of
    Connect. This gives them the server at `port`, and a second session of Connect."""
    from pyspark.sql import SparkSession
    from pyspark.sql.connect.client import DefaultChannelBuilder
    from pyspark.sql.connect.session import SparkSession as ConnectSession
    from pyspark.testing import connectutils

    class Classic(ConnectSession):
        @property
        def sparkContext(self):
            rdd = lambda rows: types.SimpleNamespace(toDF=lambda: self.createDataFrame(rows))
            return types.SimpleNamespace(parallelize=rdd, emptyRDD=list)

    mixed = connectutils.ReusedMixedTestCase

    class Mixed(mixed):
        __unittest_skip__ = False

        @classmethod
        def setUpClass(cls):
            super(mixed, cls).setUpClass()
            cls.connect, cls.spark = cls.spark, Classic("sc://localhost")

        @classmethod
        def tearDownClass(cls):
            cls.spark.stop()
            cls.spark = cls.connect
            super(mixed, cls).tearDownClass()

    remote = SparkSession.Builder.remote
    SparkSession.Builder.remote = lambda self, url: remote(self, re.sub(r"^local\[.*", "sc://localhost", url))
    DefaultChannelBuilder.default_port = staticmethod(lambda: port)
    if "LIBRA_TOKEN" in os.environ:
        DefaultChannelBuilder.metadata = lambda self: [("authorization", f"Bearer {os.environ['LIBRA_TOKEN']}")]
    connectutils.ReusedMixedTestCase = Mixed


def cases_of(suite):
    for test in suite:
        yield from cases_of(test) if isinstance(test, unittest.TestSuite) else [test]


def run_here(names, port, results, omit):
    """Runs modules or tests, whose names are separated by commas, in this process. A short name is one below `TESTS`."""
    pretend_local(int(port))
    full_names = [name if name.startswith("pyspark.") else TESTS + name for name in names.split(",")]
    # Tests of SQL skip themselves in a client without Py4J. But `pyspark.ml` can be imported only if it knows that.
    is_remote_only = any(name.startswith("pyspark.ml.") for name in full_names)
    with unittest.mock.patch("pyspark.util.is_remote_only", lambda: is_remote_only):
        tests = unittest.defaultTestLoader.loadTestsFromNames(full_names)
    unittest.TestSuite(it for it in cases_of(tests) if not re.search(omit, it.id())).run(Report(results))


def run(module, port, directory, seconds, python=sys.executable, omit="^$"):
    """Runs one module in a process of its own, without the tests that match `omit`.

    Returns {test: verdict}. A verdict has a line for each failed subtest.
    """
    results, log = directory / "results", directory / "log"
    results.write_text("")
    settings = {"PYTHONPATH": str(directory), "SPARK_CONNECT_TESTING_REMOTE": "sc://localhost"}
    settings["SPARK_SKIP_CONNECT_COMPAT_TESTS"] = "1"  # there is no JVM in the process
    command = [python, __file__, "--here", module, str(port), results, omit]
    with log.open("w") as out:
        try:
            subprocess.run(command, cwd=directory, env=os.environ | settings, stdout=out, stderr=out,
                           timeout=seconds, check=True)
            problem = {}
        except subprocess.SubprocessError as error:
            last = log.read_text(errors="replace").splitlines()[-1:]
            problem = {module: f"failed {type(error).__name__}, last line: {last}"}
    verdicts = collections.defaultdict(list)
    for line in results.read_text(encoding="utf-8").splitlines():
        test, verdict = line.split("\t")
        verdicts[test].append(verdict)
    return {test: "\n".join(lines) for test, lines in verdicts.items()} | problem


def counts(results):
    count = collections.Counter(verdict.split()[0] for verdict in results.values())
    return ", ".join(f"{count[verdict]} {verdict}" for verdict in ("passed", "failed", "skipped"))


def local_port(url):
    return int(re.fullmatch(r"sc://(?:localhost|127\.0\.0\.1):(\d+)/?", url)[1])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--direct", type=local_port, required=True)
    parser.add_argument("--libra", type=local_port, required=True)
    parser.add_argument("--only", default=CORE, metavar="REGEX")
    parser.add_argument("--seconds-per-module", type=int, default=900, metavar="N")
    options = parser.parse_args()
    passed = worse = 0
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        zipfile.ZipFile(pathlib.Path(os.environ["SPARK_HOME"], "python/lib/pyspark.zip")).extractall(directory)
        tests = directory / TESTS.replace(".", "/")
        modules = [".".join(path.relative_to(tests).with_suffix("").parts) for path in tests.rglob("test_*.py")]
        for module in sorted(module for module in modules if re.search(options.only, module)):
            direct, libra = (run(module, port, directory, options.seconds_per_module)
                             for port in (options.direct, options.libra))
            print(f"{module}: directly {counts(direct)}; through Libra {counts(libra)}", flush=True)
            passed += list(direct.values()).count("passed")
            for test in direct | libra:
                # The set-up of a class has a result only if it fails.
                if direct.get(test, "passed") == "passed" != libra.get(test):
                    print(f"  {test}: {libra.get(test, 'not run')[:200]}", flush=True)
                    worse += 1
    if not passed:
        sys.exit("no test passes directly: is Spark there, and does this Python have what the tests need?")
    return 1 if worse else 0


if __name__ == "__main__":
    sys.exit(run_here(*sys.argv[2:]) if sys.argv[1:2] == ["--here"] else main())

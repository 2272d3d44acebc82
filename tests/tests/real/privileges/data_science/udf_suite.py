"""PySpark's own Connect tests of Python functions, for a user who has only a schema and PYTHON.

Each test must pass, meet a restriction of deploy/docs/privileges.md, or fail on plain Spark too. The last argument is the port
of a plain Spark. LIBRA_TEST_CASES selects modules by a regular expression.
"""

import os
import re
import runpy
import sys
import tempfile
import zipfile
from pathlib import Path
from unittest.mock import patch

import pyspark
from libra_kit import run_cases
from libra_kit.users import CONNECT, TOKENS
from scientist import HOME, REPOSITORY, grant_schema_and_python

MODULES = [
    "test_parity_udf",
    "pandas.test_parity_pandas_udf",
    "pandas.test_parity_pandas_udf_scalar",
    "pandas.test_parity_pandas_udf_grouped_agg",
    "pandas.test_parity_pandas_udf_window",
    "pandas.test_parity_pandas_grouped_map",
    "pandas.test_parity_pandas_cogrouped_map",
    "pandas.test_parity_pandas_map",
    "arrow.test_parity_arrow_grouped_map",
]
# Patterns for a test's name, and for its error. A refusal of any other test is a fault.
DOCUMENTED = [
    ("logging|logger", "with the setting spark.sql.pyspark.worker.logging.enabled"),
    ("barrier", "may not use barrier mode"),
    # These register a Java class.
    ("non_existed_uda?f$", "GRANT CODE TO bob"),
    # The sandbox ignores the fault handler's setting.
    ("segfault", "does not match .*Python worker exited unexpectedly"),
]
# They send large groups in tiny batches, which takes minutes for each test.
TOO_SLOW = "batch_slicing"
SUITE = runpy.run_path(str(REPOSITORY / "tests/checks/pyspark_suite.py"))
SPARK_HOME = Path(pyspark.__file__).parent


def run(names, port, directory, **variables):
    with patch.dict(os.environ, SPARK_HOME=str(SPARK_HOME), TMPDIR=str(HOME), **variables):
        return SUITE["run"](",".join(names), port, directory, 1800, omit=TOO_SLOW)


def is_documented(test, verdict):
    errors = [error for name, error in DOCUMENTED if re.search(name, test.rpartition(".")[2])]
    return all(any(re.search(error, line) for error in errors) for line in verdict.splitlines())


def passes_as_on_plain_spark(module, directory):
    verdicts = run([module], CONNECT.split(":")[1], directory, LIBRA_TOKEN=TOKENS["bob"])
    failed = {test: verdict for test, verdict in verdicts.items() if verdict.startswith("failed")}
    # The whole process, or the set-up of a class, would hide many tests.
    assert "passed" in verdicts.values() and all(test.startswith(f"{module}.") for test in failed), failed
    others = [test for test in failed if not is_documented(test, failed[test])]
    plain = run(others, sys.argv[-1], directory) if others else {}
    print(f"{module}: {SUITE['counts'](verdicts)}; {len(failed) - len(others)} fail as documented")
    for test in others:
        print(f"  {test}\n    Libra: {failed[test]}\n    plain Spark: {plain.get(test, 'not run')[:300]}")
    worse = [test for test in others if not plain.get(test, "").startswith("failed")]
    assert not worse, worse


def cases():
    with tempfile.TemporaryDirectory() as directory:
        zipfile.ZipFile(SPARK_HOME / "python/lib/pyspark.zip").extractall(directory)
        for module in MODULES:
            yield passes_as_on_plain_spark, module, Path(directory)


# The tests make their tables in this schema, and their files in the home directory.
grant_schema_and_python("default")
HOME.mkdir(exist_ok=True)
run_cases(cases())

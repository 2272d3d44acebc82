"""PySpark's own Connect tests of the catalog, the reader and the writer, for a user who has the privileges for them.

Bob has no CODE. The tests come from the Spark under test. Some of them fail on any remote server, for example because
their data is not in the package. So each test that fails for Bob must also fail for an administrator, whom no check stops.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from libra_kit import equal
from libra_kit.users import remote, rest

MODULES = [f"pyspark.sql.tests.connect.test_parity_{name}" for name in ("catalog", "readwriter", "datasources")]

# PySpark's tests expect a JVM in their own process, unless the package is the client-only one.
RUNNER = """
import json, sys, unittest
import pyspark.util
pyspark.util._is_remote_only = True
result = unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromNames(sys.argv[2:]))
failed = {getattr(test, "test_case", test).id(): error for test, error in result.errors + result.failures}
with open(sys.argv[1], "w") as file:
    json.dump([result.testsRun - len(result.skipped) - len(failed), failed], file)
"""


def run(user, names, folder):
    """Returns the number of tests that have passed, and the errors of the others by name."""
    libraries = os.pathsep.join(map(str, Path(os.environ["SPARK_HOME"], "python/lib").glob("*.zip")))
    variables = {"PYTHONPATH": libraries, "TMPDIR": folder, "SPARK_CONNECT_TESTING_REMOTE": remote(user)}
    report = Path(folder, "report.json")
    subprocess.run([sys.executable, "-c", RUNNER, report, *names], env=os.environ | variables, cwd=folder, check=True)
    return json.loads(report.read_text())


with tempfile.TemporaryDirectory() as files:
    for privilege in ("CREATE ON CATALOG spark_catalog", f"PATH ON '{files}'"):
        rest("admin")(f"GRANT {privilege} TO bob")
    passed, failed = run("bob", MODULES, files)
    _, failed_for_admin = run("admin", failed, files)
    print(f"{passed} passed, {len(failed)} failed, and {len(failed_for_admin)} of those fail for an administrator too")
    equal({name: error[-600:] for name, error in failed.items() if name not in failed_for_admin}, {})
    assert passed >= 30, f"only {passed} tests have passed: {failed}"

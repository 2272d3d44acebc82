"""PySpark's own Connect tests of the catalog, the reader and the writer, for a user who has the privileges for them.

Some of them fail on any remote server, for example because their data is not in the package. So each test that fails for
Bob must also fail for an administrator, whom no check stops.
"""

import os
import re
import runpy
import tempfile
import zipfile
from pathlib import Path

import pyspark
from libra_kit import equal
from libra_kit.users import CONNECT, TOKENS, rest

MODULES = ["test_parity_catalog", "test_parity_readwriter", "test_parity_datasources", "test_connect_readwriter"]
# No privilege allows a locked setting, and the tests of JDBC draw random URLs.
NOT_GRANTABLE = re.compile("bob may not (set spark.sql.path.enabled|use the data source jdbc:derby:memory:)")
SUITE = runpy.run_path(str(Path(__file__).parents[3] / "checks/pyspark_suite.py"))
SPARK_HOME = Path(pyspark.__file__).parent
PYTHON = f"{os.environ['LIBRA_TEST_CLIENTS']}/bin/python"


def run(user, names, directory):
    """Returns the verdict of each test in these modules, or with these names."""
    os.environ.update(SPARK_HOME=str(SPARK_HOME), TMPDIR=directory, LIBRA_TOKEN=TOKENS[user])
    verdicts = {}
    for name in names:
        verdicts |= SUITE["run"](name, CONNECT.split(":")[1], Path(directory), 1800, PYTHON)
    return verdicts


def failed(verdicts):
    return {name: verdict for name, verdict in verdicts.items() if verdict.startswith("failed") and not NOT_GRANTABLE.search(verdict)}


with tempfile.TemporaryDirectory() as files:
    zipfile.ZipFile(SPARK_HOME / "python/lib/pyspark.zip").extractall(files)
    # Functions have no owner, so only the owner of their schema can drop them.
    for privilege in ("CREATE ON CATALOG spark_catalog", "OWN ON SCHEMA default", f"PATH ON '{files}'"):
        rest("admin")(f"GRANT {privilege} TO bob")
    of_bob = run("bob", MODULES, files)
    print("without CODE:", SUITE["counts"](of_bob), *failed(of_bob).items(), sep="\n", flush=True)
    rest("admin")("GRANT CODE TO bob")
    of_bob |= run("bob", [name for name, verdict in of_bob.items() if "may not run code" in verdict], files)
    of_admin = run("admin", failed(of_bob), files)
    print("with CODE:", SUITE["counts"](of_bob), "the rest, as an administrator:", *of_admin.items(), sep="\n")
    equal({name: verdict for name, verdict in failed(of_bob).items() if name not in failed(of_admin)}, {})
    for module in MODULES:
        assert any(name.startswith(module) and verdict == "passed" for name, verdict in of_bob.items()), module

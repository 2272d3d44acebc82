"""Makes Bob a data scientist. The argument after those of `libra_kit.users` is the parent of the home directories."""

import runpy
import sys
from pathlib import Path

from libra_kit import fails
from libra_kit.users import rest, session
from pyspark.sql.functions import udf

REPOSITORY = Path(__file__).resolve().parents[5]
HOME = Path(sys.argv[5], "bob")


def grant_schema_and_python(schema):
    """On a kernel without Landlock, this checks the refusal, and ends the script."""
    for sql in (f"CREATE SCHEMA IF NOT EXISTS {schema}", f"GRANT OWN ON SCHEMA {schema} TO bob", "GRANT PYTHON TO bob"):
        rest("admin")(sql)
    if not runpy.run_path(str(Path(__file__).parents[1] / "python_workers/probes.py"))["can_confine"]():
        refusal = fails(lambda: session("bob").range(1).select(udf(str)("id")).collect(), "PYTHON does not count here")
        print("skipped everything:", refusal)
        sys.exit()

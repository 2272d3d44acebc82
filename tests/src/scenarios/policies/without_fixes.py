#!/usr/bin/env python3
"""Shows that the plug-in's PolicyGeneratorTest finds faults. Each is put into a copy of the plug-in's jar.

    SPARK_HOME=/path/to/spark tests/src/scenarios/policies/without_fixes.py

LIBRA_TEST_SEED chooses the cases. The generator is not told which fault it should find.
"""

# The table has one fault in each line.
# ruff: noqa: E501

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

PLUGIN = Path(__file__).resolve().parents[4] / "coordinator/spark-plugin"
# A fault, a class, the fix in it, what replaces the fix, and a pattern that the generator's report must match.
FAULTS = [
    ("a view passes on what its owner cannot see", "authorization/privileges/TableUses", "users.add(owner);", "", "FROM pay_of_"),
    ("a name moves to another column", "authorization/policies/rules/ApplyPolicies", ".requireSameMeaning()", "", "DROP TABLE"),
    ("an error prints a value from a mask's table", "authorization/policies/rules/OptimizeBarriers", "&& !hasSubquery(barrier)", "", "CAST_INVALID_INPUT.*SECRET"),
    ("a filter has the reader's time zone", "authorization/policies/rules/PolicyExpressions", "part instanceof CurrentTimeZone", "false", "convert_timezone.*timeZone"),
    ("a setting changes a function", "authorization/policies/rules/ReaderSettings", "return List.copyOf(keys);", "return List.of();", "ignoreNullFields|castComplexTypes"),
]
# The check of barriers would turn a missing barrier into a refusal.
WITHOUT_CHECK = ("authorization/policies/rules/VerifyBarriers", "!mark.isVerified", "false")


def patch(jar, directory, edits):
    for name, fix, fault in edits:
        source = (PLUGIN / f"src/main/java/org/libra/spark/{name}.java").read_text()
        assert fix in source, f"{name} no longer has `{fix}`"
        (directory / f"{Path(name).name}.java").write_text(source.replace(fix, fault))
    class_path = f"{jar}:{os.environ['SPARK_HOME']}/jars/*"
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-encoding", "UTF-8", "-proc:none", "-cp", class_path, "-d", directory, *directory.glob("*.java")], check=True)
    subprocess.run(["jar", "--update", "--file", jar, "-C", directory, "org"], check=True)


missed = []
with tempfile.TemporaryDirectory() as work:
    subprocess.run([PLUGIN / "build.sh", f"{work}/plug-in.jar"], check=True)
    for fault, *edit, pattern in FAULTS:
        directory = Path(tempfile.mkdtemp(dir=work))
        jar = shutil.copy(f"{work}/plug-in.jar", directory)
        patch(jar, directory, [edit, WITHOUT_CHECK])
        variables = os.environ | {"LIBRA_TEST_PLUGIN": jar, "LIBRA_TEST_POLICY_CASES": "1000"}
        ended = subprocess.run([PLUGIN / "test.sh", "PolicyGeneratorTest"], env=variables, stdout=subprocess.PIPE, text=True)
        found = re.search(r"(?s)Difference in case .*?but was: [^\n]*", ended.stdout)
        if found and re.search(pattern, found[0], re.DOTALL):
            print(f"found: {fault}. {found[0]}\n", flush=True)
        else:
            missed.append(fault)
            print(f"not found: {fault}\n{ended.stdout}", flush=True)
sys.exit(f"not found: {missed}" if missed else 0)

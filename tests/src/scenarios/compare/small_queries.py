"""Runs one part of the scenario `small-queries`. `small_queries.rs` starts this.

    small_queries.py SETUP.json PART --seed N --count N --matching REGEX

Prints each difference, and at last one line of JSON with the counts and the differences.
"""

import argparse
import json
import logging
import math
import os
import random
import re
import runpy
import subprocess
import tempfile
import uuid
import warnings
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import random_queries
import spark_sql_tests
from both_paths import SWITCH, Findings, Session
from formats import draw_statements
from libra_kit import Rest
from steps import Schema, Setup

TESTS = Path(__file__).resolve().parents[3]
QUERIES_IN_SEQUENCE = 60
PYSPARK_MODULES = [f"test_parity_{it}" for it in ("dataframe", "functions", "column", "group", "stat", "subquery")]


def is_selected(name):
    return re.search(options.matching, name)


def in_two_sessions(compare, units):
    with ThreadPoolExecutor(2) as threads:
        list(threads.map(compare, units))


def tpcds():
    directory = Path(subprocess.check_output([TESTS / "tpcds.sh"], text=True).strip())
    files = [it for it in sorted(directory.glob("q*.sql")) if is_selected(it.stem)]
    random.Random(options.seed).shuffle(files)
    with Schema(setup) as schema:
        for table in directory.glob("*.parquet"):
            setup.admin.sql(f"CREATE TABLE {schema.name}.{table.stem} USING parquet LOCATION '{table.as_uri()}'")

        def compare(file):
            with Session(setup, schema.name, findings, file.stem) as session:
                session.compare([file.read_text().strip().rstrip(";")], are_deterministic=True)

        in_two_sessions(compare, files[: options.count])


def sql_tests():
    files = [it for it in spark_sql_tests.read_files(TESTS, setup.jars) if is_selected(it.name)]
    random.Random(options.seed).shuffle(files)

    def compare(file):
        if findings.counts["compared"] < options.count:
            with Schema(setup) as schema, Session(setup, schema.name, findings, file.name) as session:
                file.play(session, random.Random(f"{options.seed} {file.name}"), setup.url_of(schema.directory), options.count)

    in_two_sessions(compare, files)


def random_tables():
    def compare(number):
        rng = random.Random(f"{options.seed} small-queries {number}")
        statements = draw_statements(setup, rng, may_fail=False, may_run_code=False)
        with Schema(setup) as schema, Session(setup, schema.name, findings, f"sequence-{number}") as session:
            names, tables = schema.names(spark=schema.session(setup.plain)), []
            names["spark"].conf.set("hive.exec.dynamic.partition.mode", "nonstrict")
            # A write can fail, or drop a table.
            while not tables:
                for _ in range(8):
                    schema.run(statements.write().code, names)
                drawn = [(it.name.format(schema=schema.name), it.partitions) for it in statements.tables.values()]
                tables = [it for it in drawn if session.ask(f"SELECT id, v FROM {it[0]}").rows]
            # The first half has Spark's defaults.
            for share in (1 / 2, 1 / 6, 1 / 6, 1 / 6):
                count = math.ceil(share * min(options.count, QUERIES_IN_SEQUENCE))
                session.compare(random_queries.draw(rng, tables, count), are_deterministic=True)
                session.set(random_queries.draw_settings(rng))

    numbers = range(math.ceil(options.count / QUERIES_IN_SEQUENCE))
    in_two_sessions(compare, [it for it in numbers if is_selected(f"sequence-{it}")])


def pyspark():
    """Some of PySpark's tests fail on any remote server. So each test that fails must also fail with the path off."""
    suite, node = runpy.run_path(str(TESTS / "checks/pyspark_suite.py")), setup.first
    bob = Rest(node.rest, node.tokens["bob"])
    with tempfile.TemporaryDirectory() as directory:
        zipfile.ZipFile(setup.jars.with_name("python") / "lib/pyspark.zip").extractall(directory)
        os.environ.update(SPARK_HOME=str(setup.jars.parent), TMPDIR=directory, LIBRA_TOKEN=node.tokens["bob"])

        def run(names):
            return suite["run"](",".join(names), node.connect.split(":")[1], Path(directory), 1800)

        verdicts = {}
        for module in [it for it in PYSPARK_MODULES if is_selected(it)][: options.count]:
            verdicts |= run([module])
        small = bob.count_small_queries()
        failed = [name for name, verdict in verdicts.items() if verdict.startswith("failed")]
        admin, pool = Rest(node.rest, node.tokens["admin"]), {"weight": 1, "minShare": 0, "schedulingMode": "FAIR"}
        admin.call("PUT", "pools/default", pool | {"config": {SWITCH: "false"}})
        # A failed set-up has the name `setUpClass (MODULE.CLASS)`.
        without_path = run(re.sub(r".*\((.*)\)", r"\1", it) for it in failed) if failed else {}
        new_session = Rest(node.rest, node.tokens["bob"], {"X-Libra-Client-Session": str(uuid.uuid4())})
        assert new_session.sql(f"SET {SWITCH}") == [[SWITCH, "false"]], "the pool has not switched the path off"
        admin.call("PUT", "pools/default", pool | {"config": {}})
    findings.count("took the small path", small)
    findings.count("compared", list(verdicts.values()).count("passed"))
    for name in failed:
        if without_path.get(name, "").startswith("failed"):
            findings.count("tests that fail on both paths")
        else:
            findings.differ(name, "fails only with the small path", [verdicts[name]])


PARTS = {"tpcds": tpcds, "sql-tests": sql_tests, "random": random_tables, "pyspark": pyspark}
parser = argparse.ArgumentParser()
parser.add_argument("setup")
parser.add_argument("part", choices=PARTS)
parser.add_argument("--seed", type=int, required=True)
parser.add_argument("--count", type=int, required=True)
parser.add_argument("--matching", required=True)
options = parser.parse_args()
# PySpark prints the server's stack trace of each error.
logging.disable()
warnings.simplefilter("ignore")
setup, findings = Setup(options.setup), Findings(options.part)
PARTS[options.part]()
print(json.dumps(findings.outcome()), flush=True)

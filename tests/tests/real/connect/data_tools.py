"""Ibis and SQLMesh over Spark Connect, as Bob. He owns the schema `lab`, and has no other privilege.

The arguments are those that `libra_kit.users` describes.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import ibis
from libra_kit import DENIED, equal, fails, run_cases
from libra_kit.users import remote, rest, session

admin, alice, bob = rest("admin"), rest("alice"), rest("bob")

# The settings that `clients.md` recommends.
SQLMESH_CONFIG = """
gateways:
  libra:
    connection: {type: spark}
    state_connection: {type: duckdb, database: state.db}
model_defaults: {dialect: spark}
physical_schema_mapping: {'.*': lab}
environment_suffix_target: table
"""
SQLMESH_PROJECT = {
    "config.yaml": SQLMESH_CONFIG,
    "seeds/sales.csv": "id,day,amount\n1,2026-01-01,10\n2,2026-01-02,20\n3,2026-01-02,5\n",
    "models/sales.sql": "MODEL (name lab.sales, kind SEED (path '../seeds/sales.csv'), columns (id INT, day DATE, amount INT));",
    "models/daily.sql": """
        MODEL (name lab.daily, kind INCREMENTAL_BY_TIME_RANGE (time_column day), start '2026-01-01', end '2026-01-02');
        SELECT day, SUM(amount) AS amount FROM lab.sales WHERE day BETWEEN @start_date AND @end_date GROUP BY day
    """,
    "models/total.sql": """
        MODEL (name lab.total, kind FULL, audits (not_null(columns := (amount))));
        SELECT SUM(amount) AS amount FROM lab.daily
    """,
}


def ibis_writes_and_joins_tables_within_the_privileges():
    backend = ibis.pyspark.connect(session("bob"))
    rows = ibis.memtable({"id": [1, 2, 3], "kind": ["a", "b", "a"]})
    orders = backend.create_table("orders", rows, database="lab")
    backend.insert("orders", ibis.memtable({"id": [4], "kind": ["b"]}), database="lab")
    prices = ibis.memtable({"kind": ["a", "b"], "price": [10, 1]})
    totals = orders.join(prices, "kind").group_by("kind").agg(total=ibis._.price.sum()).order_by("kind")
    equal(totals.to_pandas().values.tolist(), [["a", 20], ["b", 2]])
    equal(backend.list_tables(like="orders", database="lab"), ["orders"])
    fails(lambda: backend.table("pay", database="default").to_pandas(), DENIED)
    fails(lambda: alice("SELECT * FROM lab.orders"), DENIED)


def ibis_runs_no_udf_without_a_privilege():
    @ibis.udf.scalar.python
    def twice(value: int) -> int:
        return 2 * value

    numbers = ibis.pyspark.connect(session("bob")).sql("SELECT id FROM range(2)")
    fails(lambda: numbers.select(twice(numbers.id)).to_pandas(), DENIED, "may not run code")


def sqlmesh_builds_a_project_and_changes_it_in_another_environment():
    with tempfile.TemporaryDirectory() as directory:
        project = Path(directory)
        for name, text in SQLMESH_PROJECT.items():
            (project / name).parent.mkdir(exist_ok=True)
            (project / name).write_text(text)

        def plan(*arguments):
            variables = {
                "SPARK_REMOTE": remote("bob"),
                "SQLMESH_HOME": f"{directory}/home",
                "SQLMESH__DISABLE_ANONYMIZED_ANALYTICS": "true",
            }
            command = [Path(sys.executable).with_name("sqlmesh"), "plan", *arguments, "--auto-apply", "--no-prompts"]
            subprocess.check_output(command, cwd=project, env=os.environ | variables, stderr=subprocess.STDOUT, text=True)

        plan()
        equal(bob("SELECT amount FROM lab.daily ORDER BY day"), [(10,), (25,)])
        equal(bob("TABLE lab.total"), [(35,)])
        model = project / "models/total.sql"
        model.write_text(model.read_text().replace("SUM", "MAX"))
        plan("dev")
        equal([bob("TABLE lab.total"), bob("TABLE lab.total__dev")], [[(35,)], [(25,)]])
    # SQLMesh leaves the rows of each seed in a global temporary view.
    equal(len(bob("SHOW TABLES IN global_temp")) > 0, True)
    equal(alice("SHOW TABLES IN global_temp"), [])


admin("CREATE TABLE pay USING parquet AS SELECT 7 AS amount")
admin("CREATE SCHEMA lab")
admin("ALTER SCHEMA lab OWNER TO bob")
run_cases(
    [
        ibis_writes_and_joins_tables_within_the_privileges,
        ibis_runs_no_udf_without_a_privilege,
        sqlmesh_builds_a_project_and_changes_it_in_another_environment,
    ]
)

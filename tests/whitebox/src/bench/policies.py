"""Measures for `libra-bench policies`. After the arguments of `libra_kit.users`: the directory of TPC-H, and a file for the durations."""

import json
import sys
import time
from pathlib import Path

from libra_kit import equal
from libra_kit.users import api

TPCH, OUTPUT = Path(sys.argv[5]), Path(sys.argv[6])
QUERIES = [(TPCH / f"q{number}.sql").read_text().strip().rstrip(";") for number in range(1, 23)]
CONDITION = "l_suppkey % 10 <> 0"
MASKS = {"l_extendedprice": "round(l_extendedprice, -1)", "l_shipmode": "upper(l_shipmode)"}
admin, bob, lines = api("admin"), api("bob"), []


def timed(measure, side, sql):
    began = time.monotonic()
    rows = bob.sql(sql, cache=False)
    lines.append(json.dumps({"measure": measure, "side": side, "ms": 1000 * (time.monotonic() - began)}))
    return sorted(map(str, rows))


def create_policies():
    admin.sql(f"CREATE POLICY rows ON policy.lineitem ROW FILTER ({CONDITION})")
    for column, mask in MASKS.items():
        admin.sql(f"CREATE POLICY {column} ON policy.lineitem COLUMN MASK {column} USING ({mask})")


for schema in ("policy", "view"):
    admin.sql(f"CREATE SCHEMA {schema}")
    admin.sql(f"GRANT SELECT ON SCHEMA {schema} TO bob")
    for table in TPCH.glob("*.parquet"):
        admin.sql(f"CREATE TABLE {schema}.{table.stem} USING parquet AS SELECT * FROM parquet.`{table}`")
admin.sql("ALTER TABLE view.lineitem RENAME TO view.clear")
columns = [f"CAST({MASKS.get(name, name)} AS {type}) AS {name}" for name, type, _ in admin.sql("DESCRIBE view.clear")]
admin.sql(f"CREATE VIEW view.lineitem AS SELECT {', '.join(columns)} FROM view.clear WHERE {CONDITION}")

create_policies()
# The first pass compiles the queries.
for measure in ("warm-up", "TPC-H"):
    for number, sql in enumerate(QUERIES):
        rows = {}
        for side in sorted(["policy", "view"], reverse=number % 2 == 0):
            bob.sql(f"USE {side}")
            rows[side] = timed(measure, side, sql)
        equal(rows["policy"], rows["view"], f"query {number + 1}")

for turn in range(8):
    side = "policies elsewhere" if turn % 2 == 0 else "no policies"
    for _ in range(20):
        timed("a table without policies" if turn > 1 else "warm-up", side, "SELECT count(*) FROM policy.nation")
    if turn % 2 == 0:
        for name in ["rows", *MASKS]:
            admin.sql(f"DROP POLICY {name} ON policy.lineitem")
    else:
        create_policies()
OUTPUT.write_text("\n".join(lines))

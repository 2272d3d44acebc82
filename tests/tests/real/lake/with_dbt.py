"""Alice, who is no administrator, builds the example project on Delta: once from nothing, and once after changes."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from common import SCHEMA, alice, create_schemas
from libra_kit import equal, run_cases
from libra_kit.users import remote, rest


def build(directory, steps, *options):
    project = Path(__file__).resolve().parents[4] / "deploy/examples/dbt"
    command = [Path(sys.executable).with_name("dbt"), "build", "--project-dir", project, "--profiles-dir", project]
    command += ["--target-path", directory, "--log-path", directory, "--vars", "{format: delta, readers: [bob]}", *options]
    variables = os.environ | {"SHOP_SCHEMA": SCHEMA, "SPARK_REMOTE": remote("alice"), "PYTHONWARNINGS": "ignore"}
    printed = subprocess.run(command, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    print(printed)
    assert f"PASS={steps} WARN=0 ERROR=0" in printed


def dbt_builds_seeds_a_snapshot_and_an_incremental_model():
    create_schemas("spark_catalog")
    with tempfile.TemporaryDirectory() as directory:
        build(directory, 8)
        # Order 1 is gone from the source. Only a merge keeps it in the model.
        alice(f"INSERT OVERWRITE {SCHEMA}.raw_orders VALUES (2, 2, 700, 'paid', 3), (3, 1, 100, 'paid', 3)")
        build(directory, 6, "--exclude-resource-type", "seed")
    equal(rest("bob")(f"SELECT * FROM {SCHEMA}.customers ORDER BY name"), [("Ada", 6), ("Bruno", 7)])
    states = alice(f"SELECT state, dbt_valid_to IS NULL FROM {SCHEMA}.order_states WHERE id = 2 ORDER BY state")
    equal(states, [("open", False), ("paid", True)])


run_cases([(dbt_builds_seeds_a_snapshot_and_an_incremental_model,)])

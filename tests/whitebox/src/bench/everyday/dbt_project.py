"""A dbt project on Delta. Of each five models, two are views, two are tables, and one is merged. Two of them have a test."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

from cases import SALES

DAYS_AND_REGIONS = "{{{{ ref('daily_{n}') }}}} d JOIN {{{{ ref('regions_{n}') }}}} r USING (region)"
MODELS = {
    "staged": ("view", "SELECT id, region, amount + {n} AS amount, day FROM {{{{ source('raw', 'sales') }}}} WHERE id % 7 <> {n} % 7"),
    "daily": ("table", "SELECT day, region, count(*) AS orders, sum(amount) AS total FROM {{{{ ref('staged_{n}') }}}} GROUP BY day, region"),
    "regions": ("incremental", "SELECT region, sum(total) AS total FROM {{{{ ref('daily_{n}') }}}} GROUP BY region"),
    "shares": ("table", f"SELECT day, region, d.total * 1000000 DIV r.total AS share FROM {DAYS_AND_REGIONS}"),
    "best": ("view", "SELECT region, max(share) AS share FROM {{{{ ref('shares_{n}') }}}} GROUP BY region"),
}
TESTS = {"regions": "unique", "shares": "not_null"}


class Project:
    """Its source and its models are in one schema, on one server. dbt reads YAML, so JSON will do."""

    def __init__(self, directory, models, client, schema):
        self.directory, self.client, self.schema = directory, client, schema
        self.names = [f"{kind}_{number}" for number in range(models) for kind in MODELS][:models]
        (directory / "models").mkdir(parents=True)
        tests = []
        for name in self.names:
            kind, number = name.split("_")
            materialized, text = MODELS[kind]
            config = f"materialized='{materialized}', file_format='delta', incremental_strategy='merge', unique_key='region'"
            (directory / f"models/{name}.sql").write_text(f"{{{{ config({config}) }}}}\n{text.format(n=number)}")
            tests += [{"name": name, "columns": [{"name": "region", "data_tests": [TESTS[kind]]}]}] if kind in TESTS else []
        source = {"name": "raw", "schema": schema, "tables": [{"name": "sales"}]}
        (directory / "models/schema.yml").write_text(json.dumps({"sources": [source], "models": tests}))
        project = {"name": "shop", "profile": "shop", "flags": {"send_anonymous_usage_stats": False}}
        (directory / "dbt_project.yml").write_text(json.dumps(project))
        client.rows(f"CREATE SCHEMA {schema}")
        client.rows(f"CREATE TABLE {schema}.sales USING delta AS {SALES}")

    def build(self, settings):
        """Returns the seconds of `dbt build`. Each test reads a new version of its table, so no cache can answer it."""
        output = {"type": "spark", "method": "thrift", "host": "127.0.0.1", "port": self.client.port, "user": "analyst"}
        output |= {"schema": self.schema, "threads": 4, "server_side_parameters": settings}
        (self.directory / "profiles.yml").write_text(json.dumps({"shop": {"target": "it", "outputs": {"it": output}}}))
        command = [Path(sys.executable).with_name("dbt"), "build", "--profiles-dir", "."]
        began = time.perf_counter()
        ended = subprocess.run(command, cwd=self.directory, env=os.environ | {"PYTHONWARNINGS": "ignore"}, capture_output=True, text=True)
        assert ended.returncode == 0, ended.stdout[-4000:] + ended.stderr
        return time.perf_counter() - began

    def results(self):
        return sorted(self.client.rows(f"SELECT * FROM {self.schema}.{self.names[-1]}"))

"""dbt-fabricspark in local mode, unchanged, while coordinators are killed between two calls.

with_dbt.py FOLDER NODES SECONDS: see proxy.py for the last two.
"""

import json
import pathlib
import subprocess
import sys

import proxy

FOLDER = pathlib.Path(sys.argv[1])
PORT = proxy.start(sys.argv[2], float(sys.argv[3]))
FILES = {
    "dbt_project.yml": {
        "name": "shop",
        "version": "1.0.0",
        "profile": "shop",
        "flags": {"send_anonymous_usage_stats": False},
        "models": {"shop": {"+materialized": "table", "+file_format": "parquet"}},
        "seeds": {"shop": {"+file_format": "parquet"}},
    },
    "profiles.yml": {
        "shop": {
            "target": "dev",
            "outputs": {
                "dev": {
                    "type": "fabricspark",
                    "method": "livy",
                    "livy_mode": "local",
                    "livy_url": f"http://127.0.0.1:{PORT}",
                    "session_id_file": str(FOLDER / "session"),
                    "lakehouse": "shop",
                    "schema": "shop",
                    "threads": 2,
                    "poll_wait": 1,
                    "spark_config": {"name": "shop"},
                }
            },
        }
    },
    "models/schema.yml": {
        "version": 2,
        "models": [{"name": "orders", "columns": [{"name": "id", "data_tests": ["unique", "not_null"]}]}],
    },
}
for name, content in FILES.items():
    path = FOLDER / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(json.dumps(content))  # also YAML
(FOLDER / "seeds").mkdir()
(FOLDER / "seeds/names.csv").write_text("shop,name\n0,north\n1,south\n2,west\n")
(FOLDER / "models/orders.sql").write_text(
    "select id, id % 3 as shop, cast(id * 1.5 as decimal(10, 2)) as price from range(100)"
)
(FOLDER / "models/shops.sql").write_text(
    "select shop, count(*) as n, sum(price) as total from {{ ref('orders') }} group by shop"
)

command = [pathlib.Path(sys.executable).with_name("dbt"), "build", "--profiles-dir", FOLDER]
runs = 0
while runs < 2 or proxy.kills < 3:  # later runs use the session of the first one again
    assert runs < 20, f"only {proxy.kills} kills in {runs} runs"
    subprocess.run(command, cwd=FOLDER, check=True)
    runs += 1

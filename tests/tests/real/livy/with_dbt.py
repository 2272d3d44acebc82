"""An unchanged dbt-fabricspark builds the example project, while coordinators are killed between two calls.

with_dbt.py DIRECTORY NODES SECONDS: see proxy.py for the last two.
"""

import os
import pathlib
import shutil
import subprocess
import sys

import proxy

DIRECTORY = pathlib.Path(sys.argv[1])
PORT = proxy.start(sys.argv[2], float(sys.argv[3]))
# The adapter writes the id of its session into the project.
shutil.copytree(pathlib.Path(__file__).resolve().parents[4] / "deploy/examples/dbt", DIRECTORY, dirs_exist_ok=True)
os.environ["LIVY_URL"] = f"http://127.0.0.1:{PORT}"

command = [pathlib.Path(sys.executable).with_name("dbt"), "build", "--target", "livy"]
runs = 0
while runs < 2 or proxy.kills < 3:  # later runs use the session of the first one again
    assert runs < 20, f"only {proxy.kills} kills in {runs} runs"
    subprocess.run(command, cwd=DIRECTORY, check=True)
    runs += 1

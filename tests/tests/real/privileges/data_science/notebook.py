"""Runs the cells of the example notebook for data scientists, as a user who has only a schema and PYTHON."""

import json
import os
from pathlib import Path

from libra_kit import DENIED, equal, fails, run_cases
from libra_kit.users import REST, TOKENS, remote, rest, session
from pyspark.ml import PipelineModel
from scientist import HOME, REPOSITORY, grant_schema_and_python

NOTEBOOK = REPOSITORY / "deploy/examples/notebook/rents.ipynb"
variables, bob = {"__name__": "__main__"}, rest("bob")


def run_cell(name, lines):
    exec(compile("".join(lines), name, "exec"), variables)


def the_results_are_right():
    equal(dict(variables["slopes"].round().values), {"Harbour": 15, "Hillside": 10, "Old Town": 20})
    equal(variables["balconies"], 200)
    equal(bob("SELECT count(*), count_if(abs(prediction - rent) < 60) FROM lab.predicted_rents"), [(600, 600)])


def the_home_directory_keeps_the_model_from_other_users():
    path = str(HOME / "rent-model")
    variables["model"].write().overwrite().save(path)
    equal(PipelineModel.load(path).transform(variables["flats"]).count(), 600)
    fails(lambda: session("alice").read.text(f"{path}/metadata").collect(), DENIED)


def the_user_still_lacks_code():
    fails(lambda: bob("SELECT reflect('java.lang.Math', 'abs', -1)"), DENIED)


grant_schema_and_python("lab")
programs = f"{Path(os.environ['LIBRA_TEST_BIN']).parent}:{os.environ['PATH']}"
os.environ.update(PATH=programs, LIBRA_URL=REST, LIBRA_TOKEN=TOKENS["bob"], SPARK_REMOTE=remote("bob"))
cells = [cell for cell in json.loads(NOTEBOOK.read_text())["cells"] if cell["cell_type"] == "code"]
*work, close = [(run_cell, cell["id"], cell["source"]) for cell in cells]
run_cases([*work, the_results_are_right, the_home_directory_keeps_the_model_from_other_users, the_user_still_lacks_code, close])

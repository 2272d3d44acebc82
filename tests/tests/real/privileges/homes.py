"""Home directories and managed checkpoints of Alice and Bob, who have no grant of PATH or CODE.

The script runs twice with one catalog, each time on a new Spark server. The last argument is the number of the run.
"""

import sys
import tempfile

from libra_kit import DENIED, equal, fails, run_cases
from libra_kit.users import remote, rest, session
from pyspark.ml import Pipeline, PipelineModel
from pyspark.ml.classification import DecisionTreeClassifier
from pyspark.ml.feature import VectorAssembler
from pyspark.sql import SparkSession

RUN = int(sys.argv[-1])
# ML uses the first session of the process.
bob = SparkSession.builder.remote(remote("bob")).config("spark.sql.shuffle.partitions", 1).create()
admin, alice = rest("admin"), session("alice")
HOME = bob.sql("SELECT home_directory()").first()["home_directory()"]
admin("CREATE SCHEMA IF NOT EXISTS lab")
admin("GRANT CREATE ON SCHEMA lab TO bob")


def each_user_gets_the_own_home_also_from_a_cache():
    for user in ["bob", "bob", "bob", "alice", "alice", "bob"]:
        answer = str(rest(user)("SELECT home_directory() FROM range(1)"))
        assert HOME.removesuffix("bob") + user in answer, answer


def only_bob_reads_and_writes_his_files():
    rows = bob.range(0, 2, 1, 1).selectExpr("string(id) value", "'a/*' part")
    for name in ["csv", "json", "orc", "parquet", "text", "xml"]:
        path = f"{HOME}/{name}"
        rows.write.save(path, name, "overwrite", "part", rowTag="row")
        equal(bob.read.load(path, name, rowTag="row").count(), 2)
        fails(lambda: alice.read.load(path, name, rowTag="row").count(), DENIED)
        fails(lambda: alice.range(1).write.save(path, name, "overwrite"), DENIED)


def bob_saves_replaces_and_loads_a_model():
    rows = bob.range(0, 4, 1, 1).selectExpr("id", "double(id > 1) label")
    model = Pipeline(stages=[VectorAssembler(inputCols=["id"], outputCol="features"), DecisionTreeClassifier()]).fit(rows)
    for _ in range(2):
        model.write().overwrite().save(f"{HOME}/model")
    equal(PipelineModel.load(f"{HOME}/model").transform(rows).where("label = prediction").count(), 4)
    for other in ["", "/../alice/model", "/../_checkpoints/bob"]:
        fails(lambda: model.write().overwrite().save(HOME + other), DENIED)


def a_stream_resumes_with_its_state_and_runs_only_once():
    with tempfile.NamedTemporaryFile("w") as file:
        print(f"always\n{RUN}", file=file, flush=True)
        bob.copyFromLocalToFs(file.name, f"{HOME.removeprefix('file:')}/inbox/{RUN}.txt")
    start = lambda spark: spark.readStream.text(f"{HOME}/inbox").distinct().writeStream.toTable("lab.lines")
    query = start(bob)
    query.processAllAvailable()
    fails(lambda: start(session("bob")), "LIBRA_CHECKPOINT_IN_USE")
    fails(lambda: start(alice), DENIED)
    # A notebook runs its cell again.
    again = start(bob)
    equal((again.id, query.isActive), (query.id, False))
    again.processAllAvailable()
    again.stop()
    equal(sorted(it.value for it in bob.table("lab.lines").collect()), ["1", "2"][:RUN] + ["always"])


FIRST = [each_user_gets_the_own_home_also_from_a_cache, only_bob_reads_and_writes_his_files, bob_saves_replaces_and_loads_a_model]
run_cases((FIRST if RUN == 1 else []) + [a_stream_resumes_with_its_state_and_runs_only_once])

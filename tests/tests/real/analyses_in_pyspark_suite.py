"""While PySpark's own Connect tests of DataFrames, readers and ML run, each Spark job belongs to a statement.

The listener is Spark's own event log, and the statements are those of the history. So the check uses nothing of the
plug-in's guard. The arguments after those of `libra_kit.users`: the directory of the event log, and Spark's own address.
"""

import json
import os
import runpy
import sys
import tempfile
import zipfile
from pathlib import Path

import pyspark
from libra_kit import equal, spark_session, wait_until
from libra_kit.users import CONNECT, TOKENS, api

EVENTS, SPARK = Path(sys.argv[5]), sys.argv[6]
MODULES = ["test_parity_dataframe", "test_parity_group", "test_parity_stat", "test_parity_readwriter", "test_parity_datasources"]
MODULES += [f"pyspark.ml.tests.connect.test_parity_{name}" for name in ("feature", "regression", "stat", "evaluation")]
SUITE = runpy.run_path(str(Path(__file__).parents[2] / "checks/pyspark_suite.py"))
SPARK_HOME = Path(pyspark.__file__).parent
PYTHON = f"{os.environ['LIBRA_TEST_CLIENTS']}/bin/python"
DIRECT_MARK = "spark.test.sentPastLibra"


def statements():
    """Returns the whole history by operation id."""
    found, after = {}, ""
    while after is not None:
        page = api("admin").call("GET", f"statements?limit=1000{after and '&after=' + after}")
        found |= {it["operationId"]: it for it in page["statements"]}
        after = page.get("next")
    return found


def jobs():
    """Returns the properties of all jobs so far. Spark reports a job without partitions too, although nothing runs."""
    [log] = [path for path in EVENTS.iterdir() if not path.name.startswith(".")]
    with log.open(encoding="utf-8", errors="replace") as lines:
        starts = [json.loads(line) for line in lines if line.startswith('{"Event":"SparkListenerJobStart"') and line.endswith("\n")]
    return [start["Properties"] | {"stage": start["Stage Infos"][0]["Stage Name"]} for start in starts if start["Stage Infos"]]


def is_direct(job):
    return job.get(DIRECT_MARK) == "true"


with tempfile.TemporaryDirectory() as files:
    zipfile.ZipFile(SPARK_HOME / "python/lib/pyspark.zip").extractall(files)
    os.environ.update(SPARK_HOME=str(SPARK_HOME), TMPDIR=files, LIBRA_TOKEN=TOKENS["bob"])
    verdicts = {}
    for module in MODULES:
        of_module = SUITE["run"](module, CONNECT.split(":")[1], Path(files), 1800, PYTHON)
        print(f"{module}: {SUITE['counts'](of_module)}", flush=True)
        assert "passed" in of_module.values(), of_module
        verdicts |= of_module
# Some tests fail on any remote server, for example because their data is not in the package.
failures = {name: verdict[:300] for name, verdict in verdicts.items() if verdict.startswith("failed")}
print(*failures.items(), sep="\n")
equal([name for name, verdict in verdicts.items() if "LIBRA_" in verdict], [], "tests that Libra has failed")

# This analysis bypasses the coordinator, so the check must find its jobs. They also mark the end of the log.
direct = spark_session(SPARK)
direct.conf.set(DIRECT_MARK, "true")
equal(direct.range(1).groupBy().pivot("id").count().columns, ["0"])
wait_until("the log has the last job", lambda: any(map(is_direct, jobs())))

history, all_jobs = statements(), jobs()
strays = [job for job in all_jobs if job.get("libra.operation") not in history]
analyses = {key for key, it in history.items() if (it.get("description") or it["code"]).startswith("AnalyzePlan")}
of_analyses = sum(job.get("libra.operation") in analyses for job in all_jobs)
print(f"{SUITE['counts'](verdicts)}; {len(history)} statements, {len(analyses)} of them analyses")
print(f"{len(all_jobs)} jobs: {of_analyses} of analyses, {len(strays)} without a statement, {sum(map(is_direct, all_jobs))} sent past Libra")
assert any(map(is_direct, strays)), "the check has missed the jobs that bypassed Libra"
equal([job["stage"] for job in strays if not is_direct(job)], [], "jobs without a statement")
assert of_analyses > 0, "no analysis has needed a job"

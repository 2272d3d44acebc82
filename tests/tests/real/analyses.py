"""An analysis that needs a Spark job is a statement of Alice's pool. Each case builds on the one before it.

The argument after those of `libra_kit.users`: the URL of Spark's web UI.
"""

import sys
import tempfile
import uuid
from concurrent.futures import ThreadPoolExecutor

from libra_kit import equal, fails, fetch_json, run_cases, wait_until
from libra_kit.users import api, session, shell

# Other tests use the same Spark.
TABLE = f"pay_{uuid.uuid4().hex}"
admin, alice = api("admin"), api("alice")
spark = session("alice")
background = ThreadPoolExecutor()
file = tempfile.NamedTemporaryFile("w", suffix=".json")
print('{"found": 1}', file=file, flush=True)


def set_pool(options):
    shell(f"libra admin pools set analysts --users alice --default-for-users alice {options}")


def history():
    return alice.call("GET", "statements")["statements"]


def pivot(key="name", client=spark):
    return client.table(TABLE).selectExpr(f"{key} AS k").groupBy().pivot("k").count().columns


def endless_pivot(client=spark):
    return pivot("reflect('java.lang.Thread', 'sleep', 600000L)", client)


def has_job_in_spark(statement):
    applications = f"{sys.argv[5].rstrip('/')}/api/v1/applications"
    [application] = fetch_json("GET", applications)
    jobs = fetch_json("GET", f"{applications}/{application['id']}/jobs?status=running")
    return any(job.get("jobGroup") == statement["operationId"] for job in jobs)


def start_endless_pivot(client=spark):
    """Returns the future of its columns, and its statement, when Spark runs its job."""
    wait_until("the earlier statements have ended", lambda: not alice.statements("running"))
    columns = background.submit(endless_pivot, client)
    [running] = wait_until("it runs", lambda: alice.statements("running"))
    wait_until("its job runs", lambda: has_job_in_spark(running))
    return columns, running


def an_analysis_without_a_job_is_no_statement():
    set_pool("--max-core-seconds-per-day 360000")
    admin.sql(f"CREATE TABLE {TABLE} USING parquet AS SELECT /*+ COALESCE(1) */ * FROM VALUES ('ann'), ('bob') AS t(name)")
    equal(spark.table(TABLE).columns, ["name"])
    equal(spark.sql(f"SELECT count(*) AS n FROM {TABLE}").columns, ["n"])
    equal(history(), [])


def a_pivot_is_in_the_history_with_its_table_and_usage():
    equal(pivot(), ["ann", "bob"])
    [statement] = history()
    statement = alice.ended(statement)
    equal((statement["state"], statement["pool"]), ("succeeded", "analysts"))
    wait_until("its table", lambda: statement["jobId"] in shell(f"libra admin statements list --table {TABLE}").split())
    wait_until("its usage", lambda: alice.current(statement).get("usage", {}).get("coreSeconds"))


def no_plan_runs_under_the_id_of_an_analysis():
    from pyspark.sql.connect import proto

    request = spark.client._execute_plan_request_with_metadata(history()[0]["operationId"])
    request.plan.root.range.CopyFrom(proto.Range(end=1, step=1))
    fails(lambda: list(spark.client._stub.ExecutePlan(request, metadata=spark.client._builder.metadata())), "a new random UUID")


def schema_inference_is_a_statement():
    before = len(history())
    equal(spark.read.json(file.name).columns, ["found"])
    equal(len(history()), before + 1)
    query = f"SELECT * FROM json.`{file.name}`"
    spark.sql(query)
    checked = alice.ended(history()[0])
    equal((checked["code"], checked["state"]), (query, "succeeded"))


def it_waits_in_a_paused_pool():
    shell("libra admin pools pause analysts")
    columns = background.submit(pivot)
    [queued] = wait_until("it is queued", lambda: alice.statements("queued"))
    equal(queued["waitingFor"]["reason"], "pool-paused")
    equal(spark.table(TABLE).columns, ["name"])
    shell("libra admin pools resume analysts")
    equal(columns.result(), ["ann", "bob"])


def it_can_be_cancelled():
    columns, running = start_endless_pivot()
    equal(alice.ended(alice.cancel(running))["state"], "cancelled")
    fails(lambda: columns.result(120), "CANCEL")


def its_job_ends_when_the_client(action):
    client = session("alice")
    _, running = start_endless_pivot(client)
    {"releases its session": client.client.release_session, "disconnects": client.client._channel.close}[action]()
    wait_until("its job has ended", lambda: not has_job_in_spark(running))


def it_is_stopped_after_max_run_seconds():
    set_pool("--max-run-seconds 1")
    fails(lambda: background.submit(endless_pivot).result(120), "maxRunSeconds")
    equal(alice.ended(history()[0])["state"], "failed")


def it_is_refused_beyond_the_budget():
    def used():
        [pool] = [it for it in alice.call("GET", "pools")["pools"] if it["name"] == "analysts"]
        return pool.get("coreSecondsToday", 0)

    set_pool("--max-run-seconds 600")
    columns, _ = start_endless_pivot()
    wait_until("the analyses have used a second", lambda: used() >= 1)
    spark.interruptAll()
    fails(lambda: columns.result(120), "CANCEL")
    set_pool("--max-core-seconds-per-day 1")
    for analyze in (pivot, lambda: spark.read.json(file.name).columns, lambda: spark.sql(f"FROM json.`{file.name}` SELECT *")):
        fails(analyze, "resets at 00:00 UTC")
    equal(spark.table(TABLE).columns, ["name"])
    admin.sql(f"DROP TABLE {TABLE}")


run_cases(
    [
        an_analysis_without_a_job_is_no_statement,
        a_pivot_is_in_the_history_with_its_table_and_usage,
        no_plan_runs_under_the_id_of_an_analysis,
        schema_inference_is_a_statement,
        it_waits_in_a_paused_pool,
        it_can_be_cancelled,
        (its_job_ends_when_the_client, "releases its session"),
        (its_job_ends_when_the_client, "disconnects"),
        it_is_stopped_after_max_run_seconds,
        it_is_refused_beyond_the_budget,
    ]
)

"""Reservations and preemption on two cores and a reserved one. Long tasks sleep until they are cancelled."""

import json
import os
import subprocess
import time

from adbc_driver_flightsql import dbapi
from libra_kit import IS_LONG, fails, run_cases, wait_until
from libra_kit.pools import api, cancel_all, run, running_tasks, session, set_pool, submit, until_tasks

# A small query would borrow the reserved core. This query has one ordinary task, and returns 1.
NOT_SMALL = "SELECT 1 + spark_partition_id()"


def sleeping(tasks, ms=3_600_000, rows_per_task=1):
    return f"SELECT id, reflect('java.lang.Thread', 'sleep', {ms}L) AS nothing FROM range(0, {tasks * rows_per_task}, 1, {tasks})"


def admin(*words):
    command = [os.environ["PROGRAM"], "admin", "--endpoint", f"127.0.0.1:{os.environ['GRPC_PORT']}", *words]
    return " ".join(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout.split())


def until_waits(statement, words=""):
    def look():
        waiting = api.current(statement).get("waitingFor", {})
        return waiting.get("reason") == "core" and words in waiting.get("message", "") and waiting

    return wait_until(f"{statement['jobId']} waits for a core ({words})", look)


def take_cores(sql):
    statement = submit(sql, "low-priority")
    until_tasks(2)
    return statement


def an_interactive_query_gets_a_reserved_slot_and_core_under_load():
    take_cores(sleeping(5))
    for _ in range(11):
        submit(sleeping(5), "low-priority")
    assert len(api.statements("running")) == 9
    assert run("SELECT id % 2, count(*) FROM range(10) GROUP BY 1 ORDER BY 1", "interactive") == [[0, 5], [1, 5]]
    assert session("interactive").range(3).count() == 3
    assert run(NOT_SMALL, "interactive") == [[1]]
    until_tasks(2)
    set_pool("interactive", reservedSlots=0, reservedCores=0)
    until_tasks(3)
    wait_until("the reserved slot is taken", lambda: len(api.statements("running")) == 10)
    assert set_pool("interactive", reservedSlots=None, reservedCores=None)["reservedCores"] == 1


def commands_need_no_core():
    run("CREATE TABLE orders (id INT) USING parquet")
    take_cores(sleeping(2))
    spark = session("default")
    for sql in ["SHOW TABLES", "SHOW SCHEMAS", "DESCRIBE orders", "SET my.key=1", "SET -v", "EXPLAIN SELECT * FROM orders", "USE default"]:
        assert bool(run(sql)) == bool(spark.sql(sql).collect()) == (sql != "USE default"), sql
    with dbapi.connect(f"grpc+tcp://127.0.0.1:{os.environ['FLIGHT_PORT']}", autocommit=True) as flight:
        assert "'column_name': 'id'" in str(flight.adbc_get_objects().read_all().to_pylist())
        assert flight.adbc_get_table_schema("orders").names == ["id"]
    assert json.loads(api.page("/sql/names?session=default&in=[%22spark_catalog%22,%22default%22]")) == [{"name": "orders", "type": "table"}]


def a_waiting_statement_reports_the_statements_that_block_it():
    holder = take_cores(sleeping(2))["jobId"]
    waiter = submit(NOT_SMALL)
    job = waiter["jobId"]
    assert until_waits(waiter)["jobIds"] == [holder]
    assert f"core, in use by {holder}" in admin("statements", "show", job)
    assert f"the cores are in use by {holder}" in api.page(f"/statements/{job}")
    overview = api.page("/")
    assert "<dt>Running</dt><dd>1</dd>" in overview and '<dt>Waiting</dt><dd>1<span class="muted"> (1 for a core)' in overview
    running, waiting = overview.split('id="waiting"')
    assert f'id="{holder}"' in running and f'id="{job}"' in waiting and f"the cores are in use by {holder}" in waiting
    listed = api.page("/statements?show=waiting")
    assert f'id="{job}"' in listed and f'id="{holder}"' not in listed and 'data-state="waiting"' in listed
    assert 'libra_pool_waiting_for_core{pool="default"} 1' in api.page("/actuator/prometheus")
    api.call("POST", f"statements/{holder}/cancel")
    assert api.rows_of(waiter) == [[1]]
    wait_until("the usage has the wait", lambda: api.current(waiter).get("usage", {}).get("coreWaitSeconds"))


def the_profile_adds_up_the_waits_of_all_stages():
    submit(sleeping(1), "low-priority")
    until_tasks(1)
    take_cores(sleeping(200, ms=2_000))
    sql = "range(0, 1, 1, 1)"
    for _ in range(4):
        sql = f"(SELECT max(id) AS id FROM (SELECT /*+ REPARTITION(2, id) */ id FROM {sql}) GROUP BY id)"
    api.rows_of(waiter := submit(sql))
    profile = api.call("GET", f"statements/{waiter['jobId']}/profile")
    longest = max(it["waitMs"] for it in profile["stages"])
    assert 2 * longest < profile["timeMs"] and "no free core" in profile["slowestStep"], profile


def a_long_interactive_statement_yields_the_reserved_core_to_new_queries():
    holder = take_cores(sleeping(2))
    long = submit(sleeping(10_000, ms=500), "interactive")
    wait_until("13 s of work on the reservation", lambda: api.current(long).get("usage", {}).get("tasks", 0) >= 26)
    assert run(NOT_SMALL, "interactive") == [[1]]
    api.cancel(holder)
    wait_until("one core stays free", lambda: all(time.sleep(0.1) or running_tasks() <= 2 for _ in range(15)))


def a_barrier_stage_that_needs_the_reservation_fails():
    spark = session("low-priority")

    def barrier(tasks):
        return spark.range(0, tasks, 1, tasks).mapInArrow(lambda batches: batches, "id LONG", barrier=True).collect()

    assert len(barrier(2)) == 2
    fails(lambda: barrier(3), "needs 3 cores at once, but pool low-priority can use only 2")


def tasks_that_are_unsafe_to_retry_are_not_preempted():
    assert "after 0.5 s" in admin("pools", "set", "high-priority", "--preempt-after-seconds", "0.5")
    run(f"CACHE LAZY TABLE cached AS {sleeping(2, ms=3_000_000)}")
    spared = {
        "code of a user": sleeping(2),
        "InMemoryTableScan": "SELECT max(nothing) FROM cached",
        # Spark does not sort a single row.
        "Sort": f"{sleeping(2, rows_per_task=2)} SORT BY nothing",
        "Generate": f"SELECT explode(array(nothing, '')) FROM ({sleeping(2)})",
        # The broadcast has one task. `take_cores` would mistake two for those of the join.
        "BroadcastNestedLoopJoin": f"SELECT /*+ BROADCAST(b) */ * FROM ({sleeping(2)}) a JOIN range(5, 7, 1, 1) b ON a.id < b.id",
        "a write": f"INSERT INTO orders SELECT length(nothing) FROM ({sleeping(2)})",
    }
    for why, sql in spared.items():
        take_cores(sql)
        until_waits(submit(NOT_SMALL, "high-priority"), why)
        cancel_all()
        run("SET spark.libra.repeatQueriesWithCode = true")


def a_task_is_preempted_at_most_three_times():
    victim = take_cores(sleeping(2))
    # Each task is killed three times.
    for kills in range(1, 7):
        assert run(NOT_SMALL, "high-priority") == [[1]]
        wait_until("the usage has the kill", lambda: api.current(victim).get("usage", {}).get("preemptedTasks") == kills)
        until_tasks(2)
    until_waits(submit(NOT_SMALL, "high-priority"), "started again 3 times")
    usage = api.current(victim)["usage"]
    assert usage["failedTasks"] == usage["tasks"] == 0 < usage["preemptedCoreSeconds"], usage
    assert "after" not in admin("pools", "set", "high-priority", "--preempt-after-seconds", "never")


def doctor_warns_when_reservations_are_capped():
    said = admin("doctor")
    assert "shrink" not in said and "reserved slots are reduced" not in said, said
    set_pool("high-priority", reservedSlots=9, reservedCores=2)
    said = admin("doctor")
    assert "half of its 3 cores, so the reserved cores shrink from 3 to 1" in said and "5 of 9 for high-priority" in said, said
    for pool in ["high-priority", "interactive"]:
        set_pool(pool, reservedCores=0)
    assert "no pool has reserved cores" in admin("doctor")


def each_on_idle_spark(*cases):
    for case in cases:
        yield case
        cancel_all()


LONG = [
    the_profile_adds_up_the_waits_of_all_stages,
    a_long_interactive_statement_yields_the_reserved_core_to_new_queries,
    a_barrier_stage_that_needs_the_reservation_fails,
]
SHORT = [
    commands_need_no_core,
    a_waiting_statement_reports_the_statements_that_block_it,
    tasks_that_are_unsafe_to_retry_are_not_preempted,
    a_task_is_preempted_at_most_three_times,
    doctor_warns_when_reservations_are_capped,
]
# The first case also warms Spark up.
run_cases(each_on_idle_spark(an_interactive_query_gets_a_reserved_slot_and_core_under_load, *(LONG if IS_LONG else SHORT)))

"""Alice and Bob on a server with Comet. See `libra_kit.users` for the arguments."""

import time

from libra_kit.checks import equal, eventually, fails, long_only, run_cases, wait_until
from libra_kit.clients import DENIED, fetch_json
from libra_kit.users import api, shell

ROWS = 1_000_000
# Without Comet's setting, the task reaper would have ended the executor by then.
REAPED_AFTER_SECONDS = 8
admin, alice, bob = map(api, ["admin", "alice", "bob"])
SPARK = f"http://127.0.0.1:{admin.sql('SET spark.ui.port')[0][1]}/api/v1/applications/{admin.sql('SET spark.app.id')[0][1]}"


def create(table, query):
    admin.sql(f"CREATE TABLE {table} USING parquet AS {query}")
    for user in ("alice", "bob"):
        admin.sql(f"GRANT SELECT ON {table} TO {user}")


def operators(user, statement):
    plan = user.call("GET", f"statements/{statement['jobId']}/profile")["plan"]
    return [operator for step in plan for operator in step["operators"] if operator.get("name")]


def until_operator(user, statement, name):
    wait_until(name, lambda: any(it["name"].startswith(name) for it in operators(user, statement)), 30)


def usage(user, statement):
    return wait_until("the usage", lambda: user.current(statement).get("usage"))


def users_share_a_result_until_the_table_or_a_setting_of_comet_changes():
    def check(user, total, is_hit):
        statement = user.run("SELECT sum(n) FROM numbers")
        equal((user.rows_of(statement), statement["cache"]["hit"]), ([[total]], is_hit), statement["cache"])
        return statement

    create("numbers", "SELECT 1 AS n")
    until_operator(alice, check(alice, 1, False), "CometNativeScan")
    check(bob, 1, True)
    admin.sql("INSERT INTO numbers VALUES (2)")
    check(bob, 3, False)
    check(alice, 3, True)
    bob.sql("SET spark.comet.enabled = false")
    check(bob, 3, False)
    bob.sql("RESET spark.comet.enabled")


def the_profile_has_the_keys_conditions_and_rows_of_native_operators():
    create("customers", "SELECT id, id % 2 AS region FROM range(0, 10, 1, 1)")
    statement = alice.run("SELECT region, count(*) FROM orders o JOIN customers c ON customer = c.id WHERE o.id < 700 GROUP BY region")
    equal(sorted(alice.rows_of(statement)), [[0, 350], [1, 350]])

    def shown(name, field):
        return [it.get(field) for it in operators(alice, statement) if it["name"] == name]

    eventually(lambda: shown("CometBroadcastHashJoin", "rows"), [700], "the rows of the join")
    equal(shown("CometBroadcastHashJoin", "what"), ["joining `orders` with `customers` on `customer`"])
    equal(shown("CometHashAggregate", "what"), ["grouping by `region`"] * 2)
    assert shown("CometBroadcastHashJoin", "detail")[0].startswith("broadcast hash join (inner)")
    assert any("(id < 700)" in it for it in shown("CometFilter", "detail"))


def a_native_scan_is_charged_like_that_of_spark():
    switches = ("spark.comet.enabled", "spark.libra.smallQueries.enabled")
    for key in switches:
        bob.sql(f"SET {key} = false")
    native, plain = (user.run("SELECT sum(id) FROM orders") for user in (alice, bob))
    for key in switches:
        bob.sql(f"RESET {key}")
    equal(alice.rows_of(native), bob.rows_of(plain))
    until_operator(alice, native, "CometNativeScan")
    until_operator(bob, plain, "Scan parquet")
    # The report of a running statement lacks tasks.
    eventually(lambda: [usage(alice, native)["tasks"], usage(bob, plain)["tasks"]], [2, 2], "the tasks")
    native, plain = usage(alice, native), usage(bob, plain)
    print(native, plain)
    assert native["readBytes"] > ROWS and native["coreSeconds"] > 0 and native["shuffleBytes"] > 0, native
    assert 0.8 < native["readBytes"] / plain["readBytes"] < 1.25, (native, plain)


def a_native_operator_sees_no_hidden_value():
    create("pay", "SELECT /*+ COALESCE(1) */ * FROM VALUES ('bob', '11', 'a'), ('alice', 'SECRET', 'b') t(owner, pin, note)")
    admin.sql("CREATE POLICY own ON pay ROW FILTER (owner = current_user())")
    admin.sql("CREATE POLICY stars ON pay COLUMN MASK note USING ('*')")
    equal(alice.sql("SELECT pin, note FROM pay"), [["SECRET", "*"]])
    equal(bob.sql("SELECT pin, note FROM pay"), [["11", "*"]])
    equal(bob.sql("SELECT pin FROM pay WHERE note = 'a'"), [])
    probe = "SELECT pin FROM pay WHERE CAST(pin AS INT) > 0"
    fails(lambda: alice.sql(probe), "SECRET")
    statement = bob.run(probe)
    equal(bob.rows_of(statement), [["11"]])
    until_operator(bob, statement, "CometFilter")
    equal({it.get("rows") for it in operators(bob, statement)}, {None})
    equal(usage(bob, statement)["readBytes"], 0)
    fails(lambda: bob.sql("SET spark.comet.parquet.rowFilterPushdown.enabled = true"), DENIED)


def the_doctor_says_that_comet_is_not_preempted():
    shell("libra admin pools set high-priority --preempt-after-seconds 5")
    wait_until("the doctor", lambda: "Comet are not preempted" in doctor(), 60)
    said = doctor()
    assert "no result is cached" not in said and "costs no executor" not in said, said


def doctor():
    return " ".join(shell("libra admin doctor || true").split())


@long_only
def a_task_that_ignores_its_cancellation_keeps_its_slot_and_its_executor():
    def executors(field):
        return [it[field] for it in fetch_json("GET", f"{SPARK}/allexecutors") if it["id"] != "driver"]

    # The work grows until it is enough for this machine.
    for copies in (125, 500, 2000, 8000):
        statement = alice.submit(f"SELECT sum(ascii(sha2(repeat(string(id), {copies}), 512))) FROM orders")
        wait_until("the task", lambda: executors("activeTasks") != [0] or alice.current(statement)["state"] == "succeeded")
        # Meanwhile the task reaches its native code.
        equal(bob.sql(f"SELECT count(*) FROM orders WHERE id < {copies}"), [[copies]])
        alice.cancel(statement)
        state, began = alice.ended(statement)["state"], time.monotonic()
        wait_until("a free slot", lambda: not alice.current(statement).get("sparkBusy"))
        seconds = time.monotonic() - began
        print(f"{copies} copies: {state}, and busy for {seconds:.1f} s")
        equal(executors("isActive"), [True], "executors")
        if seconds > REAPED_AFTER_SECONDS:
            return equal(state, "cancelled")
    raise AssertionError("each task has stopped in time: does Comet still need its own killTimeout?")


create("orders", f"SELECT id, id % 10 AS customer FROM range(0, {ROWS}, 1, 1)")
run_cases(
    [
        users_share_a_result_until_the_table_or_a_setting_of_comet_changes,
        the_profile_has_the_keys_conditions_and_rows_of_native_operators,
        a_native_scan_is_charged_like_that_of_spark,
        a_native_operator_sees_no_hidden_value,
        the_doctor_says_that_comet_is_not_preempted,
        a_task_that_ignores_its_cancellation_keeps_its_slot_and_its_executor,
    ]
)

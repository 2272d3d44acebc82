"""An operator limits the scans of a pool, and cancels statements. Alice must learn what has happened, on each port.

The arguments after those of `libra_kit.users`: the addresses of the ports for Thrift and Livy.
"""

import functools
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor

from libra_kit import equal, fails, ports, run_cases, users, wait_until

ADDRESSES = {ports.PySpark: users.CONNECT, ports.Adbc: users.FLIGHT, ports.PyHive: sys.argv[5], ports.Livy: sys.argv[6]}
TABLE = f"days_{uuid.uuid4().hex}"
ALL_ROWS = f"SELECT sum(id) FROM {TABLE}"
REFUSAL = ["LIBRA_LIMIT_EXCEEDED", "5 partitions", TABLE, "`limited`", "maxScanPartitions is 2", "partition column day"]
REASON = "it blocks the nightly load"
admin, alice = users.api("admin"), users.api("alice")


@functools.cache
def client(port):
    return port(ADDRESSES[port], "alice", users.TOKENS["alice"], "limited")


def endless():
    return f"SELECT reflect('java.lang.Thread', 'sleep', 600000L), '{uuid.uuid4()}' FROM range(1)"


def running(sql):
    """Waits until a task of the statement runs."""
    marker = sql.split("'")[-2]
    return wait_until(sql, lambda: next((it for it in admin.statements("running") if marker in it["code"] and "progress" in it), None))


def a_scan_over_the_limit_is_refused(port):
    fails(lambda: client(port).run(ALL_ROWS), *REFUSAL)
    equal(client(port).run(f"{ALL_ROWS} WHERE day > 2"), "7")


def a_data_frame_over_the_limit_is_refused():
    days = client(ports.PySpark).spark.table(TABLE)
    for action in (days.collect, days.show, days.toPandas, lambda: days.groupBy().pivot("id").count().columns, days.localCheckpoint):
        fails(action, *REFUSAL)
    equal(days.where("day = 1").count(), 1)


def a_stream_is_not_limited():
    spark = client(ports.PySpark).spark
    rows = spark.readStream.table(TABLE).join(spark.table(TABLE), "id").select("id")
    query = rows.writeStream.format("memory").queryName("streamed").trigger(availableNow=True).start()
    query.awaitTermination()
    equal(spark.table("streamed").count(), 5)


def a_refused_write_has_run_no_task_and_written_nothing():
    for sql in (f"INSERT OVERWRITE {TABLE}_copy {ALL_ROWS}", f"CREATE TABLE {TABLE}_never USING parquet AS TABLE {TABLE}"):
        refused = alice.run(sql, pool="limited")
        equal([refused["error"]["errorClass"], refused["written"], refused.get("usage", {}).get("tasks", 0)], [REFUSAL[0], "no", 0])
    equal(alice.sql(f"TABLE {TABLE}_copy"), [[1]])
    fails(lambda: client(ports.PySpark).spark.table(TABLE).write.saveAsTable(f"{TABLE}_never"), *REFUSAL, "written: no")


def the_limit_follows_a_user_into_another_pool():
    equal(alice.sql(f"{ALL_ROWS} WHERE id >= 0", pool="default"), [[10]])
    users.shell("libra admin pools set limited --default-for-users alice")
    fails(lambda: alice.sql(ALL_ROWS, pool="default"), *REFUSAL[1:])
    assert "maxScanPartitions is 2" in users.tool("alice", "query", sql=ALL_ROWS)
    equal(admin.sql(ALL_ROWS, pool="default"), [[10]])


def a_cancelled_user_learns_who_and_why(port):
    sql = endless()
    with ThreadPoolExecutor() as threads:
        ended = threads.submit(client(port).run, sql)
        job = running(sql)["jobId"]
        admin.call("POST", f"statements/{job}/cancel", {"reason": REASON})
        fails(ended.result, f"was cancelled by admins: {REASON}")


def rest_and_the_console_tell_who_and_why():
    sql = endless()
    alice.submit(sql)
    job = running(sql)["jobId"]
    for bad in ("two\nlines", "x" * 1001):
        fails(functools.partial(admin.call, "POST", f"statements/{job}/cancel", {"reason": bad}), "400", "reason")
    users.shell(f"libra admin statements cancel {job} --reason '<b>{REASON}'")
    ended = alice.ended({"jobId": job, "state": "running"})
    equal([ended["state"], ended["cancelledBy"], ended["cancelReason"]], ["cancelled", "admins", f"<b>{REASON}"])
    assert f"was cancelled by admins: &lt;b&gt;{REASON}" in alice.page(f"/statements/{job}")


def an_agent_learns_who_and_why():
    sql = f"SELECT sum(hash(id)), '{uuid.uuid4()}' FROM range(0, 1000000000000, 1, 1)"
    with ThreadPoolExecutor() as threads:
        answer = threads.submit(users.tool, "alice", "query", sql=sql)
        admin.call("POST", f"statements/{running(sql)['jobId']}/cancel", {"reason": REASON})
        assert f"was cancelled by admins: {REASON}." in answer.result(), answer.result()


def a_revoked_token_is_the_reason_for_its_statements():
    token = users.TOKENS["revoked"] = users.shell("libra admin tokens create --user alice").split()[-1]
    sql = endless()
    users.api("revoked").submit(sql)
    statement = running(sql)
    users.shell(f"libra admin tokens revoke {token.split('_')[1]} --yes")
    ended = alice.ended(statement)
    equal([ended["state"], ended["cancelledBy"], ended["cancelReason"]], ["cancelled", "admins", "its token was revoked"])


users.shell("libra admin pools set limited --weight 1 --min-share 0 --max-scan-partitions 2 --max-scan-bytes 1GiB")
admin.sql(f"CREATE TABLE {TABLE} USING parquet PARTITIONED BY (day) AS SELECT id, id AS day FROM range(0, 5, 1, 1)")
admin.sql(f"CREATE TABLE {TABLE}_copy USING parquet AS SELECT 1L AS total")
run_cases([
    *((a_scan_over_the_limit_is_refused, port) for port in ADDRESSES),
    a_data_frame_over_the_limit_is_refused,
    a_stream_is_not_limited,
    a_refused_write_has_run_no_task_and_written_nothing,
    *((a_cancelled_user_learns_who_and_why, port) for port in ADDRESSES),
    rest_and_the_console_tell_who_and_why,
    an_agent_learns_who_and_why,
    a_revoked_token_is_the_reason_for_its_statements,
    the_limit_follows_a_user_into_another_pool,
])

"""Bob's team has a locked time zone, and Alice's team another one. Bob tries to change his.

After the arguments of `libra_kit.users` come the addresses of Thrift and Livy, and with --long those of two Spark servers.
"""

import sys
import tempfile
from datetime import UTC, datetime
from pathlib import Path

from libra_kit import DENIED, LivySession, equal, fails, long_only, ports, run_cases, spark_session, wait_until
from libra_kit.users import CONNECT, FLIGHT, REST, TOKENS, api, call, remote, session, shell
from pyhive import hive

THRIFT, LIVY = sys.argv[5:7]
ZONE = "spark.sql.session.timeZone"
# It is about noon in both zones, because a cached result ends at midnight.
OFFSET = 12 - datetime.now(UTC).hour
OF_BOB, OF_ALICE = f"{OFFSET:+03}:15", f"{OFFSET:+03}:45"
LOCKS = "pool sales locks"
SHOW = "SELECT current_timezone() || ' ${team.day}'"


def clients_of_bob():
    """Each one names the pool of the other team."""
    kinds = [(ports.Rest, REST), (ports.PySpark, CONNECT), (ports.Adbc, FLIGHT), (ports.PyHive, THRIFT), (ports.Livy, LIVY)]
    return [kind(address, "bob", TOKENS["bob"], "research") for kind, address in kinds]


def doctor():
    return " ".join(shell("libra admin doctor || true").split())


def doctor_warns_until_the_settings_reach_all_sessions_of_the_team():
    shell("libra admin server-groups set default --sharing shared")
    shell(f"libra admin pools set sales --config {ZONE}={OF_BOB} --config team.day=monday --locked '{ZONE},team.fixed.*'")
    assert "nobody's default pool" in doctor()
    shell("libra admin pools set sales --default-for-groups analysts")
    shell(f"libra admin pools set research --default-for-users alice --config {ZONE}={OF_ALICE}")
    assert "members of the pool sales can use the shared session" in doctor()
    shell("libra admin pools set default --config team.day=sunday")
    equal(api("bob").sql("SELECT '${team.day}'"), [["sunday"]])
    shell("libra admin pools set default --remove-config team.day; libra admin server-groups set default --sharing per-user")
    assert "Spark settings and locks" not in doctor()


def an_invalid_value_is_refused_when_the_pool_is_changed():
    fails(lambda: call("admin", "PATCH", "pools/sales", {"config": {ZONE: "Mars"}}), "400", f"config.{ZONE}", "Mars")


def a_locked_key_stays_through_sql():
    for client in clients_of_bob():
        for sql in [f"SET {ZONE} = UTC", "BEGIN EXECUTE IMMEDIATE 'SET team.fixed.a = 1'; END"]:
            fails(lambda: client.run(sql), DENIED, LOCKS)
        client.run("SET team.day = friday")
        equal(client.run(SHOW), f"{OF_BOB} friday", client.name)
        client.run("RESET")
        equal(client.run(SHOW), f"{OF_BOB} monday", client.name)
        client.close()


def a_locked_key_stays_through_the_calls_and_addresses_of_clients():
    spark = spark_session(f"{remote('bob')};{ZONE.lower()}=UTC;libra-settings=none")
    for it in [spark, spark.cloneSession()]:
        fails(lambda: it.conf.set(ZONE, "UTC"), LOCKS)
        it.conf.unset(ZONE)
        equal(it.conf.get(ZONE), OF_BOB)
    host, port = THRIFT.split(":")
    # The JDBC driver sends the settings of its URL with these prefixes.
    for prefix in ["", "set:hiveconf:", "set:hivevar:"]:
        login = {"username": "bob", "password": TOKENS["bob"], "auth": "LDAP"}
        fails(lambda: hive.connect(host, int(port), configuration={prefix + ZONE: "UTC"}, **login), "`sales` locks")
    fails(lambda: LivySession(LIVY, TOKENS["bob"], queue="research", conf={ZONE: "UTC"}), "`sales` locks")
    equal(LivySession(LIVY, TOKENS["bob"], conf={ZONE: OF_BOB, "team.day": "own"}).sql(SHOW), [[f"{OF_BOB} own"]])


def an_open_session_follows_the_groups_of_its_user():
    shell("libra admin groups remove analysts bob")
    assert api("bob").sql("SELECT current_timezone()") != [[OF_BOB]]
    shell("libra admin groups add analysts bob")
    equal(api("bob").sql("SELECT current_timezone()"), [[OF_BOB]])


@long_only
def teams_with_different_time_zones_share_no_cached_result():
    api("admin").sql("CREATE TABLE moments USING parquet AS SELECT timestamp_seconds(0) AS t")

    def read(user):
        statement = api(user).run("SELECT date_format(t, 'xxx') FROM moments", pool="default")
        return api(user).rows_of(statement)[0][0], statement["cache"].get("level")

    for user, zone in [("bob", OF_BOB), ("alice", OF_ALICE)]:
        api(user).sql("RESET")
        equal(read(user), (zone, None))
        wait_until("a hit without Spark", lambda: read(user) == (zone, "coordinator"), 30)
    shell(f"libra admin pools set research --config {ZONE}={OF_BOB} --config team.day=monday")
    equal(read("alice"), (OF_BOB, "spark"), "with equal settings")
    shell(f"libra admin pools set research --config {ZONE}={OF_ALICE}")
    equal(read("alice")[0], OF_ALICE)


@long_only
def a_pipeline_cannot_change_a_locked_key():
    from pyspark.pipelines.spark_connect_graph_element_registry import SparkConnectGraphElementRegistry
    from pyspark.pipelines.spark_connect_pipeline import create_dataflow_graph, start_run

    spark = session("bob")
    graph = create_dataflow_graph(spark, None, None, None)
    sql = f"SET {ZONE} = UTC; CREATE MATERIALIZED VIEW zones AS SELECT current_timezone() AS zone;"
    SparkConnectGraphElementRegistry(spark, graph).register_sql(sql, Path("zones.sql"))
    with tempfile.TemporaryDirectory() as storage:
        fails(lambda: list(start_run(spark, graph, None, False, None, True, f"file://{storage}")), LOCKS)


@long_only
def a_batch_starts_with_the_settings_and_no_page_shows_their_secrets():
    shell("libra admin privileges grant CODE --to bob")
    shown = shell("libra admin pools set sales --config fs.s3a.secret.key=hunter2")
    with tempfile.NamedTemporaryFile("w", suffix=".py") as program:
        program.write(
            "from pyspark.sql import SparkSession\n"
            "spark = SparkSession.builder.getOrCreate()\n"
            f"assert [spark.conf.get(it) for it in ['{ZONE}', 'spark.hadoop.fs.s3a.secret.key']] == ['{OF_BOB}', 'hunter2']\n"
            f"spark.conf.set('{ZONE}', 'UTC')\n"
        )
        program.flush()
        request = {"file": program.name, "pool": "research"}
        for key in [ZONE, "spark.hadoop.team.fixed.a"]:
            fails(lambda: call("bob", "POST", "batches", request | {"conf": {key: "UTC"}}), "`sales` locks")
        path = f"batches/{call('bob', 'POST', 'batches', request)['batchId']}"
        wait_until("the batch ends", lambda: call("bob", "GET", path)["state"] in ("succeeded", "failed"))
    batch = call("bob", "GET", path)
    shell("libra admin privileges revoke CODE --from bob")
    equal(batch["state"], "succeeded", batch)
    assert "hunter2" not in f"{shown} {batch} {api('bob').sql('SET')} {shell('libra admin pools list -o json')}"


@long_only
def locks_hold_with_authorization_on():
    shell("libra admin settings set authorization on")
    fails(lambda: api("bob").sql("SELECT * FROM moments"), DENIED)
    a_locked_key_stays_through_sql()
    a_locked_key_stays_through_the_calls_and_addresses_of_clients()


@long_only
def a_moved_session_keeps_its_locks_and_its_views():
    first, second = sys.argv[7:9]
    clients = clients_of_bob()
    for client in clients:
        client.run("SET team.day = friday")
    spark = clients[1].spark
    spark.sql("SELECT date_format(timestamp_seconds(0), 'xxx')").createTempView("zone")
    application = "SELECT '${spark.app.id} ${spark.driver.port}'"
    before = clients[0].run(application)
    shell(f"libra admin pools set sales --locked {ZONE},team.day; libra admin servers add {second}; libra admin servers drain {first}")
    for client in clients:
        wait_until(f"the move of {client.name}", lambda: client.run(application) != before)
        fails(lambda: client.run("SET TIME ZONE 'UTC'"), LOCKS)
        equal(client.run(SHOW), f"{OF_BOB} monday", client.name)
    equal(spark.table("zone").first()[0], OF_BOB)


run_cases([
    doctor_warns_until_the_settings_reach_all_sessions_of_the_team,
    an_invalid_value_is_refused_when_the_pool_is_changed,
    a_locked_key_stays_through_sql,
    a_locked_key_stays_through_the_calls_and_addresses_of_clients,
    an_open_session_follows_the_groups_of_its_user,
    teams_with_different_time_zones_share_no_cached_result,
    a_pipeline_cannot_change_a_locked_key,
    a_batch_starts_with_the_settings_and_no_page_shows_their_secrets,
    locks_hold_with_authorization_on,
    a_moved_session_keeps_its_locks_and_its_views,
])

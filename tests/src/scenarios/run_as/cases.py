"""What Alice and Bob may do on a Hadoop with Kerberos. `mod.rs` starts this once for each group of cases."""

import base64
import json
import os
import signal
import sys
import urllib.parse
from pathlib import Path

from libra_kit import equal, eventually, fails, fetch_json, request, run_cases, wait_until
from libra_kit.users import REST, add_user, api, call, connect, rest, session, shell

ORDER = json.loads(sys.argv[5])
DIRECTORY, LIFE = Path(ORDER["directory"]), ORDER["life"]
USERS = ["alice", "bob"]
alice, bob = map(rest, USERS)
# The beginning of each program. `tokens` are those that it has now, each with its password.
PROGRAM = """
import json, os, sys, time
from pathlib import Path
from pyspark.sql import SparkSession

spark = SparkSession.builder.getOrCreate()
login = spark._jvm.org.apache.hadoop.security.UserGroupInformation.getCurrentUser()

def tokens():
    return [[str(it.getKind()), it.encodeToUrlString(), it.getPassword().hex()] for it in login.getTokens().toArray()]
"""


def hdfs(path, operation, method="PUT", **parameters):
    """Calls HDFS as its superuser."""
    query = urllib.parse.urlencode({"user.name": "hdfs", "op": operation, **parameters})
    return fetch_json(method, f"{ORDER['webHdfs']}/webhdfs/v1/{path}?{query}")


def owners(directory):
    """The owners of the data files in a directory."""
    entries = hdfs(directory, "LISTSTATUS", "GET")["FileStatuses"]["FileStatus"]
    return {it["owner"] for it in entries if it["pathSuffix"].startswith("part-")}


def create_common_table(name, definition="(id BIGINT) USING parquet"):
    """Creates a table of Alice, in which the group of both users may write."""
    alice(f"CREATE TABLE {name} {definition}")
    hdfs(f"warehouse/{name}", "SETPERMISSION", permission=775)


def submit_program(user, code, **fields):
    shell(f"libra admin privileges grant CODE --to {user}")
    headers = api(user).headers | {"Content-Type": "application/octet-stream"}
    request("PUT", f"{REST}/api/v1/files/job.py", (PROGRAM + code).encode(), headers).close()
    return call(user, "POST", "batches", {"file": "libra:job.py", **fields})["batchId"]


def log_of(batch):
    with request("GET", f"{REST}/api/v1/batches/{batch}/log", None, api("admin").headers) as response:
        return response.read().decode()


def succeeds(batch):
    current = lambda: call("admin", "GET", f"batches/{batch}?wait=30")
    ended = wait_until(batch, lambda: (it := current())["state"] in ("succeeded", "failed") and it, 900)
    assert ended["state"] == "succeeded", f"{ended.get('error')}\n{log_of(batch)[-2000:]}"


def process_of(user, source=""):
    """The id of the user's driver; with a source, of the executor that reads it."""
    call_java = "reflect('org.apache.spark.util.Utils', 'getProcessName')"
    # Spark's optimizer evaluates a query on VALUES in the driver.
    [(name,)] = rest(user)(f"SELECT {call_java} FROM {source or 'VALUES (1)'}")
    return int(name.split("@")[0])


def each_user_reads_only_their_own_private_directory():
    write = lambda user: api(user).submit(f"INSERT OVERWRITE DIRECTORY '/user/{user}/private' USING csv SELECT 'of {user}'")
    # Both servers start at the same time.
    for user, statement in [(it, write(it)) for it in USERS]:
        api(user).rows_of(statement)
    for user, other in (USERS, USERS[::-1]):
        equal(owners(f"user/{user}/private"), {user})
        for run in (rest(user), connect(user)):
            equal(run(f"SELECT * FROM csv.`/user/{user}/private`"), [(f"of {user}",)])
            fails(lambda: run(f"CREATE TEMPORARY VIEW v USING csv OPTIONS (path '/user/{other}/private')"), f"Permission denied: user={user}")


def both_users_insert_into_one_table():
    for name, definition in [("common", "(id BIGINT) USING parquet"), ("common_text", "(id BIGINT) STORED AS textfile")]:
        create_common_table(name, definition)
        alice(f"INSERT INTO {name} VALUES (1)")
        bob(f"INSERT INTO {name} VALUES (2)")
        # Bob's write begins and ends while Alice's has its temporary directory.
        slow = api("alice").submit(f"INSERT INTO {name} SELECT 3 FROM range(1) WHERE reflect('java.lang.Thread', 'sleep', 8000L) != ''")
        names = lambda: [it["pathSuffix"] for it in hdfs(f"warehouse/{name}", "LISTSTATUS", "GET")["FileStatuses"]["FileStatus"]]
        wait_until("Alice writes", lambda: any(it.startswith(("_temporary", ".hive-staging")) for it in names()))
        bob(f"INSERT INTO {name} VALUES (4)")
        api("alice").rows_of(slow)
        for run in (alice, bob):
            equal(run(f"SELECT id FROM {name} ORDER BY id"), [(1,), (2,), (3,), (4,)])
        equal(owners(f"warehouse/{name}"), set(USERS))
    assert ("Owner", "alice", "") in bob("DESCRIBE EXTENDED common")


def a_write_without_hdfs_permission_fails_and_changes_no_rows():
    alice("CREATE TABLE closed USING parquet AS SELECT 1 AS id")
    hdfs("warehouse/closed", "SETPERMISSION", permission=755)
    for verb in ("INTO", "OVERWRITE"):
        statement = api("bob").run(f"INSERT {verb} closed VALUES (2)")
        equal((statement["state"], statement["written"]), ("failed", "no"))
    equal(alice("SELECT * FROM closed"), [(1,)])


def cached_results_are_not_shared_between_users():
    alice("CREATE TABLE report USING parquet AS SELECT 7 AS id")
    call("admin", "PUT", "pools/stale", {"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "maxStalenessSeconds": 600})
    query = "SELECT sum(id) FROM report"
    cache_level = lambda user, **fields: api(user).run(query, **fields)["cache"].get("level")
    equal(cache_level("alice"), None)
    eventually(lambda: cache_level("alice"), "spark", "Alice's second query")
    equal([cache_level("alice"), cache_level("alice", pool="stale")], ["spark", "coordinator"])
    equal(cache_level("bob", pool="stale"), None)
    hdfs("warehouse/report", "SETPERMISSION", permission=700)
    # HDFS refuses the listing, or the file if Bob's server has cached the list.
    error = fails(lambda: bob(query))
    assert "Permission denied: user=bob" in error or "FAILED_READ_FILE" in error, error


def a_small_query_reads_each_file_as_its_user():
    alice("CREATE TABLE small USING parquet AS SELECT 7 AS id")
    query = "SELECT sum(id) FROM small WHERE id > 0"
    # The first run of a server compiles much, and may give up.
    for user in USERS:
        api(user).sql("SELECT max(id) FROM small", cache=False)
    for user in USERS * 2:
        equal(api(user).small_query(query), [[7]])
    # Bob can still list the directory, and both users have a reader by now.
    for file in hdfs("warehouse/small", "LISTSTATUS", "GET")["FileStatuses"]["FileStatus"]:
        hdfs(f"warehouse/small/{file['pathSuffix']}", "SETPERMISSION", permission=600)
    equal(api("alice").small_query(query), [[7]])
    refused = api("bob").run(query, cache=False)
    assert refused["state"] == "failed" and "Permission denied: user=bob" in str(refused["error"]), refused


def hadoop_proxy_user_rules_limit_impersonation():
    for user, words in [("mallory", "hadoop.proxyuser.libra.users"), ("alice@LIBRA.TEST", "not a valid Hadoop user name")]:
        add_user(user)
        fails(lambda: rest(user)("SELECT 1"), words)
    fails(lambda: succeeds(submit_program("mallory", "")), "not allowed to impersonate mallory")
    fails(lambda: shell("libra admin server-groups set default --sharing per-user 2>&1"), "run-as is user")
    fails(lambda: shell("libra admin server-groups set default --spare 1 2>&1"), "a server starts only for a specific user")


def a_batch_runs_as_its_user_and_has_no_ticket():
    keytab = {"spark.kerberos.keytab": "/etc/any.keytab"}
    fails(lambda: submit_program("bob", "", conf=keytab), "HTTP 400", "accesses Hadoop as the user")
    batch = submit_program("bob", """
assert login.getUserName() == "bob" and not login.hasKerberosCredentials(), login
assert not Path(os.environ.get("KRB5CCNAME", "none").removeprefix("FILE:")).exists()
spark.range(3).write.saveAsTable("of_batch")
try:
    spark.read.csv("/user/alice").collect()
    sys.exit("Bob has read Alice's directory")
except Exception as error:
    assert "Permission denied: user=bob" in str(error), error
""")
    succeeds(batch)
    equal(owners("warehouse/of_batch"), {"bob"})


def each_user_keeps_secrets_across_the_death_of_their_server():
    for user in USERS:
        # The word makes the plug-in encrypt the view, with a key in the user's directory.
        rest(user)(f"CREATE TEMPORARY VIEW passwords AS SELECT 'of {user}'")
        equal(hdfs(f"user/{user}/_libra", "GETFILESTATUS", "GET")["FileStatus"]["permission"], "700")
    driver = process_of("bob")
    os.kill(driver, signal.SIGKILL)
    # This query comes first, because one with `reflect` would not run again on the next server.
    equal(bob("SELECT * FROM passwords"), [("of bob",)])
    assert process_of("bob") != driver


def libra_kills_a_driver_that_hangs():
    driver = process_of("bob")
    os.kill(driver, signal.SIGSTOP)
    shell("libra admin users disable bob && libra admin users enable bob")
    wait_until("the driver is gone", lambda: not Path(f"/proc/{driver}").exists(), 300)
    fails(lambda: bob("SELECT 1"), "its user was disabled")


def a_long_running_batch_stream_and_statement_start():
    """Each piece of work needs HDFS and the metastore again when the file `go` exists, or each few seconds."""
    create_common_table("late")
    batch = submit_program("alice", f"""
Path("{DIRECTORY}/first.new").write_text(json.dumps(tokens()))
os.rename("{DIRECTORY}/first.new", "{DIRECTORY}/first")
while not Path("{DIRECTORY}/go").exists():
    time.sleep(0.5)
spark.range(10, 11).write.insertInto("late")
Path("{DIRECTORY}/last").write_text(json.dumps(tokens()))
""")
    rows = session("bob").readStream.format("rate").load().select("value").writeStream.trigger(processingTime="10 seconds")
    rows.option("checkpointLocation", "/user/bob/checkpoint").start("/user/bob/stream")
    has_failed = lambda: call("admin", "GET", f"batches/{batch}")["state"] == "failed"
    wait_until("the batch runs", lambda: (DIRECTORY / "first").exists() or has_failed(), 900)
    assert not has_failed(), log_of(batch)[-4000:]
    sleep = f"reflect('java.lang.Thread', 'sleep', {(2 * LIFE + 10) * 1000}L)"
    statement = api("alice").submit(f"INSERT INTO late SELECT 20 FROM range(0, 1, 1, 1) WHERE {sleep} != ''")
    (DIRECTORY / "work").write_text(json.dumps([batch, statement]))


def only_the_admitted_driver_gets_tokens():
    batch, _ = json.loads((DIRECTORY / "work").read_text())
    servers = json.loads(shell("libra admin --output json servers list"))["servers"]
    # The servers of the users whom Hadoop has refused may still be listed as `ending`.
    assert [it["state"] for it in servers if it["state"] != "ending"] == ["ready", "ready"], servers
    for path in [f"batches/{batch}", *(f"servers/{it['id']}" for it in servers)]:
        for guess in ("", path.split("/")[1]):
            headers = api("bob").headers | {"Libra-Secret": guess}
            fails(lambda: fetch_json("POST", f"{REST}/spark/{path}/tokens", {"driver": guess}, headers), "HTTP 404")


def the_first_tokens_have_expired():
    [first] = [it[1] for it in json.loads((DIRECTORY / "first").read_text()) if it[0] == "HDFS_DELEGATION_TOKEN"]
    fails(lambda: fetch_json("GET", f"{ORDER['webHdfs']}/webhdfs/v1/?op=LISTSTATUS&delegation={first}"), "expired")


def a_statement_and_a_batch_outlive_their_first_tokens():
    batch, statement = json.loads((DIRECTORY / "work").read_text())
    (DIRECTORY / "go").touch()
    api("alice").rows_of(statement)
    equal(api("alice").current(statement).get("attempts", 1), 1)
    succeeds(batch)
    equal(alice("SELECT id FROM late ORDER BY id"), [(10,), (20,)])
    equal(owners("warehouse/late"), {"alice"})


def a_stream_outlives_its_first_tokens():
    counts = lambda: bob("SELECT count(*), count(DISTINCT value), max(value) + 1 FROM parquet.`/user/bob/stream`")[0]
    before, _, _ = counts()
    assert before >= 2 * LIFE - 20, before
    later = wait_until("the stream goes on", lambda: (it := counts())[0] > before and it)
    equal(len(set(later)), 1, f"rows, distinct rows and expected rows are {later}")


def a_replacement_executor_gets_delegation_tokens():
    if ORDER["on"] != "local":
        executor = process_of("alice", "range(1)")
        os.kill(executor, signal.SIGKILL)
        equal(api("alice").sql("SELECT sum(id) FROM late", cache=False), [[30]])
        assert process_of("alice", "range(1)") != executor


def no_token_is_in_a_log_a_backup_or_the_settings():
    known = [it for name in ("first", "last") for it in json.loads((DIRECTORY / name).read_text())]
    secrets = [form for _, text, password in known for form in forms_of(text, bytes.fromhex(password))]
    # Each token file begins with these letters, whoever has got it.
    secrets += [b"HDTS\0", base64.b64encode(b"HDTS\0")[:6]]
    batch, _ = json.loads((DIRECTORY / "work").read_text())
    shell(f"libra admin backup {DIRECTORY}/backup")
    files = [DIRECTORY / "backup", DIRECTORY / "coordinators.log", *Path(ORDER["hadoop"]).glob("containers/**/*")]
    files += [it for directory in ORDER["data"] for it in Path(directory).rglob("*")]
    texts = {"the batch's log": log_of(batch).encode(), "the settings": str(alice("SET")).encode()}
    for file in files:
        # Only the token files for spark-submit have tokens, and only their owner can read them.
        if file.is_file() and file.name.endswith("tokens"):
            equal(file.stat().st_mode & 0o777, 0o600, file)
        elif file.is_file():
            texts[file] = file.read_bytes()
    assert len(known) >= 4 and len(texts) > 6
    equal([name for name, text in texts.items() if any(it in text for it in secrets)], [])


def forms_of(text, password):
    """A token as text, and its password as it is and at each offset inside Base64."""
    return [text.encode(), password, *(base64.b64encode(password[offset:])[:16] for offset in range(3))]


GROUPS = {
    "directories": [
        each_user_reads_only_their_own_private_directory,
        both_users_insert_into_one_table,
        a_write_without_hdfs_permission_fails_and_changes_no_rows,
        cached_results_are_not_shared_between_users,
        a_small_query_reads_each_file_as_its_user,
        hadoop_proxy_user_rules_limit_impersonation,
    ],
    "drivers": [
        a_batch_runs_as_its_user_and_has_no_ticket,
        each_user_keeps_secrets_across_the_death_of_their_server,
        libra_kills_a_driver_that_hangs,
    ],
    "begin": [a_long_running_batch_stream_and_statement_start, only_the_admitted_driver_gets_tokens],
    "end": [
        the_first_tokens_have_expired,
        a_statement_and_a_batch_outlive_their_first_tokens,
        a_stream_outlives_its_first_tokens,
        a_replacement_executor_gets_delegation_tokens,
        no_token_is_in_a_log_a_backup_or_the_settings,
    ],
}
run_cases(GROUPS[ORDER["group"]])

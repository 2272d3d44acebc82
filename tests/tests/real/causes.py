"""Usual failures, as each client sees them.

The arguments after those of `libra_kit.users`: the ports of Thrift and Livy, and in the long form the class path of beeline.
"""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
from functools import cache
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from libra_kit import LivySession, equal, fails, run_cases, wait_until
from libra_kit.checks import IS_LONG
from libra_kit.users import REST, TOKENS, api, connect, flight, session, shell, tool
from pyhive import hive

THRIFT, LIVY = map(int, sys.argv[5:7])
directory = tempfile.TemporaryDirectory()
alice, bob, spark = api("alice"), api("bob"), session("alice")


def file_with(name, text):
    path = Path(directory.name, name)
    path.write_text(text)
    return path


# The message of this error does not quote its cause.
MALFORMED = "SELECT from_csv('x' || id, 'a INT', map('mode', 'FAILFAST')) FROM range(0, 1, 1, 1)"
NO_NUMBER = "NumberFormatException"
TOO_COMPLEX = "FAILED_TO_PARSE_TOO_COMPLEX"


def log_of(user, statement):
    return json.dumps(user.call("GET", f"statements/{statement['jobId']}/log")["lines"])


def each_port_shows_the_root_cause():
    statement = alice.run(MALFORMED)
    assert NO_NUMBER not in statement["error"]["message"], statement
    equal(statement["error"]["causes"][-1], {"type": f"java.lang.{NO_NUMBER}", "message": 'For input string: "x0"'})
    job, cursor = statement["jobId"], hive.connect("127.0.0.1", THRIFT, username="alice", password=TOKENS["alice"], auth="LDAP").cursor()
    for run in (flight("alice"), LivySession(f"127.0.0.1:{LIVY}", TOKENS["alice"]).sql):
        fails(lambda: run(MALFORMED), NO_NUMBER)
    cursor.execute(MALFORMED, async_=True)
    for text in [
        wait_until("the error", lambda: cursor.poll().errorMessage),
        str(cursor.fetch_logs()),
        log_of(alice, statement),
        alice.page(f"/statements/{job}"),
        alice.page(f"/statements/{job}/log"),
        tool("alice", "query", sql=MALFORMED),
        shell(f"libra admin statements show {job}"),
        shell(f'libra sql --url {REST} "{MALFORMED}" 2>&1 || true'),
    ]:
        assert NO_NUMBER in text, text


def each_port_refuses_a_text_that_is_too_deep():
    # The plug-in counts parentheses. The negations overflow the stack of the parser.
    query = f"SELECT {'(' * 5000}1{')' * 5000}"
    write = f"INSERT OVERWRITE DIRECTORY '{directory.name}/deep' USING csv SELECT {'NOT ' * 20000}true"
    equal(alice.run(query)["error"]["errorClass"], TOO_COMPLEX)
    statement = alice.run(write)
    equal((statement["error"]["errorClass"], statement["written"]), (TOO_COMPLEX, "no"))
    thrift = hive.connect("127.0.0.1", THRIFT, username="bob", password=TOKENS["bob"], auth="LDAP").cursor().execute
    for run in (connect("bob"), flight("bob"), thrift, LivySession(f"127.0.0.1:{LIVY}", TOKENS["bob"]).sql):
        fails(lambda: run(query), TOO_COMPLEX)
        fails(lambda: run(write), TOO_COMPLEX, "written: no")


def a_failure_of_pyspark_has_its_causes_in_the_client_and_in_the_history():
    fails(lambda: spark.sql(MALFORMED).collect(), NO_NUMBER)
    [statement] = wait_until("the end", lambda: [it for it in alice.statements("failed") if it["source"] == "connect"])
    assert NO_NUMBER in alice.current(statement)["error"]["causes"][-1]["type"], statement
    assert NO_NUMBER in log_of(alice, statement)
    # This one fails in the analysis, before it is a statement.
    sql = f"SELECT * FROM parquet.`{file_with('b.parquet', 'a text of some length')}`"
    fails(lambda: spark.sql(sql))
    [statement] = wait_until("the end", lambda: [it for it in alice.statements("failed") if "b.parquet" in it["code"]])
    assert "is not a Parquet file" in alice.current(statement)["error"]["causes"][-1]["message"], statement


def a_log_has_only_the_lines_of_its_statement():
    statements = [user.submit(f"SELECT /*+ of_{name} */ 1") for user, name in ((alice, "alice"), (bob, "bob"))]
    equal(re.findall(r"of_\w+", log_of(alice, alice.ended(statements[0]))), ["of_alice"])
    equal(re.findall(r"of_\w+", log_of(bob, bob.ended(statements[1]))), ["of_bob"])
    fails(lambda: log_of(bob, statements[0]), "404")


class DeniedStore(BaseHTTPRequestHandler):
    """A WebHDFS that refuses everybody."""

    def do_GET(self):
        name = "AccessControlException"
        error = {"exception": name, "javaClassName": f"org.apache.hadoop.security.{name}", "message": "Permission denied: access=READ"}
        self.send_response(403)
        # No Content-Type: the Hadoop client in Spark lacks the classes that parse it.
        self.end_headers()
        self.wfile.write(json.dumps({"RemoteException": error}).encode())

    def log_message(self, *_):
        pass


def kill_executors(pipe):
    """A task writes the process id of its executor into the pipe."""
    while True:
        os.kill(int(pipe.read_text()), signal.SIGKILL)


@cache
def usual_failures():
    """The statement of each, and words of its root cause."""
    store, pipe = HTTPServer(("127.0.0.1", 0), DeniedStore), Path(directory.name, "executor")
    os.mkfifo(pipe)
    for work in (store.serve_forever, lambda: kill_executors(pipe)):
        threading.Thread(target=work, daemon=True).start()
    numbers, row = f"{directory.name}/numbers", "FROM range(0, 1, 1, 1)"
    alice.sql(f"INSERT OVERWRITE DIRECTORY '{numbers}' USING parquet SELECT 1 id")
    alice.sql(f"CREATE TABLE retyped (id STRING) USING parquet LOCATION '{numbers}'")
    alice.sql(f"CREATE TABLE corrupt (id INT) USING parquet LOCATION '{file_with('a.parquet', 'a text of some length')}'")
    database = "USING jdbc OPTIONS (url 'jdbc:derby:memory:absent', dbtable 't')"
    return {
        "a corrupt file": ("SELECT * FROM corrupt", "is not a Parquet file"),
        "a missing file": (f"SELECT * FROM parquet.`{directory.name}/absent`", "Path does not exist"),
        "a denied store": (f"SELECT * FROM parquet.`webhdfs://127.0.0.1:{store.server_port}/t`", "Permission denied"),
        "a failing Java function": (f"SELECT reflect('java.util.UUID', 'fromString', 'x' || id) {row}", "Invalid UUID string"),
        "a failing script": (f"SELECT TRANSFORM(id) USING 'cat >/dev/null && exit 3' {row}", "exited with status 3"),
        "a malformed record": (MALFORMED, 'For input string: "x0"'),
        "a changed column type": ("SELECT * FROM retyped", "physicalType: INT32"),
        "a damaged archive": (f"SELECT * FROM text.`{file_with('a.txt.gz', 'a text of some length')}`", "not a gzip file"),
        "a missing database": (f"CREATE TEMPORARY VIEW remote {database}", "'memory:absent' not found"),
        "a lost executor": (f"SELECT TRANSFORM(id) USING 'echo $PPID >{pipe} && sleep 20' {row}", "ExecutorLostFailure"),
    }


@cache
def errors_of_beeline():
    """The error of each failure, without the operation log."""
    script = file_with("script.sql", "".join(f"{sql};\n" for sql, _ in usual_failures().values()))
    login = ["-u", f"jdbc:hive2://127.0.0.1:{THRIFT}/", "-n", "alice", "-p", TOKENS["alice"]]
    command = ["java", "-cp", sys.argv[7], "org.apache.hive.beeline.BeeLine", *login, "--force=true", "-f", script]
    printed = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True).stderr
    errors = re.findall(r"(?ms)^Error: .*?\(state=\w*,code=\d+\)", printed)
    assert len(errors) == len(usual_failures()) and "WARN TaskSetManager: Lost task" in printed, printed
    return dict(zip(usual_failures(), errors))


def rest_and_beeline_show_the_root_cause_of_pyspark(name):
    sql, words = usual_failures()[name]
    of_beeline, error = errors_of_beeline()[name], alice.run(sql)["error"]
    root = error.get("causes", [error])[-1]
    assert words in root["message"], error
    assert words in of_beeline, of_beeline
    of_pyspark = fails(lambda: spark.sql(sql).collect())
    # A cause of that error has no message, and PySpark then gets no causes from Spark.
    assert words in of_pyspark or name == "a failing Java function", of_pyspark
    for class_name in re.findall(r"Caused by: ([\w.$]+)", of_pyspark.partition("JVM stacktrace")[2])[-1:]:
        assert class_name == root.get("type") and class_name in of_beeline, f"{class_name}: {error}, {of_beeline}"


def cases():
    with directory:
        yield each_port_shows_the_root_cause
        yield a_failure_of_pyspark_has_its_causes_in_the_client_and_in_the_history
        yield a_log_has_only_the_lines_of_its_statement
        yield each_port_refuses_a_text_that_is_too_deep
        for name in usual_failures() if IS_LONG else []:
            yield rest_and_beeline_show_the_root_cause_of_pyspark, name


run_cases(cases())

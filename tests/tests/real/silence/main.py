"""All clients of `versions.md` that can run SQL wait at the same time for a statement that sends nothing.

The arguments: the URL of the REST API; the addresses for Spark Connect, Flight SQL, Thrift and Livy; the class paths of the
JDBC drivers of Hive 2 and 4; and the seconds that each statement is first queued, and then running.

Clients send statements of their own when they connect. So each first runs `GATE`, which ends only after the pool is paused.
"""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from libra_kit import JdbcShell, Rest

REST, CONNECT, FLIGHT, THRIFT, LIVY, HIVE_2, HIVE_4 = sys.argv[1:8]
SILENCE_SECONDS = int(sys.argv[8])
# The clients need two minutes of processor time to start, and other tests run beside them.
TIME_LIMIT_SECONDS = 900
api = Rest(REST)
HERE = Path(__file__).resolve().parent
LIBRA = os.environ["LIBRA_TEST_BIN"]
SPARK_JARS = Path(HIVE_2).parent
OPENS = [f"--add-opens=java.base/{it}=ALL-UNNAMED" for it in ("java.nio", "sun.util.calendar")]
JAVA = ["java", *OPENS, "-cp"]
GATE = (
    "SELECT id FROM range(0, 1000000, 1, 1) WHERE "
    "concat(reflect('java.lang.Thread', 'sleep', 500L), reflect('java.lang.System', 'getProperty', 'gate')) = 'nullopen' LIMIT 1"
)


def python(client, address, environment="LIBRA_TEST_CLIENTS", packages=""):
    program = Path(os.environ[environment]) / "bin/python"
    return lambda statements: (["env", f"PYTHONPATH={packages}", program, HERE / "clients.py", client, address, *statements], "")


def jdbc(class_path, url):
    return lambda statements: ([*JAVA, class_path, JdbcShell.PROGRAM, url], "\n".join(statements))


def beeline(statements):
    return [*JAVA, HIVE_2, "org.apache.hive.beeline.BeeLine", "-u", f"jdbc:hive2://{THRIFT}", "-e", ";".join(statements)], ""


def libra_sql(output):
    return lambda statements: ([LIBRA, "sql", "--url", REST, "--format", output], ";".join(statements))


PYSPARK_4_3 = python("pyspark", CONNECT, packages=SPARK_JARS.parents[1])
# The driver's classes come first, because Spark has older ones with the same names.
SPARK_JDBC = ":".join(map(str, [*sorted(SPARK_JARS.glob("connect-repl/spark-connect-client-*.jar")), HIVE_2]))
FLIGHT_JDBC = jdbc(os.environ["LIBRA_TEST_FLIGHT_JDBC"], f"jdbc:arrow-flight-sql://{FLIGHT}?useEncryption=false")
# Each client is a function from its statements to its command and its input.
READERS = {
    "PySpark 4.0": python("pyspark", CONNECT),
    "PySpark 4.2": python("pyspark", CONNECT, packages=f"{os.environ['LIBRA_TEST_CLIENTS']}/pyspark-4.2"),
    "PySpark 4.3": PYSPARK_4_3,
    "JDBC of Spark": jdbc(SPARK_JDBC, f"jdbc:sc://{CONNECT}"),
    "JDBC of Flight SQL": FLIGHT_JDBC,
    "ADBC for Spark": python("adbc_spark", CONNECT),
    "pandas": python("pandas", FLIGHT),
    "polars": python("polars", FLIGHT),
    "DuckDB": python("duckdb", FLIGHT),
    "SQLAlchemy": python("sqlalchemy", FLIGHT),
    "Superset": python("superset", FLIGHT, "LIBRA_TEST_SUPERSET"),
    "beeline": beeline,
    "Hive JDBC 4 over HTTP": jdbc(HIVE_4, f"jdbc:hive2://{THRIFT}/;transportMode=http;httpPath=cliservice"),
    "PyHive": python("pyhive", THRIFT),
    "impyla": python("impyla", THRIFT),
    "livy": python("livy", LIVY, "LIBRA_TEST_AIRFLOW"),
    **{f"libra sql, {it}": libra_sql(it) for it in ("table", "csv", "json", "arrow")},
}
WRITERS = {
    "PySpark 4.3, writing": PYSPARK_4_3,
    "JDBC of Flight SQL, writing": FLIGHT_JDBC,
    "ADBC for Flight SQL": python("adbc_flight", FLIGHT),
    "Hive JDBC 2": jdbc(HIVE_2, f"jdbc:hive2://{THRIFT}"),
    "Hive JDBC 4": jdbc(HIVE_4, f"jdbc:hive2://{THRIFT}"),
    "PyHive, polling": python("pyhive_polling", THRIFT),
    "Airflow": python("airflow", THRIFT, "LIBRA_TEST_AIRFLOW"),
    "dbt-spark, session": python("dbt_session", CONNECT),
    "dbt-spark, thrift": python("dbt_thrift", THRIFT),
    "dbt-fabricspark": python("dbt_livy", LIVY, "LIBRA_TEST_LIVY_DBT"),
    "libra sql, writing": libra_sql("table"),
}


def run(sql):
    return api.sql(sql, pool="interactive")


class Client:
    def __init__(self, number, name, command_of, directory):
        self.name, self.answer = name, f"awake-{number}"
        self.marker = f"range({number}, {number + 1}, 1, 1)"
        sleep = f"reflect('java.lang.Thread', 'sleep', {1000 * SILENCE_SECONDS}L) = 'null'"
        query = f"SELECT concat('awake-', id) AS answer FROM {self.marker} WHERE {sleep}"
        command, text = command_of([GATE, f"INSERT INTO answers {query}" if name in WRITERS else query])
        directory.mkdir()
        (directory / "input").write_text(text)
        self.log = directory / "log"
        with (directory / "input").open() as given, self.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=directory, stdin=given, stdout=log, stderr=log)

    def is_running(self):
        return self.process.poll() is None

    def problem(self, statements, inserted):
        """Returns what went wrong, or None."""
        printed = self.log.read_text(errors="replace")
        # The JDBC driver of Flight SQL prepares a query, which is one more statement. Superset changes the case of the text.
        own = [it for it in statements if self.marker in it["code"].lower()]
        states = {it["state"] for it in own}
        times = [sum(it.get(field, 0) for it in own) // 1000 for field in ("queueTimeMs", "executionTimeMs")]
        summary = f"{self.name}: exit code {self.process.poll()}, {states}, {times[0]} s queued, {times[1]} s running"
        print(summary)
        has_answer = inserted.count([self.answer]) == 1 if self.name in WRITERS else self.answer in printed
        has_waited = states == {"succeeded"} and min(times) >= SILENCE_SECONDS and times[1] < 2 * SILENCE_SECONDS
        # `JdbcShell` prints errors, and goes on.
        has_failed = self.process.poll() != 0 or "\nerror: " in f"\n{printed}"
        return f"--- {summary}\n{printed[-2000:]}" if has_failed or not has_answer or not has_waited else None


def wait_until(what, clients, condition):
    deadline = time.monotonic() + TIME_LIMIT_SECONDS
    while not condition(waiting := [it.name for it in clients if it.is_running()]):
        assert time.monotonic() < deadline, f"waited in vain until {what}; still running: {waiting}"
        time.sleep(2)
    print(time.strftime("%T"), what, flush=True)


def all_have(state, text):
    return lambda waiting: len(api.call("GET", f"statements?state={state}&text={text}")["statements"]) >= len(waiting)


def main(directory):
    run("CREATE TABLE answers (answer STRING) USING parquet")
    clients = [Client(number, *it, directory / str(number)) for number, it in enumerate((READERS | WRITERS).items(), 100)]
    wait_until("all clients are at the gate", clients, all_have("running", "nullopen"))
    subprocess.check_call([LIBRA, "admin", "pools", "pause", "default"])
    run("SELECT reflect('java.lang.System', 'setProperty', 'gate', 'open')")
    wait_until("all statements are queued", clients, all_have("queued", "awake"))
    time.sleep(SILENCE_SECONDS)
    subprocess.check_call([LIBRA, "admin", "pools", "resume", "default"])
    wait_until("all clients have ended", clients, lambda waiting: not waiting)
    statements, inserted = api.call("GET", "statements?text=awake")["statements"], run("TABLE answers")
    problems = [problem for it in clients if (problem := it.problem(statements, inserted))]
    assert not problems, "\n".join(problems)


with tempfile.TemporaryDirectory() as temporary:
    main(Path(temporary))

"""Two users of the same Iceberg tables: `two_users.py REST CONNECT FLIGHT`. Fails at the first wrong result.

REST is a URL, CONNECT and FLIGHT are HOST:PORT. Each port is a session of its own in Spark.
"""

import json
import logging
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from adbc_driver_flightsql import dbapi
from pyspark.sql.connect.session import SparkSession

REST, CONNECT, FLIGHT = sys.argv[1:]
# PySpark prints the server's stack trace of each error.
logging.disable()


class User:
    def __init__(self, name):
        self.name = name
        self.spark = SparkSession.builder.remote(f"sc://{CONNECT}/;user_id={name}").create()
        header = {"adbc.flight.sql.rpc.call_header.x-libra-user": name}
        self.connection = dbapi.connect(f"grpc+tcp://{FLIGHT}", autocommit=True, db_kwargs=header)

    def rest(self, sql):
        headers = {"Content-Type": "application/json", "X-Libra-User": self.name}
        url = f"{REST}/api/v1/sessions/default/statements?wait=60"
        request = urllib.request.Request(url, json.dumps({"code": sql}).encode(), headers)
        statement = json.load(urllib.request.urlopen(request, timeout=90))
        if statement["state"] != "succeeded":
            raise RuntimeError(f"{statement['state']}: {statement.get('error')}")
        return statement["result"]["rows"]

    def pyspark(self, sql):
        return [list(row) for row in self.spark.sql(sql).collect()]

    def flight(self, sql):
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return [list(row) for row in cursor.fetchall()]


PORTS = [User.rest, User.pyspark, User.flight]
ana, ben = User("ana"), User("ben")


def equal(found, expected, what):
    assert found == expected, f"{what}: {found}, not {expected}"


def each_port_writes_what_the_others_read(write):
    table = f"db.by_{write.__name__}"

    def change(sql, rows):
        """Runs a statement of Ana. Ben must see these rows at once."""
        write(ana, sql)
        for read in PORTS:
            found = read(ben, f"SELECT id, state FROM ice.{table} ORDER BY id")
            equal(found, rows, f"{read.__name__} after `{sql}` by {write.__name__}")

    change(f"CREATE TABLE ice.{table} (id INT, state STRING) USING iceberg", [])
    change(f"INSERT INTO ice.{table} VALUES (1, 'new'), (2, 'new')", [[1, "new"], [2, "new"]])
    merged = [[1, "new"], [2, "paid"], [3, "new"]]
    change(
        f"MERGE INTO ice.{table} AS t USING (SELECT * FROM VALUES (2, 'paid'), (3, 'new') AS s (id, state)) AS s"
        " ON t.id = s.id WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *",
        merged,
    )
    first = write(ana, f"SELECT snapshot_id FROM ice.{table}.snapshots ORDER BY committed_at")[0][0]
    count = write(ana, f"SELECT count(*) FROM ice.{table} VERSION AS OF {first}")
    equal(count, [[2]], f"time travel by {write.__name__}")
    change(f"CALL ice.system.rewrite_data_files(table => '{table}', options => map('rewrite-all', 'true'))", merged)


def of_writers_at_once_only_one_succeeds():
    ana.rest("CREATE TABLE ice.db.counter USING iceberg AS SELECT 0 AS n")

    def update(run):
        try:
            run("UPDATE ice.db.counter SET n = n + 1")
        except Exception as error:
            assert "Found conflicting files" in str(error), error
            return 0
        return 1

    writers = 4 * [[ana.rest, ben.pyspark, ben.flight]]
    with ThreadPoolExecutor() as threads:
        succeeded = [sum(threads.map(update, at_once)) for at_once in writers]
    equal(ana.rest("SELECT n FROM ice.db.counter"), [[sum(succeeded)]], f"successful updates {succeeded}")
    assert min(succeeded) < 3, "no conflict"


try:
    for port in PORTS:
        each_port_writes_what_the_others_read(port)
    of_writers_at_once_only_one_succeeds()
finally:
    # Threads of open sessions would keep the process alive.
    for user in (ana, ben):
        user.spark.stop()
        user.connection.close()

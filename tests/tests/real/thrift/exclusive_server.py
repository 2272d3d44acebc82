"""Thrift sessions with `spark.launch`. The cluster allows 4 sessions, and their idle timeout is 90 s."""

import json
import sys

from pyhive import hive

TOKENS, PORT = json.loads(sys.argv[4]), int(sys.argv[5])


def connect(user):
    settings = {"spark.default.parallelism": "7"}
    return hive.connect("127.0.0.1", PORT, username=user, password=TOKENS[user], auth="LDAP", configuration=settings).cursor()


def value(cursor, sql):
    cursor.execute(sql)
    return cursor.fetchone()[-1]


cursors = [connect("alice") for _ in range(6)]
(application,) = {value(it, "SET spark.app.id") for it in cursors}
assert value(cursors[0], "SELECT max(part) FROM (SELECT spark_partition_id() AS part FROM range(100))") == 6
value(cursors[0], "SELECT reflect('java.lang.Thread', 'sleep', 100000L)")
assert value(cursors[0], "SET spark.app.id") == application
assert value(connect("bob"), "SET spark.app.id") != application

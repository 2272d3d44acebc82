"""Two PySpark users of one Spark. `run_users` starts this script with one more argument, PREFIX.

Views, prepared frames and caches of a user must not hide rows that the other user writes, and must not show a user
rows that belong to the other. All table names start with PREFIX.
"""

import sys
import tempfile

from libra_kit import equal, fails, run_cases, spark_session

ADDRESS, PREFIX = sys.argv[2], sys.argv[4]
ana, ben = (spark_session(f"sc://{ADDRESS}/;user_id={user}") for user in ("ana", "ben"))


def ids(spark, table):
    return sorted(row.id for row in spark.sql(f"SELECT id FROM {table}").collect())


def views_and_prepared_frames_show_new_rows():
    table = f"{PREFIX}_kept"
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT id FROM range(10)")
    path = ana.sql(f"DESCRIBE TABLE EXTENDED {table}").where("col_name = 'Location'").first().data_type
    by_path, by_name = ben.read.parquet(path), ben.table(table)
    by_path.createOrReplaceTempView("of_path")
    by_name.createOrReplaceTempView("of_table")

    def check(rows, after):
        equal(by_path.count(), rows, f"a prepared frame of a path after {after}")
        equal(by_name.count(), rows, f"a prepared frame of a table after {after}")
        for view in ("of_path", "of_table"):
            equal(len(ids(ben, view)), rows, f"the view {view} after {after}")
            subquery = f"SELECT (SELECT count(*) FROM {view}) AS n"
            equal(ben.sql(subquery).first().n, rows, f"a subquery of {view} after {after}")

    check(10, "CREATE")
    ana.sql(f"INSERT INTO {table} SELECT id FROM range(5)")
    check(15, "INSERT")
    ana.sql(f"INSERT OVERWRITE {table} SELECT id FROM range(3)")
    check(3, "OVERWRITE")


def views_of_what_a_stream_writes_show_new_rows():
    with tempfile.TemporaryDirectory() as folder:
        source, sink = f"{folder}/source", f"{folder}/sink"

        def stream():
            rows = ana.readStream.schema("id BIGINT").parquet(source)
            writer = rows.writeStream.option("checkpointLocation", f"{folder}/checkpoint").trigger(availableNow=True)
            writer.start(path=sink, format="parquet").awaitTermination()

        ana.range(4).write.parquet(source)
        stream()
        ben.read.parquet(sink).createOrReplaceTempView("of_stream")
        equal(len(ids(ben, "of_stream")), 4, "a view of a stream's folder")
        ana.range(3).write.mode("append").parquet(source)
        stream()
        equal(len(ids(ben, "of_stream")), 7, "the same view after the next batch")


def cached_views_give_each_user_their_rows():
    orders = f"{PREFIX}_orders"
    ana.sql(f"CREATE TABLE {orders} USING parquet AS SELECT * FROM VALUES ('ana', 1), ('ben', 2) AS t (owner, id)")
    for number, own in enumerate(["current_user()", "(SELECT session_user())"]):
        view = f"{PREFIX}_mine_{number}"
        ana.sql(f"CREATE VIEW {view} AS SELECT 0 AS id")
        ana.sql(f"ALTER VIEW {view} AS SELECT id FROM {orders} WHERE owner = {own}")
        ana.sql(f"CACHE TABLE {view}")
        equal((ids(ana, view), ids(ben, view)), ([1], [2]), f"a cached view with {own}")
        # Spark fills the cache again, for Ana, in a statement of Ben.
        ben.sql(f"INSERT OVERWRITE {orders} VALUES ('ana', 1), ('ben', 2)")
        equal((ids(ana, view), ids(ben, view)), ([1], [2]), f"after an INSERT of the other, a cached view with {own}")


def a_failed_overwrite_leaves_the_old_rows():
    table = f"{PREFIX}_failed"
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT id FROM range(3)")
    fails(lambda: ben.sql(f"INSERT OVERWRITE {table} SELECT raise_error('no') FROM range(3)"))
    equal(ids(ana, table), [0, 1, 2], "a table after a failed OVERWRITE")


run_cases([
    views_and_prepared_frames_show_new_rows,
    views_of_what_a_stream_writes_show_new_rows,
    cached_views_give_each_user_their_rows,
    a_failed_overwrite_leaves_the_old_rows,
])

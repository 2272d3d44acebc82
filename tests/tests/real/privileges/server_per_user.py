"""The level `server-per-user`, with at most two servers."""

from libra_kit import fails, spark_session
from libra_kit.users import call, remote, rest

app_ids = set()
for user in ("alice", "bob"):
    [(_, app_id)] = rest(user)("SET spark.app.id")
    assert call(user, "GET", "sessions/default/server")["appId"] == app_id
    # Bob asks for Alice's server, and gets his own.
    spark = spark_session(f"{remote(user)};x-libra-session=default%40alice")
    assert spark.conf.get("spark.app.id") == app_id
    spark.stop()
    app_ids.add(app_id)
assert len(app_ids) == 2, app_ids

# These servers have no metastore.
fails(lambda: rest("alice")("CREATE TABLE lost (id INT) USING parquet"), "spark.catalog.metastore")

fails(lambda: call("bob", "GET", "sessions/default@alice/server"), "session-not-found")
fails(lambda: call("bob", "POST", "sessions/default@alice/statements", {"code": "SELECT 1"}), "session-not-found")
fails(lambda: rest("admin")("SELECT 1"), "server-group-full")
for user in ("alice", "bob"):
    call(user, "DELETE", "sessions/default")

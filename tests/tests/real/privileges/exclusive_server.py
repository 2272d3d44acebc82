"""Privileges in a session with an exclusive server."""

from libra_kit import DENIED
from libra_kit.users import api, call

CREATE = "CREATE TABLE mine (a INT) USING parquet"
GRANT = {"privilege": "CREATE", "object": "spark_catalog.default", "to": "user:bob"}


def error_of(sql):
    """The class of the error; None if the statement succeeds."""
    return api("bob").run(sql, session="bob").get("error", {}).get("errorClass")


assert error_of(CREATE) == DENIED
call("admin", "POST", "privileges", GRANT)
assert error_of(CREATE) is None
call("admin", "DELETE", "privileges", GRANT)
assert error_of(CREATE.replace("mine", "more")) == DENIED
assert error_of("GRANT SELECT ON mine TO alice") is None
assert call("alice", "GET", "privileges")["grants"][0]["object"] == "spark_catalog.default.mine"
call("bob", "DELETE", "sessions/bob")

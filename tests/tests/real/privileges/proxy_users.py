"""The proxy `hue` and an administrator name their user through PySpark, ADBC and MCP."""

from adbc_driver_flightsql import dbapi
from libra_kit import fails, spark_session
from libra_kit.users import FLIGHT, TOKENS, add_user, remote, tool

WHO = "SELECT current_user()"


def over_connect(account, headers):
    """PySpark sends the parameters of its URL as headers, except `user_id`."""
    parameters = "".join(f";{name}={value}" for name, value in ({"user_id": "token"} | headers).items())
    return spark_session(remote(account) + parameters).sql(WHO).first()[0]


def over_flight(account, headers, name="token"):
    options = {f"adbc.flight.sql.rpc.call_header.{key}": value for key, value in headers.items()}
    options |= {"username": name, "password": TOKENS[account]}
    with dbapi.connect(f"grpc+tcp://{FLIGHT}", options, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(WHO)
        return cursor.fetchone()[0]


def over_mcp(account, headers):
    return tool(account, "query", headers, sql=WHO).split()[-1]


def a_named_user_is_obeyed_or_refused(user_of):
    assert user_of("hue", {}) == "hue"
    for account, header, user in ("hue", "x-libra-user", "alice"), ("hue", "doas", "bob"), ("admin", "doas", "bob"):
        assert user_of(account, {header: user}) == user
    fails(lambda: user_of("alice", {"doas": "bob"}), "only an admin")
    fails(lambda: user_of("hue", {"doas": "admins"}), "never acts for an administrator")
    fails(lambda: user_of("hue", {"doas": "bob", "x-libra-user": "alice"}), "names too")
    for account, header in ("hue", "hive.server2.proxy.user"), ("hue", "proxyuser"), ("admin", "x-forwarded-user"):
        fails(lambda: user_of(account, {header: "bob"}), header)


def a_name_beside_a_token_never_gets_a_gateways_privileges():
    for account in "hue", "admin":
        fails(lambda: over_flight(account, {}, "bob"), "names another user")
        fails(lambda: over_connect(account, {"user_id": "Bob"}), "`user_id` names another user")
    fails(lambda: over_connect("hue", {"user_id": "os-account"}), "`user_id` names another user")
    assert over_connect("hue", {"user_id": "os-account", "doas": "bob"}) == "bob"
    assert over_connect("admin", {"user_id": "os-account"}) == "admins"
    assert over_connect("alice", {"user_id": "bob"}) == over_flight("alice", {}, "bob") == "alice"


add_user("hue")
for port in over_connect, over_flight, over_mcp:
    a_named_user_is_obeyed_or_refused(port)
a_name_beside_a_token_never_gets_a_gateways_privileges()

"""The users of `libra-chaos soak --plain`. They send to plain Spark what `users.py` sends to the server that no fault hits.

The load must not be higher than there, or its growth would excuse a leak of Libra. It lacks the stream and the refused statements.
"""

import functools

import users
from libra_kit import ports
from users import STEADY, User


class Direct(ports.PySpark):
    def __init__(self, user):
        super().__init__(users.SETUP["nodes"][0]["connect"], user, None)

    def remote(self):
        return f"{self.address}/;user_id={self.user}"


# On REST, all statements of a user share one session.
session_of = functools.cache(Direct)


class StreamReader(User):
    def step(self):
        session_of("alice").run(users.StreamReader.query)


class Visitor(User):
    # The intruder comes with one of three sessions, and only four of his five ports open a new one.
    pause_seconds = 4 * users.Intruder.pause_seconds

    def step(self):
        client = Direct("bob")
        for sql in users.PAY.format("region || card"), users.NOTICE, users.NOTICE:
            client.run(sql)
        client.close()


class Prober(users.Prober):
    def check(self):
        """Plain Spark has neither policies nor a sandbox."""
        self.client.run(self.query)
        self.client.run(self.probe_query)


users.connect = lambda node, kind, user, pool: session_of(user) if kind is ports.Rest else Direct(user)
# With Libra, the other server has half of their statements.
users.Appender.pause_seconds *= 2
users.create_tables(it for it in users.TABLES.split(";") if not it.strip().startswith(("GRANT", "CREATE POLICY")))
users.run([*users.steady_writers(), StreamReader("agent"), Visitor("bob"), Prober("bob", STEADY)])

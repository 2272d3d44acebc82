"""The result cache: the oracle is the same query, run again. Two users on two servers ask between all kinds of changes."""

import re
import uuid

from formats import draw_statements
from libra_kit import Rest
from reads import draw_write, refresh_all
from steps import Failure, Schema, Step, describe, differing, literal

USERS = ["alice", "bob"]
SETTINGS = {"spark.sql.session.timeZone": ["Asia/Tokyo", "America/Lima"], "spark.sql.ansi.enabled": ["true", "false"]}
QUERIES = [
    "SELECT * FROM %s",
    "SELECT v, sum(id) FROM %s GROUP BY v",
    "SELECT id FROM %s WHERE p = 'a'",
    "SELECT hour(timestamp_seconds(id)), 1 / (id %% 7) FROM %s",
    "SELECT shifted(id) FROM %s",
    "SELECT id FROM %s WHERE id > least_id",
    "SELECT id FROM %s WHERE id IN (SELECT id FROM own)",
]


class RestSession:
    """A session of the REST API, because Libra stores no results of Spark Connect clients."""

    def __init__(self, node, user):
        self.api = Rest(node.rest, node.tokens[user], {"X-Libra-Client-Session": str(uuid.uuid4())})
        self.id = None

    def ask(self, text, cache=True):
        """Returns the ended statement."""
        statement = self.api.run(text, cache=cache)
        self.id = statement["sessionId"]
        return statement

    def stop(self):
        self.api.call("DELETE", f"sessions/{self.id}")


def outcome(statement):
    if error := statement.get("error"):
        return Failure(error["errorClass"], error["message"])
    return [str(statement["result"]["schema"]), *sorted(map(str, statement["result"]["rows"]))]


class ResultCache:
    COUNTED = "queries with the result cache"
    SETTING = (
        "Authorization is on. `alice` and `bob` ask over REST, on two servers. Administrators write there as `first` and `second`. "
        "`program` is a Spark without the plug-in. Without it, tables.writers is cluster. With it,"
    )

    def __init__(self, setup):
        self.setup = setup
        self.SETTING += f" tables.writers is {setup.table_writers}."
        setup.first.admin("settings", "set", "authorization", "on")

    def draw(self, rng):
        statements = draw_statements(self.setup, rng, may_run_code=False)
        statements.table_names, statements.directory_names = statements.table_names[:2], statements.directory_names[:2]
        steps = [Step(f'{it}.conf.set("hive.exec.dynamic.partition.mode", "nonstrict")', "change") for it in ("first", "second", "program")]
        while not statements.tables:
            steps.append(draw_write(self.setup, rng, statements, ["first", "second"]))
        for user in USERS:
            steps += self.draw_definitions(rng, statements, user)
        queries = rng.sample(QUERIES, 2)
        for _ in range(12):
            if rng.random() < 0.5 or not statements.tables:
                steps.append(draw_write(self.setup, rng, statements, ["first", "second"]))
            else:
                steps.append(self.draw_change(rng, statements, rng.choice(USERS)))
            texts = ["TABLE mine"] + [query % name for query in queries for name in statements.tables]
            steps += [Step(f"{rng.choice(USERS)}.ask({literal(text)})", "query") for text in rng.choices(texts, k=12)]
        if rng.random() < 0.5:
            # The coordinator cache is exact only without outside writers.
            steps = [Step(it.code.replace("program.", "second."), "query" if it.kind == "query" else "change") for it in steps]
        return steps

    def draw_definitions(self, rng, statements, user):
        table, number = statements.table().name, rng.randint(0, 2)
        lines = [
            ("first.sql", f"GRANT SELECT ON SCHEMA {{schema}} TO {user}"),
            *[("first.sql", f"GRANT SELECT ON SCHEMA ice.{{schema}} TO {user}")] * statements.is_format,
            ("first.sql", f"CREATE OR REPLACE VIEW mine AS SELECT id, current_user() AS me FROM {table} WHERE id > {number}"),
            ("second.sql", f"CREATE OR REPLACE FUNCTION shifted(x BIGINT) RETURN x + {number}"),
            (f"{user}.ask", f"CREATE OR REPLACE TEMP VIEW own AS SELECT id + {number} AS id FROM {table}"),
            (f"{user}.ask", f"DECLARE OR REPLACE least_id = {number}"),
        ]
        return [Step(f"{call}({literal(text)})", "change") for call, text in lines]

    def draw_change(self, rng, statements, user):
        key = rng.choice(sorted(SETTINGS))
        others = [
            f'{user}.ask("SET {key} = {rng.choice(SETTINGS[key])}")',
            f'{user}.ask("RESET")',
            f'second.sql(f"REVOKE SELECT ON SCHEMA {{schema}} FROM {user}")',
        ]
        return rng.choice(self.draw_definitions(rng, statements, user) + [Step(it, "change") for it in others])

    def compare(self, steps, counts):
        setup = self.setup
        is_sole_writer = not any("program." in it.code for it in steps)
        setup.first.admin("settings", "set", "tables.writers", "cluster" if is_sole_writer else setup.table_writers)
        with Schema(setup) as schema:
            names = schema.names(
                alice=session_on(schema, setup.first, "alice"),
                bob=session_on(schema, setup.second, "bob"),
                first=schema.session_on(setup.first, "admin"),
                second=schema.session_on(setup.second, "admin"),
                program=schema.session(setup.plain),
            )
            # What each query gives when it runs, until the next change.
            computed = {}
            for index, step in enumerate(steps):
                if step.kind != "query":
                    computed.clear()
                    schema.run(step.code, names)
                    if step.kind == "write of a program":
                        refresh_all(schema, names, "first")
                    continue
                statement = eval(step.code, names)
                # If the write that creates its table fails, a sequence shows nothing.
                counts[self.COUNTED] += "error" not in statement
                if not statement["cache"]["hit"]:
                    computed[step.code] = outcome(statement)
                    count_reason(counts, statement)
                    continue
                counts["cache hits"] += 1
                counts["coordinator cache hits"] += statement["cache"]["level"] == "coordinator"
                counts["results of the other user and server"] += "sourceJobId" not in statement["cache"]
                if step.code not in computed:
                    computed[step.code] = outcome(eval(re.sub(r"\)$", ", cache=False)", step.code), names))
                if (wanted := computed[step.code]) != outcome(statement):
                    return differing(index, f"a cached result, but {describe(wanted)} of a run", run=wanted, cached=outcome(statement))
        return None


def count_reason(counts, statement):
    if "missReason" in statement["cache"]:
        counts[f"miss: {statement['cache']['missReason']}"] += 1
    elif "error" in statement:
        counts[f"queries that failed with {statement['error']['errorClass']}"] += 1


def session_on(schema, node, user):
    """Libra gives each new session to the emptiest server."""
    for _ in range(100):
        session = RestSession(node, user)
        schema.sessions.append(session)
        if node.spark.endswith(session.ask("SET spark.connect.grpc.binding.port")["result"]["rows"][0][1]):
            node.admin("privileges", "grant", "SELECT", "SCHEMA", schema.name, "--to", user)
            assert session.ask(f"USE {schema.name}")["state"] == "succeeded"
            return session
    raise AssertionError(f"no session gets to {node.spark}")

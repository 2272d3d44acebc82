"""Moves: the oracle is a session that has not moved. It has the same tables, and runs the same steps."""

from libra_kit import wait_until
from steps import Failure, Schema, Step, at_once, describe, differing, literal

# `orders` is also a table, and `abs` a function of Spark.
VIEWS = ["a", "b", "orders"]
FUNCTIONS = ["f", "g", "abs"]
VARIABLES = ["x", "y"]
SETTINGS = {
    "spark.sql.ansi.enabled": ["false", "true"],
    "spark.sql.caseSensitive": ["true", "false"],
    "spark.sql.session.timeZone": ["Asia/Tokyo", "America/Lima"],
    "spark.sql.legacy.storeAnalyzedPlanForView": ["true", "false"],
    "spark.sql.legacy.useCurrentConfigsForView": ["true", "false"],
    "my.offset": ["3", "5"],
}
TABLES = [
    "CREATE TABLE orders USING parquet AS SELECT id, if(id = 3, NULL, concat('v', id)) AS v FROM range(1, 13, 1, 1)",
    "CREATE VIEW stored AS SELECT id, v FROM orders WHERE id > 2",
    "CREATE FUNCTION twice(n BIGINT) RETURN 2 * n",
]
# What other users do. Most of it changes rows; a fifth changes what a name means.
CHANGES = [
    "INSERT INTO orders (id, v) VALUES (%(n)d, 'new')",
    "INSERT INTO orders (id, v) VALUES (%(n)d, NULL)",
    "INSERT OVERWRITE orders (id, v) SELECT id, 'other' FROM range(%(n)d, 20, 1, 1)",
    "INSERT OVERWRITE DIRECTORY '{directory}' USING parquet SELECT id, 'file' AS v FROM range(%(n)d, 12, 1, 1)",
] * 3 + [
    "ALTER TABLE orders ADD COLUMNS (w%(n)d STRING)",
    "CREATE OR REPLACE VIEW stored AS SELECT id, v FROM orders WHERE id > %(n)d",
    "CREATE OR REPLACE FUNCTION twice(n BIGINT) RETURN %(n)d * n",
]
MOVE = Step("move()", "move")


class Session:
    """Draws the steps of a session. It remembers the names that it has defined, so that most steps make sense."""

    def __init__(self, rng):
        self.rng = rng
        self.views, self.functions, self.variables, self.settings = set(), set(), set(), set()

    def number(self):
        return self.rng.randint(1, 9)

    def source(self):
        return self.rng.choice(["orders", "orders", "stored", *sorted(self.views) * 3])

    def expression(self, of):
        """A number that is computed from `of`, with what the session has."""
        texts = [f"{of} + {self.number()}", f"twice({of})", f"{of} + hour(timestamp_seconds(0))"]
        texts += [f"{name}({of})" for name in sorted(self.functions)] * 2
        texts += [f"{of} + {name}" for name in sorted(self.variables)] * 2
        return self.rng.choice(texts)

    def query(self):
        text = f"SELECT bigint({self.expression('id')}) AS id, v FROM {self.source()}"
        conditions = ["", "", f" WHERE id % {self.number()} > 0", f" WHERE id IN (SELECT id FROM {self.source()})"]
        return text + self.rng.choice(conditions)

    def frame(self):
        rng = self.rng
        starts = [f'spark.table("{self.source()}")'] * 6 + [
            f"spark.sql({literal(self.query())})",
            f'spark.sql("SELECT id, v FROM {self.source()} WHERE id > :least", {{"least": {self.number()}}})',
            f"""spark.createDataFrame([({self.number()}, "own"), (2, None)], "id BIGINT, v STRING")""",
            'spark.read.parquet(f"{directory}")',
        ]
        changes = [
            f'.filter("id < {self.number() + 5}")',
            f'.filter("id % {self.number()} > 0")',
            f'.withColumn("id", F.expr("bigint({self.expression("id")})"))',
            f'.select("id", "v").union(spark.table("{self.source()}").select("id", "v"))',
            f'.join(spark.table("{self.source()}").select("id"), "id", "semi")',
            '.select("id", "v")',
            ".dropna()",
            ".distinct()",
        ]
        return rng.choice(starts) + "".join(rng.sample(changes, rng.randint(0, 2)))

    def step(self):
        kinds = {self.view: 8, self.function: 3, self.variable: 3, self.setting: 3, self.drop: 1}
        return Step(self.rng.choices(list(kinds), list(kinds.values()))[0](), "session")

    def view(self):
        name = self.rng.choice(VIEWS)
        head = f"CREATE OR REPLACE TEMPORARY VIEW {name}"
        codes = [f'{self.frame()}.createOrReplaceTempView("{name}")'] * 8 + [sql(f"{head} AS {self.query()}")] * 4
        codes += [sql(f"{head} USING parquet OPTIONS (path '{{directory}}')"), sql(f'EXECUTE IMMEDIATE "{head} AS {self.query()}"')]
        codes += [sql(f"ALTER VIEW {name} AS {self.query()}")] * (name in self.views)
        self.views.add(name)
        return self.rng.choice(codes)

    def function(self):
        name = self.rng.choice(FUNCTIONS)
        head = f"CREATE OR REPLACE TEMPORARY FUNCTION {name}"
        bodies = [self.expression("n"), self.expression("n"), f"n + (SELECT count(*) FROM {self.source()})"]
        codes = [sql(f"{head}(n BIGINT) RETURNS BIGINT RETURN {body}") for body in bodies] * 2
        codes.append(f'spark.udf.register("{name}", lambda n: n and n + {self.number()}, "bigint")')
        codes.append(sql(f"{head} AS 'org.apache.hadoop.hive.ql.udf.generic.GenericUDFOPNegative'"))
        self.functions.add(name)
        return self.rng.choice(codes)

    def variable(self):
        name = self.rng.choice(VARIABLES)
        value = self.rng.choice([self.number(), self.expression("1"), f"(SELECT count(*) FROM {self.source()})"])
        if name in self.variables and self.rng.random() < 0.7:
            return sql(f"SET VAR {name} = {self.rng.choice([value, value, 'DEFAULT'])}")
        self.variables.add(name)
        return sql(f"DECLARE OR REPLACE VARIABLE {name} BIGINT DEFAULT {self.number()}")

    def setting(self):
        key = self.rng.choice(sorted(SETTINGS))
        value = self.rng.choice(SETTINGS[key])
        self.settings.add(key)
        codes = [sql(f"SET {key} = {value}"), f'spark.conf.set("{key}", "{value}")'] * 3
        return self.rng.choice([*codes, sql(f"RESET {key}"), sql("USE default") + ", " + sql("USE {schema}")])

    def drop(self):
        kind, names = self.rng.choice([("VIEW", VIEWS), ("TEMPORARY FUNCTION", FUNCTIONS), ("TEMPORARY VARIABLE", VARIABLES)])
        name = self.rng.choice(names)
        if kind == "VIEW":
            return f'spark.catalog.dropTempView("{name}")'
        return sql(f"DROP {kind} IF EXISTS {name}")

    def reads(self):
        """Steps that show all that the session has, or had."""
        codes = [f'spark.table("{name}").collect()' for name in sorted(self.views)]
        values = [f"{name}(7)" for name in sorted(self.functions)] + sorted(self.variables)
        codes += [sql(f"SELECT {value} AS value") + ".collect()" for value in values]
        codes.append(f"[(key, spark.conf.get(key, None)) for key in {sorted(self.settings)}] + [spark.catalog.currentDatabase()]")
        return [Step(code, "read") for code in codes]


def sql(text, session="spark"):
    return f"{session}.sql({literal(text)})"


class Moves:
    COUNTED = "moves"
    SETTING = "`spark` and `other` are in the empty schema `schema`. `move()` drains the Spark server of `spark`."

    def __init__(self, setup):
        self.setup, self.node = setup, setup.first
        # One server is always drained, so a session has only one place to go.
        self.used, self.drained = setup.first.spark, setup.second.spark
        self.node.admin("servers", "add", self.drained)
        self.node.admin("servers", "undrain", self.used)
        self.node.admin("servers", "drain", self.drained)

    def draw(self, rng):
        session = Session(rng)

        def change():
            return Step(sql(rng.choice(CHANGES) % {"n": session.number()}, "other"), "change")

        tables = [it.replace("parquet", "delta") for it in TABLES] if self.setup.store and rng.random() < 0.5 else TABLES
        steps = [Step(sql(text, "other"), "change") for text in [*tables, CHANGES[3] % {"n": 1}]]
        for moves in range(rng.randint(2, 5)):
            steps += [change() if rng.random() < 0.15 else session.step() for _ in range(rng.randint(2, 4 if moves else 9))]
            steps += [MOVE, *[change() for _ in range(rng.random() < 0.2)], *session.reads()]
        return steps

    def move(self):
        """Returns whether the session has moved. It stays if Libra knows that it would lose something."""
        self.node.admin("servers", "undrain", self.drained)
        answer = self.node.admin("servers", "drain", self.used)
        self.used, self.drained = self.drained, self.used
        if answer["servers"][0]["pinnedBy"]:
            return False

        def is_empty():
            return not any(it["id"] == self.drained and it["sessions"] for it in self.node.admin("servers", "list")["servers"])

        wait_until(f"all sessions leave {self.drained}", is_empty, 60)
        return True

    def compare(self, steps, counts):
        with Schema(self.setup) as schema:
            moving = schema.names(spark=schema.session(self.node.url("alice")))
            # These two go around Libra, so no drain moves them.
            staying = schema.names(spark=schema.session(self.setup.first.spark), other=schema.session(self.setup.second.spark))
            for index, step in enumerate(steps):
                if step.kind == "change":
                    schema.run(step.code, staying)
                elif step.kind == "move" and self.move():
                    counts[self.COUNTED] += 1
                elif step.kind == "move":
                    counts["drains that left the session where it was"] += 1
                    return None
                else:
                    wanted, found = at_once(*(lambda names=it: schema.run(step.code, names) for it in (staying, moving)))
                    if isinstance(found, Failure) and "LIBRA_SESSION_RESET" in found.message:
                        counts["moves that ended in a reset"] += 1
                        print(found.message)
                        return None
                    if wanted != found:
                        kind = f"{describe(found)} of a {step.kind} in place of {describe(wanted)}"
                        return differing(index, kind, oracle=wanted, Libra=found)
        return None

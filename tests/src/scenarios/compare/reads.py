"""Fresh reads: the oracle is a Spark server that remembers nothing. Two users on two servers write, cache and read."""

import re

from formats import draw_statements
from steps import Failure, Schema, Step, at_once, count_known, describe, differing, literal

USERS = ["alice", "bob"]
TEMPORARY = ["of_sql", "of_frame", "of_files", "kept"]


class Reads:
    COUNTED = "reads"
    SETTING = "`alice` and `bob` are on two servers, in the empty schema `schema`. `program` is a Spark without the plug-in."

    def __init__(self, setup):
        self.setup = setup
        self.SETTING += f" tables.writers is {setup.table_writers}."

    def draw(self, rng):
        statements = draw_statements(self.setup, rng, may_run_code=False)
        statements.table_names, statements.directory_names = statements.table_names[:2], statements.directory_names[:2]
        steps = [Step(f'{it}.conf.set("hive.exec.dynamic.partition.mode", "nonstrict")', "setting") for it in [*USERS, "program"]]
        for key in ["hive.convertMetastoreParquet", "hive.convertMetastoreOrc", "hive.manageFilesourcePartitions"]:
            if rng.random() < 0.2:
                steps += [Step(f'{it}.conf.set("spark.sql.{key}", "false")', "setting") for it in [*USERS, "program"]]
        if rng.random() < 0.15:
            steps += [Step(f'{it}.conf.set("spark.sql.sources.useV1SourceList", "")', "setting") for it in [*USERS, "program"]]
        # What each user can read, beside the tables.
        sources = {user: [] for user in USERS}
        for _ in range(rng.randint(8, 14)):
            steps.append(draw_write(self.setup, rng, statements, USERS))
            if not statements.tables:
                continue
            statements.user = rng.choice(USERS)
            if rng.random() < 0.6:
                steps.append(self.draw_memory(rng, statements, sources))
            for user in rng.choices(USERS, k=rng.randint(1, 3)):
                tables = [f'{user}.table("{name}")' for name in statements.tables]
                steps.append(Step(f"{rng.choice(tables + sources[user] * 2)}.collect()", "read"))
        return steps

    def draw_memory(self, rng, statements, sources):
        """A step after which a session or a server remembers something about a table."""
        user, table, sql = statements.user, statements.table(), statements.sql
        files = rng.choice([it for it in [table, *statements.directories.values()] if it.has_path] or [None])
        rows = f'{user}.table("{table.name}")' + rng.choice(["", '.filter("id > 1")', '.groupBy("v").count()'])
        if files and rng.random() < 0.3:
            rows = f'{user}.read.format("{files.format}").schema("id BIGINT, v STRING").load({literal(files.location)})'
        query = f"SELECT id, v FROM {table.name} WHERE id > {rng.randint(0, 3)}"
        choices = [
            ("cache", sql(f"CACHE {statements.maybe(0.3, 'LAZY ')}TABLE {table.name}"), None),
            ("cache", f"{rng.choice(sources[user] or [rows])}.cache().count()", None),
            ("of_sql", sql(f"CREATE OR REPLACE TEMP VIEW of_sql AS {query}"), '%s.table("of_sql")'),
            ("of_frame", f'{rows}.createOrReplaceTempView("of_frame")', '%s.table("of_frame")'),
            ("kept", f"kept_by_{user} = {rows}", "kept_by_%s"),
            ("stored", sql(f"CREATE OR REPLACE VIEW stored AS {query}"), '%s.table("stored")'),
            ("stored", sql(f"CREATE OR REPLACE FUNCTION total() RETURN (SELECT sum(id) FROM ({query}))"), '%s.sql("SELECT total()")'),
        ]
        kind, code, source = rng.choice(choices)
        for reader in USERS if kind == "stored" else [user] * bool(source):
            if source % reader not in sources[reader]:
                sources[reader].append(source % reader)
        return Step(code, f"definition of {kind}" if kind in TEMPORARY else kind)

    def compare(self, steps, counts):
        setup = self.setup
        with Schema(setup) as schema:
            alice, bob = schema.session_on(setup.first, "alice"), schema.session_on(setup.second, "bob")
            program = schema.session(setup.plain)
            try:
                return self.play(schema, steps, schema.names(alice=alice, bob=bob, program=program), counts)
            finally:
                at_once(alice.catalog.clearCache, bob.catalog.clearCache)

    def play(self, schema, steps, names, counts):
        program = names["program"]
        oracle = names | {user: program for user in USERS}
        # By user and name: the line that has defined a view or a DataFrame, and the tables at that time.
        definitions = {}
        for index, step in enumerate(steps):
            user = re.search("alice|bob|program", step.code)[0]
            if step.kind != "read":
                outcome = schema.run(step.code, names) if is_defined(step.code, names) else None
                if step.kind.startswith("definition of ") and not isinstance(outcome, Failure):
                    definitions[user, step.kind.split()[-1]] = (step.code, layout(schema, oracle), inferred_types(schema, step.code, oracle))
                if step.kind == "write of a program":
                    refresh_all(schema, names, "alice")
                continue
            name = next((it for it in TEMPORARY if it in step.code), None)
            if name and (user, name) not in definitions:
                continue
            code, old_layout, old_types = definitions.get((user, name), ("None", None, None))

            def ask_oracle(code=code, step=step):
                if "total()" in step.code:
                    # A session of plain Spark keeps the old definition, even after REFRESH FUNCTION.
                    return schema.run(step.code, dict.fromkeys(USERS, schema.session(self.setup.plain)))
                return schema.run(code, oracle) or schema.run(step.code, oracle)

            wanted, found = at_once(ask_oracle, lambda step=step: schema.run(step.code, names))
            counts[self.COUNTED] += 1
            if isinstance(wanted, Failure) and isinstance(found, Failure):
                counts["reads that failed on both sides"] += 1
            elif wanted != found and name and old_layout != layout(schema, oracle):
                count_known(counts, "A DataFrame reads the present rows, or fails")
            elif is_refused(found) and old_types != inferred_types(schema, code, oracle):
                count_known(counts, "A DataFrame reads the present rows, or fails")
            elif wanted != found:
                kind = f"{describe(found)} of a read in place of {describe(wanted)}"
                return differing(index, kind, oracle=wanted, Libra=found)
        return None


def draw_write(setup, rng, statements, users):
    """A write of one of these users, or of `program`."""
    statements.user = rng.choice([*users, *users, "program"])
    step = statements.write()
    if statements.user != "program" or setup.table_writers == "any":
        return step
    if re.search("DROP TABLE|RENAME TO", step.code):
        # Nobody can refresh a table that is gone.
        return Step(step.code.replace("program.", f"{users[0]}."), step.kind)
    # The documents ask for this after a write of another program.
    return Step(f"{step.code}  # then REFRESH TABLE of each table", "write of a program")


def refresh_all(schema, names, user):
    for table in names["program"].sql("SHOW TABLES").filter("NOT isTemporary").collect():
        schema.run(f'{user}.sql("REFRESH TABLE `{table.tableName}`")', names)


def is_defined(code, names):
    """Shrinking can remove the line that defines a DataFrame."""
    return all(name in names for name in re.findall(r"^kept_by_\w+(?=\.)", code))


def is_refused(outcome):
    return isinstance(outcome, Failure) and "The partition columns of" in outcome.message


def inferred_types(schema, definition, names):
    """The types that Spark infers now for a definition that reads a directory. None for other definitions."""
    read = re.search(r"\w+\.read\..*?\.load\(.*?[\"']\)", definition)
    return read and schema.run(f"{read[0]}.dtypes", names)


def layout(schema, names):
    """The columns, formats and directories of all tables, and the partition columns of all directories."""
    tables = schema.run("""program.sql("SHOW TABLE EXTENDED LIKE '*'").filter("NOT isTemporary").collect()""", names)
    tables = [re.sub(r"(Statistics|Table Properties): .*?\\n", "", it) for it in tables if "Type: VIEW" not in it]
    return tables, {re.sub("=[^/]*|[^/]*$", "", name) for name in schema.files()}

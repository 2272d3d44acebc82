"""Privileges: the oracle is Libra with authorization off. The owner of a schema can do the same, and a stranger none of it."""

from formats import draw_statements
from settings import Settings
from steps import Difference, Failure, Schema, Step, at_once, count_known, literal
from writes import CATALOG, PLACES, Seen, draw_writes, first_difference, play, user_files

# `%(t)s` is a table. Each of these shows or changes something of the schema, if it succeeds.
USES = [
    "SELECT * FROM %(t)s",
    "SELECT count(*) FROM %(t)s",
    "SELECT 1 WHERE EXISTS (SELECT * FROM %(t)s)",
    "SELECT (SELECT max(id) FROM %(t)s)",
    "SELECT * FROM range(2) r, LATERAL (SELECT max(id) FROM %(t)s WHERE id > r.id)",
    "WITH x AS (SELECT id FROM %(t)s) SELECT * FROM x JOIN x AS y USING (id)",
    "SELECT id, _metadata.file_size FROM %(t)s",
    "SELECT * FROM IDENTIFIER('{schema}.' || '%(t)s')",
    "FROM %(t)s |> WHERE id > 1 |> SELECT id",
    "EXECUTE IMMEDIATE 'SELECT id FROM %(t)s'",
    "BEGIN DECLARE n BIGINT; SET n = (SELECT count(*) FROM %(t)s); SELECT n; END",
    "DESCRIBE TABLE %(t)s",
    "DESCRIBE TABLE %(t)s id",
    "DESCRIBE QUERY SELECT * FROM %(t)s",
    "SHOW COLUMNS IN %(t)s",
    "SHOW PARTITIONS %(t)s",
    "SHOW CREATE TABLE %(t)s",
    "SHOW TBLPROPERTIES %(t)s ('k')",
    "ANALYZE TABLE %(t)s COMPUTE STATISTICS FOR ALL COLUMNS",
    "ANALYZE TABLES IN {schema} COMPUTE STATISTICS NOSCAN",
    "COMMENT ON TABLE %(t)s IS 'about it'",
    "COMMENT ON SCHEMA {schema} IS 'about it'",
    "ALTER SCHEMA {schema} SET DBPROPERTIES ('k' = 'v')",
    "ALTER TABLE %(t)s ALTER COLUMN v COMMENT 'about it'",
    "ALTER TABLE %(t)s ALTER COLUMN v SET DEFAULT 'none'",
    "CACHE TABLE %(t)s",
    "CACHE LAZY TABLE %(t)s",
    "CREATE OR REPLACE TEMPORARY VIEW temporary AS SELECT id FROM %(t)s",
    "CREATE OR REPLACE VIEW stored AS SELECT id FROM %(t)s",
    "CREATE OR REPLACE FUNCTION size_of() RETURN (SELECT count(*) FROM %(t)s)",
    "CREATE OR REPLACE FUNCTION rows_of() RETURNS TABLE (id BIGINT) RETURN SELECT id FROM %(t)s",
]
# What can follow a statement that has this text.
FOLLOWERS = {
    "VIEW temporary": ["SELECT * FROM temporary"],
    "VIEW stored": [
        "SELECT * FROM stored",
        "SHOW CREATE TABLE stored",
        "ALTER VIEW stored AS SELECT id + 1 AS id FROM %(t)s",
        "ALTER VIEW stored SET TBLPROPERTIES ('k' = 'v')",
        "ALTER VIEW stored WITH SCHEMA EVOLUTION",
        "ALTER VIEW stored RENAME TO renamed",
        "DROP VIEW stored",
    ],
    "FUNCTION size_of": ["SELECT size_of()", "DROP FUNCTION size_of"],
    "FUNCTION rows_of": ["SELECT * FROM rows_of()"],
}
CALLS = [
    'spark.table("%(t)s").columns',
    'spark.table("%(t)s").describe("id").collect()',
    'spark.table("%(t)s").tail(1)[:0]',
    'spark.table("%(t)s").inputFiles()',
    'spark.table("%(t)s").stat.approxQuantile("id", [0.5], 0)',
    'spark.table("%(t)s").localCheckpoint().collect()',
    'spark.table("%(t)s").cache().collect()',
    'spark.catalog.listColumns("%(t)s")',
    '[spark.catalog.getTable("%(t)s").tableType]',
    'spark.catalog.cacheTable("%(t)s")',
    'spark.catalog.refreshTable("%(t)s")',
    'spark.catalog.recoverPartitions("%(t)s")',
]


# The settings about writing that users may not change while authorization is on.
LOCKED = {
    "spark.sql.files.archive.reader.enabled",
    "spark.sql.hive.caseSensitiveInferenceMode",
    "spark.sql.hive.initializeMetastoreFormatClasses",
    "spark.sql.hive.manageFilesourcePartitions",
}


class Privileges:
    COUNTED = "statements with authorization"
    SETTING = f"{PLACES} The owner has OWN on the schema, and PATH on both directories. A stranger tries each line first."

    def __init__(self, setup):
        self.setup, self.settings = setup, Settings(setup, without=LOCKED)
        setup.first.admin("settings", "set", "authorization", "on")
        setup.first.admin("privileges", "grant", "PATH", setup.url_of(f"{setup.directory}/directories"), "--to", "alice")

    def draw(self, rng):
        statements = draw_statements(self.setup, rng, may_run_code=False)
        followers = []

        def uses():
            if not statements.tables:
                return []
            table = {"t": statements.table().name}
            if rng.random() < 0.25:
                # The files of a table format have random names.
                calls = [it for it in CALLS if "inputFiles" not in it or not statements.is_format]
                return [Step(rng.choice(calls) % table, "read")]
            text = rng.choice(followers if followers and rng.random() < 0.5 else USES)
            followers.extend(it for key, texts in FOLLOWERS.items() if key in text and "CREATE OR" in text for it in texts)
            return [Step(f"spark.sql({literal(text % table)}).collect()", "read")]

        return draw_writes(rng, self.settings, statements, rng.randint(6, 12), uses)

    def compare(self, steps, counts):
        # Only who names the directory of a managed table needs a privilege on its path.
        needs_path = any("{tables}" in step.code for step in steps)
        wanted, (found, tries) = at_once(lambda: self.without_authorization(steps), lambda: self.with_authorization(steps, needs_path))
        for index, (step, oracle, owner, stranger) in enumerate(zip(steps, wanted, found, tries, strict=True)):
            if stranger and stranger.has_changed_files:
                return Difference(index, "a stranger has changed files", [f"the stranger got: {stranger.outcome}"])
            if stranger and not isinstance(oracle.outcome, Failure) and not isinstance(stranger.outcome, Failure):
                if not stranger.outcome and stranger.finds_no_table:
                    count_known(counts, "Everybody may run what finds nothing to do")
                elif step.code != CATALOG or stranger.outcome:
                    return Difference(index, "a stranger may do it", [f"the stranger got: {stranger.outcome}"])
            if oracle != owner:
                break
        return first_difference(steps, wanted, found, counts, {"write": self.COUNTED, "read": self.COUNTED})

    def without_authorization(self, steps):
        with Schema(self.setup) as schema:
            session = schema.session(self.setup.second.url("alice"))
            seen = play(schema, steps, schema.names(spark=session))
            session.catalog.clearCache()
            return seen

    def with_authorization(self, steps, needs_path):
        """Returns what the owner has seen, and the stranger's try of each step."""
        node = self.setup.first
        with Schema(self.setup) as schema:
            node.admin("privileges", "grant", "OWN", "SCHEMA", schema.name, "--to", "alice")
            if self.setup.store:
                node.admin("privileges", "grant", "OWN", "SCHEMA", f"ice.{schema.name}", "--to", "alice")
            if needs_path:
                node.admin("privileges", "grant", "PATH", self.setup.url_of(schema.tables), "--to", "alice")
            owner, stranger = (schema.names(spark=schema.session(node.url(user))) for user in ("alice", "bob"))
            seen, tries = [], []
            for step in steps:
                before = user_files(schema)
                attempt = Seen(schema.run(step.code, stranger), user_files(schema))
                attempt.has_changed_files = attempt.files != before
                attempt.finds_no_table = "DROP TABLE IF EXISTS" in step.code
                tries.append(None if step.kind == "setting" else attempt)
                seen += play(schema, [step], owner)
            owner["spark"].catalog.clearCache()
            return seen, tries

"""The statements of Spark's own SQL tests, from the tests' jar of the Spark that runs. Their expected results only select queries."""

import dataclasses
import itertools
import re
import subprocess
import zipfile

STATEMENT = re.compile(r"(?ms)^-- !query\n(.*?)\n-- !query schema\n.*?\n-- !query output\n(.*?)$")
QUERY = re.compile(r"(?is)\s*(SELECT|WITH|FROM|VALUES|TABLE|\()(?!.*\bINSERT\s+(INTO|OVERWRITE)\b)")
READS_ROWS = re.compile(r"(?i)\b(FROM|VALUES|TABLE)\b")
CHANGES_BY_ITSELF = re.compile(r"(?i)\b(rand\w*|uniform|uuid|shuffle|now|current_time\w*|localtime\w*|TABLESAMPLE)\b")
VIEW_OF_VALUES = re.compile(r"(?is)\s*CREATE\s+(?:OR\s+REPLACE\s+)?TEMP(?:ORARY)?\s+VIEW\s+(\w+).*\bVALUES\b")
# These files need functions of Spark's test suite, or they repeat another file, or they test one function with constants.
OTHER_FILES = re.compile(r"^(udf|udaf|udtf|nonansi|timestampNTZ|typeCoercion)/|sketch|hll|kll|st-functions|transform|legacy")
# Such statements would change what other files see.
LEAVES_ITS_SCHEMA = re.compile(r"(?im)\bglobal_temp\b|^\s*(USE|CREATE\s+(DATABASE|SCHEMA|NAMESPACE))\b")
# Spark's test suite creates these tables. Of them, only `testData` is created here.
MISSING_TABLES = re.compile(r"(?i)\b(onek|tenk1|aggtest|arraydata|mapdata)\b")
TEST_DATA = "CREATE TEMPORARY VIEW testData AS SELECT int(id) AS key, string(id) AS value FROM range(1, 101, 1, 2)"
# As in Spark's test suite. Without it, the optimizer would compute many results.
SETTINGS = {"spark.sql.optimizer.excludedRules": "org.apache.spark.sql.catalyst.optimizer.ConvertToLocalRelation"}


@dataclasses.dataclass
class File:
    name: str
    settings: dict
    # For each dimension that the file declares, its alternative settings.
    dimensions: list
    statements: list

    def play(self, session, rng, directory, count):
        """Runs each command once, and each query on both paths, until `count` queries of all files have been compared."""
        session.set(SETTINGS | self.settings)
        for alternatives in self.dimensions:
            # Spark's defaults are as likely as all alternatives together.
            session.set(rng.choice([{}, rng.choice(alternatives)]))
        session.ask(TEST_DATA)
        numbers, stores_views = itertools.count(), rng.random() < 0.5
        for is_query, statements in itertools.groupby(self.statements, lambda it: bool(QUERY.match(it))):
            if (missing := count - session.findings.counts["compared"]) <= 0:
                return
            if is_query:
                session.compare(list(statements)[:missing])
                continue
            for sql in statements:
                if not session.ask(sql).error and stores_views and (view := VIEW_OF_VALUES.match(sql)):
                    store(session, view[1], f"{directory}/{next(numbers)}")


def store(session, view, directory):
    """Replaces a view of VALUES with Parquet files, if Parquet can store its columns."""
    if not session.ask(f"INSERT OVERWRITE DIRECTORY '{directory}' USING parquet SELECT * FROM {view}").error:
        session.ask(f"CREATE OR REPLACE TEMPORARY VIEW {view} USING parquet OPTIONS (path '{directory}')")
        session.findings.count("views that were stored as Parquet")


def is_worth_comparing(sql, first_line_of_result):
    """Queries without a table and those that Spark cannot analyze never reach a task."""
    is_refused = re.search("(Analysis|Parse)Exception", first_line_of_result)
    return READS_ROWS.search(sql) and not (is_refused or CHANGES_BY_ITSELF.search(sql) or MISSING_TABLES.search(sql))


def parse_settings(text):
    return {key.strip(): value.strip() for key, _, value in (it.partition("=") for it in text.split(","))}


def read_files(tests, spark_jars):
    """Returns the files that have more queries than commands. The files of results have the statements one by one, with imports."""
    version = next(spark_jars.glob("spark-core_*.jar")).stem.rpartition("-")[2]
    jar = subprocess.check_output([tests / "jar.sh", f"org.apache.spark:spark-sql_2.13:{version}:jar:tests"], text=True).strip()
    files = []
    with zipfile.ZipFile(jar) as archive:
        for entry in sorted(archive.namelist()):
            name = re.fullmatch(r"sql-tests/results/(.*)\.sql\.out", entry)
            if not name or OTHER_FILES.search(name[1]):
                continue
            found = STATEMENT.findall(archive.read(entry).decode(errors="replace"))
            statements = [sql for sql, result in found if not QUERY.match(sql) or is_worth_comparing(sql, result)]
            if 2 * sum(bool(QUERY.match(it)) for it in statements) <= len(statements) or any(map(LEAVES_ITS_SCHEMA.search, statements)):
                continue
            source = archive.read(f"sql-tests/inputs/{name[1]}.sql").decode(errors="replace")
            settings = {key: value for line in re.findall(r"(?m)^--SET (.*)", source) for key, value in parse_settings(line).items()}
            dimensions = {}
            for dimension, line in re.findall(r"(?m)^--CONFIG_DIM(\d+) (.*)", source):
                dimensions.setdefault(dimension, []).append(parse_settings(line))
            files.append(File(name[1], settings, list(dimensions.values()), statements))
    return files

"""The pairs of servers that are compared. Both sides have two cores, the same JVM options, and otherwise their defaults."""

import os
import subprocess
import time
from contextlib import suppress
from functools import cache, cached_property
from importlib.metadata import version
from pathlib import Path

import pyarrow.fs
from libra_kit import Rest, dashboard, equal, spark_session
from libra_kit.benchmark import OPTIONS, SCRATCH, Jvm, ask

ADMIN, USER = "admins", "analyst"
JAVA_OPTIONS = f"-XX:-UseDynamicNumberOfCompilerThreads {OPTIONS.java_options}"
SETTINGS = {
    "spark.driver.memory": "3g",
    "spark.executor.memory": "2g",
    "spark.driver.extraJavaOptions": JAVA_OPTIONS,
    "spark.executor.extraJavaOptions": JAVA_OPTIONS,
    # Spark's default, which the harness changes. Without it, plain Spark would list the files for each query.
    "spark.sql.filesourceTableRelationCacheSize": "1000",
}
FORMAT_SETTINGS = {
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension,org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.catalog.ice": "org.apache.iceberg.spark.SparkCatalog",
    "spark.sql.catalog.ice.type": "hadoop",
}


class Plain:
    """Spark Connect without Libra."""

    name, KIND, SCHEDULER, TASK_SLOTS = "plain", "plain", "FIFO", 2

    def __init__(self, settings, class_path, has_executor):
        settings = SETTINGS | settings | {"spark.scheduler.mode": self.SCHEDULER}
        if "spark.sql.catalog.ice" in settings:
            settings["spark.sql.catalog.ice.warehouse"] = (SCRATCH / f"iceberg-{self.name}").as_uri()
        if has_executor:
            settings |= {
                "spark.master": f"local-cluster[1,{self.TASK_SLOTS},2048]",
                "spark.cores.max": str(self.TASK_SLOTS),
                "spark.default.parallelism": "2",
                "spark.executor.extraClassPath": class_path,
                "spark.scheduler.minRegisteredResourcesRatio": "1",
                "spark.scheduler.maxRegisteredResourcesWaitingTime": "150s",
            }
        started = ask("spark", kind=self.KIND, class_path=class_path, settings=settings)
        self.port, self.jvms = started.port, [Jvm(it) for it in [started.pid, *executors_of(started.pid)]]
        equal(len(self.jvms), 1 + has_executor, "JVMs")

    def remote(self, user):
        return f"sc://127.0.0.1:{self.port}/;user_id={user}"

    def session(self, schema, user=USER):
        session = spark_session(self.remote(user))
        session.sql(f"USE {schema}")
        return session

    def create_schema(self, schema, statements):
        """Runs the statements as an administrator, in a new schema that `USER` may read."""
        session = spark_session(self.remote(ADMIN))
        for sql in [f"CREATE SCHEMA {schema}", f"USE {schema}", *statements]:
            session.sql(sql)
        session.stop()

    def cpu_ms(self):
        return sum(it.cpu_ms() for it in self.jvms)

    def jit_ms(self):
        return sum(it.jit_ms() for it in self.jvms)

    def wait_until_idle(self):
        """Waits for at most 2 s, so that the work of listeners and cleaners counts for the run that caused it."""
        for _ in range(20):
            before = self.cpu_ms()
            time.sleep(0.1)
            if self.cpu_ms() - before <= 10:
                return


class Libra(Plain):
    """A Spark server behind a coordinator, with privileges on and the result cache off. The third task slot is the reserved one."""

    name, KIND, SCHEDULER, TASK_SLOTS = "libra", "plugin", "FAIR", 3

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.node = ask("coordinator", spark=f"sc://127.0.0.1:{self.port}", grants=[])
        self.admin("settings set results.cache false")
        self.tokens = {user: self.admin(f"tokens create --user {user}").split()[-1] for user in (ADMIN, USER)}

    def admin(self, command):
        variables = os.environ | {"LIBRA_TOKEN": self.node.token, "LIBRA_ADMIN_ENDPOINT": f"127.0.0.1:{self.node.grpc}"}
        return subprocess.check_output([os.environ["LIBRA_TEST_BIN"], "admin", *command.split()], env=variables, text=True)

    def remote(self, user):
        return f"sc://127.0.0.1:{self.node.connect}/;authorization=Bearer%20{self.tokens[user]}"

    def rest(self, headers=None):
        return Rest(self.node.http, self.tokens[USER], headers)

    def create_schema(self, schema, statements):
        super().create_schema(schema, [*statements, f"GRANT SELECT ON SCHEMA {schema} TO {USER}"])


def executors_of(driver):
    """The ids of the executors' processes. With `local-cluster`, they are children of the driver."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(FileNotFoundError, ProcessLookupError):
            if f"PPid:\t{driver}\n" in (process / "status").read_text() and b"ExecutorBackend" in (process / "cmdline").read_bytes():
                found.append(int(process.name))
    return found


@cache
def dashboard_files():
    dashboard.write_tables(SCRATCH / "dashboard")
    return SCRATCH / "dashboard"


class Site:
    """Two equal servers, one of them with Libra. Each starts when a case first needs it."""

    def __init__(self, settings=None, class_path="", has_executor=False, location=None):
        self.arguments, self.location = (settings or {}, class_path, has_executor), location or dashboard_files()
        self.schemas = set()
        # The cases of a site share the queries, so that no text repeats.
        self.queries = dashboard.queries(1)

    @cached_property
    def plain(self):
        return Plain(*self.arguments)

    @cached_property
    def libra(self):
        return Libra(*self.arguments)

    @property
    def sides(self):
        return [self.plain, self.libra]

    def dashboard(self, server):
        """Returns the schema with the dashboard's Parquet tables. Each side has its own, because they can share a metastore."""
        schema = f"shop_{server.name}"
        if schema not in self.schemas:
            self.schemas.add(schema)
            server.create_schema(schema, dashboard.definitions(self.location))
        return schema


def lake_jars(*prefixes):
    assert version("pyspark").startswith("4.1."), f"this case needs Spark 4.1 in SPARK_HOME, not {version('pyspark')}"
    assert "LIBRA_TEST_LAKE" in os.environ, 'this case needs LIBRA_TEST_LAKE: run eval "$(tests/lake.sh)"'
    return ":".join(it for it in os.environ["LIBRA_TEST_LAKE"].split(":") if Path(it).name.startswith(prefixes))


def local():
    return Site()


def with_executors():
    return Site(has_executor=True)


def on_object_store():
    jars, lake = lake_jars("hadoop-aws", "bundle", "analyticsaccelerator"), ask("lake")
    store = pyarrow.fs.S3FileSystem(region="us-east-1", **lake.store)
    for file in dashboard_files().rglob("*.parquet"):
        with store.open_output_stream(f"lake/{file.relative_to(SCRATCH)}") as target:
            target.write(file.read_bytes())
    settings = {key: value for key, value in lake.settings.items() if key.startswith("spark.hadoop.")} | {
        "spark.sql.catalogImplementation": "hive",
        "spark.hadoop.hive.metastore.uris": lake.metastore,
        "spark.sql.warehouse.dir": "s3a://lake/warehouse",
    }
    return Site(settings, jars, has_executor=True, location="s3a://lake/dashboard")


def with_table_formats():
    return Site(FORMAT_SETTINGS, lake_jars("delta", "iceberg", "unitycatalog"))

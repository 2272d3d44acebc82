"""The warehouse: its files, its metastore and its grants. No Spark is needed to create it."""

import json
import os
import shutil
import subprocess
import time
import uuid
from contextlib import closing
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from urllib.parse import urlsplit

import pyarrow as pa
from host import HERE, OPTIONS, REPOSITORY, SCRATCH, ask, is_selected, scaled
from impala._thrift_gen.hive_metastore import ThriftHiveMetastore, ttypes
from pyarrow import parquet
from thrift.protocol.TBinaryProtocol import TBinaryProtocol
from thrift.transport.TSocket import TSocket
from thrift.transport.TTransport import TBufferedTransport

MANY_PARTITIONS, PARTITIONS, FILES, COMMITS = map(scaled, [2_000, 200, 20_000, 1_000])
# The tables of the schema `many`, and those that each user may see. All other tables are in `large`, for `analyst`.
TABLES = [f"t{number:04}" for number in range(scaled(1_000))]
VISIBLE = {"admins": TABLES, "analyst": TABLES, "owner": TABLES[::10], "guest": TABLES[:1]}
# Each data file is a hard link to one file with these values.
IDS = list(range(10))

ROOT = Path(OPTIONS.data or SCRATCH).resolve() / f"warehouse-{OPTIONS.size}"
LARGE = ROOT / "large"
FILE = ROOT / "rows.parquet"
# The plug-in treats this scheme like HDFS.
HADOOP_SETTINGS = {"fs.webhdfs.impl": "example.remote.RemoteFileSystem", "fs.AbstractFileSystem.webhdfs.impl": "RemoteFileContext"}
SPARK_JARS = Path(find_spec("pyspark").origin).with_name("jars") / "*"


def url(path):
    return f"webhdfs://store{path}"


def grants():
    """Twenty for each table, to users and groups that never log in. And those of the users who are measured."""
    others = [
        ("SELECT" if it % 4 else "MODIFY", f"many.{TABLES[it // 20]}", f"{'user' if it % 5 else 'group'}:other{it % 2_000}")
        for it in range(20 * len(TABLES))
    ]
    own = [("SELECT", schema, "group:analysts") for schema in ("many", "large", "default")]
    own += [("MODIFY", "large", "group:analysts"), ("SELECT", f"many.{TABLES[0]}", "user:guest")]
    in_hive = [(privilege, f"spark_catalog.{name}", to) for privilege, name, to in others + own]
    return in_hive + [(privilege, "ice.large", "group:analysts") for privilege in ("SELECT", "MODIFY")]


def format_jars():
    """Delta and Iceberg, without the large client of S3."""
    jars = os.environ["LIBRA_TEST_LAKE"].split(":")
    return ":".join(it for it in jars if Path(it).name.startswith(("delta", "iceberg", "unitycatalog")))


@cache
def classes():
    """Compiles the Java sources, and returns their class path."""
    options = ["-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", f"{SPARK_JARS}:{format_jars()}", "-d", SCRATCH / "classes"]
    sources = ["-sourcepath", REPOSITORY / "coordinator/spark-plugin/src/test/java", *HERE.glob("*.java")]
    subprocess.run(["javac", *options, *sources], check=True)
    return str(SCRATCH / "classes")


@cache
def metastore():
    """Starts the metastore, and returns its port. Creates the tables of the selected cases, unless an earlier run has."""
    created = ROOT / "created"
    # An interrupted run leaves a part of some tables.
    if not created.exists():
        shutil.rmtree(ROOT, ignore_errors=True)
        ROOT.mkdir(parents=True)
    settings = HADOOP_SETTINGS | {
        "javax.jdo.option.ConnectionURL": f"jdbc:derby:;databaseName={ROOT}/metastore;create=true",
        "hive.stats.autogather": "false",
        "hive.warehouse.subdir.inherit.perms": "false",
    }
    port = urlsplit(ask("metastore", warehouse=url(ROOT), class_path=classes(), settings=list(settings.items())).uri).port
    present = created.read_text().split() if created.exists() else []
    needed = [create for create, cases in CASES_OF_TABLES.items() if not cases or OPTIONS.only == ["seed"] or any(map(is_selected, cases))]
    if missing := [create for create in needed if create.__name__ not in present]:
        created.unlink(missing_ok=True)
        with closing(TBufferedTransport(TSocket("127.0.0.1", port))) as transport:
            transport.open()
            for create in missing:
                create(ThriftHiveMetastore.Client(TBinaryProtocol(transport)))
        created.write_text("\n".join(present + [create.__name__ for create in missing]))
    # Undoes the commits of an earlier run.
    for original in ROOT.glob("original-*"):
        table = LARGE / original.name.removeprefix("original-")
        shutil.rmtree(table, ignore_errors=True)
        shutil.copytree(original, table, copy_function=os.link)
    return port


def create_basic_tables(hive):
    parquet.write_table(pa.table([IDS], pa.schema([pa.field("id", pa.int32(), metadata={"PARQUET:field_id": "1"})])), FILE)
    for schema in ("many", "large"):
        hive.create_database(ttypes.Database(schema, "", url(ROOT / schema), {}, ownerName="etl", ownerType=ttypes.PrincipalType.USER))
    create_unpartitioned(hive, "orders", 2)
    create_unpartitioned(hive, "customers", 1)
    create_partitioned(hive, "months", PARTITIONS)


def create_many_tables(hive):
    for name in TABLES:
        hive.create_table(table_entry(ROOT / "many" / name, owner="owner" if name in VISIBLE["owner"] else "etl"))


def create_many_files(hive):
    create_unpartitioned(hive, "files", FILES)


def create_many_partitions(hive):
    create_partitioned(hive, "years", MANY_PARTITIONS)


def create_targets(hive):
    for name in ("target_plain", "target_libra"):
        create_partitioned(hive, name, PARTITIONS)


def create_delta(hive):
    delta = table_entry(LARGE / "delta")
    delta.parameters |= {"spark.sql.sources.provider": "delta", "spark.sql.sources.schema": schema_json()}
    hive.create_table(delta)
    create_history("delta", write_delta_log)


def create_iceberg(_hive):
    create_history("iceberg", write_iceberg_snapshots)


# The cases that need the tables of each function. No cases means all.
CASES_OF_TABLES = {
    create_basic_tables: [],
    create_many_tables: ["lists"],
    create_many_files: ["cache-hit"],
    create_many_partitions: ["first-query"],
    create_targets: ["commit"],
    create_delta: ["delta"],
    create_iceberg: ["iceberg"],
}


def create_unpartitioned(hive, name, files):
    hive.create_table(table_entry(LARGE / name))
    add_files(LARGE / name, files)


def create_partitioned(hive, name, partitions):
    hive.create_table(table_entry(LARGE / name, is_partitioned=True))
    days = enumerate(add_days(LARGE / name, partitions))
    hive.add_partitions([ttypes.Partition([str(day)], "large", name, 0, 0, storage(path), {}) for day, path in days])


def create_history(name, write_history):
    add_days(LARGE / name, COMMITS)
    write_history(LARGE / name)
    (LARGE / name).rename(ROOT / f"original-{name}")


def add_files(directory, count):
    directory.mkdir(parents=True, exist_ok=True)
    for number in range(count):
        os.link(FILE, directory / f"{number}.parquet")
    return directory


def add_days(table, count):
    return [add_files(table / f"day={day}", 1) for day in range(count)]


def schema_json(*columns):
    return json.dumps({"type": "struct", "fields": [{"name": it, "type": "integer", "nullable": True, "metadata": {}} for it in columns]})


def storage(directory):
    package = "org.apache.hadoop.hive.ql.io.parquet"
    return ttypes.StorageDescriptor(
        cols=[ttypes.FieldSchema("id", "int")],
        location=url(directory),
        inputFormat=f"{package}.MapredParquetInputFormat",
        outputFormat=f"{package}.MapredParquetOutputFormat",
        numBuckets=-1,
        serdeInfo=ttypes.SerDeInfo(None, f"{package}.serde.ParquetHiveSerDe", {"path": url(directory)}),
    )


def table_entry(directory, owner="etl", is_partitioned=False):
    """What Spark stores for a managed table `USING parquet`."""
    properties = {"create.version": "4.1.0", "sources.provider": "parquet", "sources.schema": schema_json("id")}
    if is_partitioned:
        properties |= {"sources.schema": schema_json("id", "day"), "partitionProvider": "catalog"}
        properties |= {"sources.schema.numPartCols": "1", "sources.schema.partCol.0": "day"}
    return ttypes.Table(
        tableName=directory.name,
        dbName=directory.parent.name,
        owner=owner,
        sd=storage(directory),
        partitionKeys=[ttypes.FieldSchema("day", "int")] if is_partitioned else [],
        parameters={f"spark.sql.{key}": value for key, value in properties.items()},
        tableType="MANAGED_TABLE",
        ownerType=None,
    )


def write_delta_log(table):
    """Version 0 creates the table, and each later one adds a file. The last one has a checkpoint."""
    log, now = table / "_delta_log", int(1000 * time.time())
    log.mkdir()
    metadata = {"id": str(uuid.uuid4()), "format": {"provider": "parquet", "options": {}}, "configuration": {}}
    metadata |= {"schemaString": schema_json("id", "day"), "partitionColumns": ["day"]}
    commits = [[{"protocol": {"minReaderVersion": 1, "minWriterVersion": 2}}, {"metaData": metadata}]]
    file = {"size": FILE.stat().st_size, "modificationTime": now, "dataChange": True, "stats": json.dumps({"numRecords": len(IDS)})}
    commits += [[{"add": {"path": f"day={day}/0.parquet", "partitionValues": {"day": str(day)}, **file}}] for day in range(COMMITS)]
    for version, actions in enumerate(commits):
        info = {"commitInfo": {"timestamp": now, "operation": "WRITE", "operationParameters": {}}}
        (log / f"{version:020}.json").write_text("".join(json.dumps(it) + "\n" for it in [info, *actions]))

    def struct(**fields):
        return pa.struct(fields.items())

    text, long, texts = pa.string(), pa.int64(), pa.map_(pa.string(), pa.string())
    columns = struct(
        protocol=struct(minReaderVersion=pa.int32(), minWriterVersion=pa.int32()),
        metaData=struct(
            id=text, format=struct(provider=text, options=texts), schemaString=text, partitionColumns=pa.list_(text), configuration=texts
        ),
        add=struct(path=text, partitionValues=texts, size=long, modificationTime=long, dataChange=pa.bool_(), stats=text),
    )
    state = pa.Table.from_pylist([it for actions in commits for it in actions], pa.schema(columns))
    parquet.write_table(state, log / f"{COMMITS:020}.checkpoint.parquet")
    (log / "_last_checkpoint").write_text(json.dumps({"version": COMMITS, "size": len(state)}))


def write_iceberg_snapshots(table):
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{classes()}:{format_jars()}:{SPARK_JARS}"]
    subprocess.run([*java, "IcebergHistory", url(table), str(COMMITS), str(len(IDS))], check=True)

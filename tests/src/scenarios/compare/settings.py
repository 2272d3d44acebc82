"""The settings that touch writing, taken from the jars of Spark, Hadoop and Parquet. So a new one is tried at once."""

import re
import zipfile
from xml.etree import ElementTree

from libra_kit import spark_session
from pyspark.errors import PySparkException

# `SET -v` leaves out internal and legacy settings, so the names come from the classes that define them.
SPARK_CLASSES = {
    "spark-catalyst_*": "org/apache/spark/sql/internal/SQLConf$.class",
    "spark-hive_*": "org/apache/spark/sql/hive/HiveUtils$.class",
}
ABOUT_WRITING = re.compile(
    r"spark\.sql\.(?!streaming|avro|execution\.arrow|sources\.v2|hive\.(metastore\.|thriftServer|version)|legacy\.avro)"
    r"((hive|sources|files|statistics)\.|.*(Write|write|ommit|CTAS|Location|Table(By|Us)|PartitionSpec|[pP]athOption"
    r"|compression\.codec|OutputSchema|OutputFile|orc\.impl|caseSensitive|storeAssignment|truncate|adaptive\.enabled))"
)
MANIFEST = "org.apache.hadoop.mapreduce.lib.output.committer.manifest.ManifestCommitterFactory"
FILE_COMMITTER = "org.apache.hadoop.mapreduce.lib.output.FileOutputCommitter"
# The lists name no other values for these.
OTHER_VALUES = {
    "spark.sql.sources.default": ["orc", "json"],
    "spark.sql.sources.useV1SourceList": [""],
    "spark.sql.sources.outputCommitterClass": [FILE_COMMITTER],
    "spark.sql.parquet.output.committer.class": [FILE_COMMITTER],
    "mapreduce.outputcommitter.factory.class": [MANIFEST],
    "parquet.summary.metadata.level": ["ALL"],
    "hive.exec.dynamic.partition.mode": ["strict"],
}


def read(jars, jar, name):
    with zipfile.ZipFile(next(jars.glob(jar))) as archive:
        return archive.read(name)


def other_values(key, default, session):
    """Values that differ from the default. Spark names those of an enumeration when it refuses a wrong one."""
    if default in ("true", "false"):
        return ["false" if default == "true" else "true"]
    if default.isdigit():
        return ["1", "2"]
    try:
        session.conf.set(key, "no-such-value")
        session.conf.unset(key)
    except PySparkException as error:
        if listed := re.search(r"should be one of ([\w, ]+)", str(error).replace("'", "")):
            # These need native libraries.
            return [it for it in listed[1].split(", ") if it not in (default, "lzo", "brotli")]
    return []


def of_spark(setup):
    texts = b"".join(read(setup.jars, jar, name) for jar, name in SPARK_CLASSES.items())
    keys = {key.decode() for key in re.findall(rb"spark\.sql\.[\w.]+\w", texts)}
    session = spark_session(setup.plain)
    keys = [key for key in sorted(keys) if ABOUT_WRITING.match(key) and session.conf.isModifiable(key)]
    found = [(key, value) for key in keys for value in other_values(key, session.conf.get(key) or "", session)[:3]]
    session.stop()
    return found


def of_hadoop(setup):
    """Those of mapred-default.xml, and the switches that only Hadoop's committer knows."""
    jar = "hadoop-client-api-*"
    listed = ElementTree.fromstring(read(setup.jars, jar, "mapred-default.xml")).iter("property")
    defaults = {it.findtext("name"): it.findtext("value") or "" for it in listed}
    committer = read(setup.jars, jar, FILE_COMMITTER.replace(".", "/") + ".class")
    for key in re.findall(rb"mapreduce\.fileoutputcommitter\.[a-z.-]+", committer):
        defaults.setdefault(key.decode(), "true")
    found = []
    for key, default in sorted(defaults.items()):
        if re.match(r"mapreduce\.(fileoutputcommitter|output\.|job\.committer)", key):
            # Spark overrides some defaults, so both values are tried.
            values = ["1", "2"] if default.isdigit() or "attempts" in key else ["true", "false"]
            found += [(key, value) for value in values if default.isdigit() or default in ("true", "false")]
    return found


class Settings:
    def __init__(self, setup, without=()):
        others = [(key, value) for key, values in OTHER_VALUES.items() for value in values]
        self.lists = [[it for it in of_spark(setup) if it[0] not in without], of_hadoop(setup), others]

    def draw(self, rng):
        """A key and a value. Spark's list is by far the longest, and must not crowd out the others."""
        return rng.choice(rng.choices(self.lists, [6, 3, 1])[0])

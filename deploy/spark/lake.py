#!/usr/bin/env python3
"""Adds a table format, the connector of an object store, or Comet to an installation of Spark: the jars, and the settings in its directory conf."""

# `libra dev`, the image and deploy/docs/production.md all use this file. So it needs only Python's standard library.

import argparse
import hashlib
import http.client
import platform
import re
import shutil
import sys
import urllib.request
import zipfile
from pathlib import Path

REPOSITORY = "https://repo.maven.apache.org/maven2"
# The part, the versions of Spark, the jar, and its SHA-256.
JARS = """
abfs 4.1 org.apache.hadoop:hadoop-azure:3.4.2 f02ab756037abaecc45ea1869144ad3a69e25ccd84062bc37805837ca254e21c
abfs 4.2,4.3 org.apache.hadoop:hadoop-azure:3.5.0 220b5db238b82437960e4b81c7e3eefa4eff2a03ad502887497f11d0ad86e663
comet 4.1 org.apache.datafusion:comet-spark-spark4.1_2.13:1.2.0 5055c43dca9e8cce83c33b1ff25646d1436c94698ca48beb3475bf60843b8d37
delta 4.1 io.delta:delta-spark_4.1_2.13:4.4.1 ef0e152d6f43a22a4fed7b65a1b7508cee1e20a70f7d301fb53c6a9225e1b979
delta 4.2 io.delta:delta-spark_4.2_2.13:4.4.1 2b1d2cd411bf0bbced64b96fe621f8ffce7bb6e394c8064ab783fc6edce449be
delta 4.1,4.2 io.delta:delta-storage:4.4.1 f585818d646cb3625b305270ec24f3e6f0b6ea63ed9bac1ae8f340f8faaeae8f
delta 4.1,4.2 io.delta:delta-kernel-api:4.4.1 19c93b5e6740bb3001d3deca0b8c3fa5470197c520ffa36ffa58df98e91ae459
delta 4.1,4.2 io.delta:delta-kernel-defaults:4.4.1 329995bbc9b2e5d74a9a7c9e968574c1e438bbb183aaf1b2c629a87ce8558fe2
delta 4.1,4.2 io.delta:delta-kernel-unitycatalog:4.4.1 4d92b9248f8a5f9b3043fea2bb7666f0db26f5491e279c30868280be35450368
delta 4.1,4.2 io.unitycatalog:unitycatalog-client:0.6.0 48257499a86b801a3e2372cec55ac226ca1c1c7eabe5c118e7302f29a1fdbc19
delta 4.1,4.2 io.unitycatalog:unitycatalog-hadoop:0.6.0 c47b63c961c87102b9e1d63809a0915ba4c86b7652f57c8d39ca3a05b441a150
gs 4.1,4.2,4.3 com.google.cloud.bigdataoss:gcs-connector:4.0.4:shaded dfb5832738686436e597026a8e4bab01aa22e75ebfb15d37d096981f6599d73c
iceberg 4.1 org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0 3123c3798af642dd537230923548e013ef41cc28b6626e5225808cf5670a0f82
iceberg-rest 4.1 org.apache.iceberg:iceberg-aws-bundle:1.12.0 dd7e49ffa4ac9b215bed846581991259e3aec9bb2fa08d6cec029c46cd66d957
iceberg-rest 4.1 org.apache.iceberg:iceberg-azure-bundle:1.10.0 f143be94b94bb380e76d1c45ee9a63e143f4a7f813c6aa1ed72f5bfd44f52d05
iceberg-rest 4.1 org.apache.iceberg:iceberg-gcp-bundle:1.11.0 d9248fc76d94d232e153bf760631229cd3b7c6bc3b20f47d4b2caffe011a8a2f
s3a 4.1 org.apache.hadoop:hadoop-aws:3.4.2 d2d24e6b715b5656b9d238bf13b6682a07e2004dd36aad74a73aeb854319f4d9
s3a 4.2,4.3 org.apache.hadoop:hadoop-aws:3.5.0 66bd9eefb938b1a1657487324b63c13df2d8b17164a1dd24e0ef37b905bc5baa
s3a 4.1,4.2,4.3 software.amazon.awssdk:bundle:2.35.4 db4b55f24ad1b4e70f17eb1717a4de76a8dadc5a27d764be7c44ff67b2c1c677
s3a 4.1,4.2,4.3 software.amazon.s3.analyticsaccelerator:analyticsaccelerator-s3:1.3.1 4959a9747cbb479c73c3ffbcd479bee5b014f8b2880994585a8693fb9d24675e
"""
SETTINGS = {
    "delta": {
        "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
        "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
        "spark.sql.sources.default": "delta",
    },
    "iceberg": {
        "spark.sql.extensions": "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
        # Without a `type` it uses Spark's metastore.
        "spark.sql.catalog.spark_catalog": "org.apache.iceberg.spark.SparkSessionCatalog",
        # The plug-in's lock keeps statements from competing for a commit. Streams and other programs still need retries.
        "spark.sql.catalog.spark_catalog.table-default.commit.retry.num-retries": "20",
        "spark.sql.sources.default": "iceberg",
    },
    # Iceberg with its own clients for the stores, which take their keys from a REST catalog.
    "iceberg-rest": {
        "spark.sql.extensions": "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
        "spark.sql.catalogImplementation": "in-memory",
    },
    "s3a": {},
    "abfs": {},
    "gs": {},
    # The test harness reads these lines too.
    "comet": {
        "spark.plugins": "org.apache.spark.CometPlugin",
        "spark.shuffle.manager": "org.apache.spark.sql.comet.execution.shuffle.CometShuffleManager",
        "spark.memory.offHeap.enabled": "true",
        "spark.memory.offHeap.size": "2g",
        # Otherwise Comet only logs that it cannot load its library, and stays off.
        "spark.comet.nativeLoadRequired": "true",
        # A native task can ignore a cancellation until its end. That must not cost the executor.
        "spark.task.reaper.killTimeout": "300s",
    },
}
LISTS = {"spark.plugins", "spark.sql.extensions"}
# A part may replace these values, because they come from Libra's own spark-defaults.conf.
SHIPPED = {"spark.task.reaper.killTimeout": "5s"}
# These go to core-site.xml, because the metastore does not read Spark's settings. Hadoop fills in the variables.
S3A = {
    "fs.s3a.endpoint": "${env.AWS_ENDPOINT_URL_S3:-${env.AWS_ENDPOINT_URL:-}}",
    "fs.s3a.endpoint.region": "${env.AWS_REGION:-${env.AWS_DEFAULT_REGION:-us-east-1}}",
    # Few stores but Amazon's have a host name for each bucket.
    "fs.s3a.path.style.access": "true",
    # Hadoop's own providers do not know AWS_PROFILE.
    "fs.s3a.aws.credentials.provider": "software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider",
    # Comet's native reader does not know that provider, so it must ask Hadoop.
    "fs.s3a.comet.credential.provider.class": "org.apache.comet.cloud.s3.HadoopS3ACredentialProviderAdapter",
    # Other programs, and catalogs of Iceberg, write locations as s3://.
    "fs.s3.impl": "org.apache.hadoop.fs.s3a.S3AFileSystem",
}
ABFS = {
    "fs.azure.account.key": "${env.AZURE_STORAGE_KEY:-}",
    # With fs.azure.account.auth.type=SAS.
    "fs.azure.sas.fixed.token": "${env.AZURE_STORAGE_SAS_TOKEN:-}",
    # With fs.azure.account.auth.type=OAuth.
    "fs.azure.account.oauth.provider.type": "org.apache.hadoop.fs.azurebfs.oauth2.ClientCredsTokenProvider",
    "fs.azure.account.oauth2.client.endpoint": "https://login.microsoftonline.com/${env.AZURE_TENANT_ID:-}/oauth2/token",
    "fs.azure.account.oauth2.client.id": "${env.AZURE_CLIENT_ID:-}",
    "fs.azure.account.oauth2.client.secret": "${env.AZURE_CLIENT_SECRET:-}",
    # In Hadoop 3.5, these metrics use non-daemon threads, and a batch waits for all threads of its program.
    "fs.azure.metrics.collection.enabled": "false",
}
GS = {
    # The defaults of Hadoop 3.5 name a connector of its own, which Spark 4.1 cannot use.
    "fs.gs.impl": "com.google.cloud.hadoop.fs.gcs.GoogleHadoopFileSystem",
    "fs.AbstractFileSystem.gs.impl": "com.google.cloud.hadoop.fs.gcs.GoogleHadoopFS",
    # Those defaults also have sizes such as 64m, which Google's connector cannot read. These are the same sizes.
    "fs.gs.block.size": 64 << 20,
    "fs.gs.rewrite.max.chunk.size": 512 << 20,
    "fs.gs.outputstream.buffer.size": 8 << 20,
    "fs.gs.inputstream.inplace.seek.limit": 8 << 20,
    "fs.gs.inputstream.min.range.request.size": 2 << 20,
    # GOOGLE_APPLICATION_CREDENTIALS, the login of gcloud, or the machine's service account.
    "fs.gs.auth.type": "APPLICATION_DEFAULT",
}
# For each connector, the prefix of its settings, and those that it gets.
CONNECTORS = {"s3a": ("fs.s3", S3A), "abfs": ("fs.azure.", ABFS), "gs": ("fs.gs.", GS)}
# Iceberg's bundle for Google has its own copies of these libraries of Spark. The order of jars/* is not defined, so they
# could replace Spark's.
LIBRARIES_OF_SPARK = (
    "com/google/flatbuffers/",
    "com/google/thirdparty/",
    "org/apache/arrow/",
    "org/apache/commons/codec/",
    "org/apache/commons/lang3/",
    "org/json/",
    "org/threeten/extra/",
)
BAR_WIDTH = 20


def jars_of(part, home):
    """Name and checksum of each jar of a part, for the Spark in `home`."""
    core = next(home.glob("jars/spark-core_*.jar"), None)
    if not core:
        sys.exit(f"{home} is not a Spark: it has no jars/spark-core_*.jar")
    spark = ".".join(core.name.split("-")[2].split(".")[:2])
    rows = [line.split()[1:] for line in JARS.splitlines() if line.startswith(f"{part} ")]
    allowed = sorted({version for versions, _, _ in rows for version in versions.split(",")})
    if spark not in allowed:
        sys.exit(f"{part} has no jars for Spark {spark}, which is in {home}; allowed: Spark {', '.join(allowed)}")
    runtime = jars_of("iceberg", home) if part == "iceberg-rest" else []
    return runtime + [(name, checksum) for versions, name, checksum in rows if spark in versions.split(",")]


def file_name(name):
    """The file of the jar GROUP:ARTIFACT:VERSION[:CLASSIFIER]."""
    return "-".join(name.split(":")[1:]) + ".jar"


def remove_other_jars(part, directory, wanted):
    """Removes the jars that a part has for other versions of Spark. An upgrade by pip leaves them there."""
    for name in map(file_name, re.findall(rf"^{part} \S+ (\S+) ", JARS, re.MULTILINE)):
        if name not in wanted:
            (directory / name).unlink(missing_ok=True)


def sha256(path):
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def download(url, path, is_terminal):
    with urllib.request.urlopen(url, timeout=60) as answer, path.open("wb") as file:
        total, shown = int(answer.headers.get("Content-Length", 0)), 0
        while chunk := answer.read(1 << 20):
            file.write(chunk)
            done = file.tell()
            filled = BAR_WIDTH * done // max(total, done)
            line = f"[{'#' * filled:{BAR_WIDTH}}] {done / 1e6:5.1f} of {max(total, done) / 1e6:5.1f} MB {path.stem}"
            # A log gets a line for each quarter.
            if is_terminal or filled * 4 // BAR_WIDTH > shown:
                print(line, end="\r" if is_terminal else "\n", file=sys.stderr, flush=True)
                shown = filled * 4 // BAR_WIDTH
        if is_terminal:
            print(file=sys.stderr)
        if file.tell() < total:
            raise OSError(f"the connection ended after {file.tell()} of {total} bytes")


def fetch(name, checksum, directory, options):
    """Returns the path of the jar in `directory`. Downloads the jar if it is missing or damaged."""
    group, artifact, version = name.split(":")[:3]
    jar = directory / file_name(name)
    if jar.is_file() and sha256(jar) == checksum:
        return jar
    url = "/".join([options.repository.rstrip("/"), *group.split("."), artifact, version, jar.name])
    new = directory / f"{jar.name}.part"
    directory.mkdir(parents=True, exist_ok=True)
    try:
        download(url, new, options.terminal)
        if (found := sha256(new)) != checksum:
            sys.exit(f"{url} has the SHA-256 {found}, but must have {checksum}")
        return new.replace(jar)
    except (OSError, ValueError, http.client.HTTPException) as error:
        sys.exit(f"cannot download {url}: {error}")
    finally:
        new.unlink(missing_ok=True)


def without_libraries_of_spark(jar, directory):
    """Returns the jar, or a copy in `directory` if it has libraries that Spark has too."""
    if not jar.name.startswith("iceberg-gcp-bundle"):
        return jar
    copy = shutil.copyfile(jar, directory / "iceberg-gcp-bundle-for-spark.jar")
    # Only the index is written again, which a new comment causes. That saves compressing all classes.
    with zipfile.ZipFile(copy, "a") as archive:
        archive.filelist = [it for it in archive.filelist if not it.filename.startswith(LIBRARIES_OF_SPARK)]
        archive.comment = f"{jar.name} without the libraries that Spark has".encode()
    (directory / jar.name).unlink(missing_ok=True)
    return copy


def find_setting(file, key):
    """Returns the match of a setting's last line, which counts, or None. Its group 1 is the value."""
    text = file.read_text("utf-8") if file.exists() else ""
    # A backslash continues a line.
    pattern = rf"^[ \t]*{re.escape(key)}(?:[ \t=:]+|$)((?:.*\\\n)*.*?)[ \t]*$"
    return [None, *re.finditer(pattern, text, re.MULTILINE)][-1]


def refuse_second_format(file, parts):
    key = "spark.sql.catalog.spark_catalog"
    found = find_setting(file, key)
    for part, other in [("delta", "iceberg"), ("iceberg", "delta")]:
        if part in parts and found and SETTINGS[other][key] in found[1]:
            sys.exit(f"{file} has the settings of {other}. Remove them first, because {part} also replaces Spark's catalog")


def refuse_second_aws_sdk(directory, parts):
    sdks = {"s3a": "bundle-2.*.jar", "iceberg-rest": "iceberg-aws-bundle-*.jar"}
    if sdks.keys() & parts and all(part in parts or any(directory.glob(jar)) for part, jar in sdks.items()):
        sys.exit(f"choose either s3a or iceberg-rest for {directory}, because they need different versions of Amazon's SDK")


def configure(conf, part):
    """Writes the settings of a part. What the operator has set stays, but a list of classes gets one more."""
    conf.mkdir(exist_ok=True)
    file = conf / "spark-defaults.conf"
    file.touch()
    for key, value in SETTINGS[part].items():
        text, found = file.read_text("utf-8"), find_setting(file, key)
        if not found:
            file.write_text(f"{text}\n{key} {value}\n", "utf-8")
        elif value in found[1]:
            continue
        elif found[1] == SHIPPED.get(key):
            file.write_text(text[: found.start(1)] + value + text[found.end(1) :], "utf-8")
        elif key in LISTS:
            end, separator = found.end(1), "," if found[1] else " "
            file.write_text(text[:end] + separator + value + text[end:], "utf-8")
        else:
            print(f"warning: {file} sets {key} already; {part} needs {value}", file=sys.stderr)
    if part in CONNECTORS:
        configure_connector(conf / "core-site.xml", *CONNECTORS[part])


def configure_connector(site, prefix, settings):
    """Adds the settings, unless the operator has configured this connector: they could change how it logs in."""
    end = "</configuration>"
    text = site.read_text("utf-8") if site.exists() else f"<configuration>\n{end}\n"
    rows = "".join(f"  <property><name>{key}</name><value>{value}</value></property>\n" for key, value in settings.items())
    if prefix not in text and text.count(end) == 1 and not site.is_symlink():
        site.write_text(text.replace(end, rows + end), "utf-8")
    elif rows not in text:
        print(f"warning: {site} exists already, so it does not get these settings:\n{rows}", file=sys.stderr)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("home", type=Path, metavar="SPARK_HOME")
    parser.add_argument("parts", nargs="+", choices=SETTINGS)
    parser.add_argument("--repository", metavar="URL", default=REPOSITORY, help="a Maven repository; default: %(default)s")
    parser.add_argument("--cache", type=Path, metavar="DIRECTORY", help="keeps the jars there; Spark gets links")
    parser.add_argument("--download-only", action="store_true", help="writes no links and no settings")
    parser.add_argument("--terminal", action="store_true", default=sys.stderr.isatty(), help="draws each bar in one line")
    options = parser.parse_args()
    if {"delta", "iceberg"} <= set(options.parts):
        parser.error("choose either delta or iceberg, because each replaces Spark's catalog")
    if "iceberg-rest" in options.parts and {"delta", "iceberg"} & set(options.parts):
        parser.error("iceberg-rest runs without the metastore that delta and iceberg need: choose one of them")
    machine = f"{platform.system()} on {platform.machine()}"
    if "comet" in options.parts and machine not in ("Linux on x86_64", "Linux on aarch64"):
        sys.exit(f"comet needs Linux on x86_64 or aarch64, but this is {machine}")
    refuse_second_format(options.home / "conf/spark-defaults.conf", options.parts)
    directory = options.home / "jars"
    refuse_second_aws_sdk(directory, options.parts)
    wanted = [jar for part in options.parts for jar in jars_of(part, options.home)]
    jars = [fetch(name, checksum, options.cache or directory, options) for name, checksum in wanted]
    if options.download_only:
        return
    jars = [without_libraries_of_spark(jar, directory) for jar in jars]
    for jar in jars:
        if not (directory / jar.name).exists():
            # It may be a link into a cache that is gone.
            (directory / jar.name).unlink(missing_ok=True)
            (directory / jar.name).symlink_to(jar.absolute())
    for part in options.parts:
        remove_other_jars(part, directory, {jar.name for jar in jars})
        configure(options.home / "conf", part)


main()

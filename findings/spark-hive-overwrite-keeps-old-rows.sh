#!/usr/bin/env bash
# INSERT OVERWRITE of a Hive text table succeeds and keeps the old rows, if one listing of the table's folder fails.
#
# Seen with pyspark 4.3.0 and the Hive 2.3 in its jars, on Linux with JDK 17.
# Expected: the statement fails, or the table has only the new row.
# Seen: it succeeds, and the table has the rows ['new', 'old'].
# Why: Hive's `replaceFiles` does not pass on an error that it gets while it removes the old files.
# What helps: check after the statement that the old files are gone.
#
# Fails if that changes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check 'pyspark==4.3.0'
cd "$work"
cat >FailsOnce.java <<'JAVA'
import java.io.IOException;
import java.util.Arrays;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Path;

/** Stands for a file system that is unavailable for a moment. */
public class FailsOnce extends LocalFileSystem {
  private static boolean hasFailed;

  @Override
  public FileStatus[] listStatus(Path folder) throws IOException {
    boolean replaces = Arrays.toString(new Throwable().getStackTrace()).contains("replaceFiles");
    if (replaces && folder.getName().equals("words") && !hasFailed) {
      hasFailed = true;
      throw new IOException("connection reset");
    }
    return super.listStatus(folder);
  }
}
JAVA
javac -proc:none -cp "$(echo venv/lib/python3*/site-packages/pyspark)/jars/*" -d classes FailsOnce.java
SPARK_LOCAL_IP=127.0.0.1 venv/bin/python - 2>"$work/log" <<'PYTHON' || { tail "$work/log"; exit 1; }
import sys

from pyspark.sql import SparkSession

settings = {"spark.driver.extraClassPath": "classes", "spark.hadoop.fs.file.impl": "FailsOnce"}
spark = SparkSession.builder.master("local[1]").config(map=settings).enableHiveSupport().getOrCreate()
spark.sql("CREATE TABLE words (word STRING) STORED AS textfile")
spark.sql("INSERT INTO words VALUES ('old')")
spark.sql("INSERT OVERWRITE words VALUES ('new')")
rows = sorted(row.word for row in spark.table("words").collect())
print(f"the OVERWRITE has succeeded, and the table has the rows {rows}")
spark.stop()
sys.exit(0 if rows == ["new", "old"] else 1)
PYTHON

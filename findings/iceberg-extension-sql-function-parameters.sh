#!/usr/bin/env bash
# With Iceberg's SQL extension, Spark cannot create a SQL function that has a parameter.
#
# Seen with pyspark 4.1.4 and iceberg-spark-runtime-4.1_2.13 1.12.0, Java 17, on Linux.
# Expected: the extension adds statements for Iceberg, and leaves the others to Spark.
# Seen: CREATE FUNCTION raises an UnsupportedOperationException without a message, from `parseRoutineParam` of Iceberg's
#   parser. A function without parameters works. No table or catalog of Iceberg takes part.
# Why it matters: the extension is set for a whole server, so all its users lose these functions.
#
# Needs Java 17 and Maven. Prints the outcomes with and without the extension, and fails if they change.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check pyspark==4.1.4
mvn --quiet dependency:copy -DoutputDirectory="$work" \
  -Dartifact=org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0 >log 2>&1 || { tail log; exit 1; }
cat >try.py <<'PYTHON'
from pyspark.errors import UnsupportedOperationException
from pyspark.sql import SparkSession

for name, extension in [("plain", ""), ("iceberg", "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions")]:
    settings = {"spark.jars": "iceberg-spark-runtime-4.1_2.13-1.12.0.jar", "spark.sql.extensions": extension, "spark.ui.enabled": "false"}
    with SparkSession.builder.master("local[1]").config(map=settings).getOrCreate() as spark:
        for definition, call in [("four() RETURNS INT RETURN 4", "four()"), ("twice(x INT) RETURNS INT RETURN 2 * x", "twice(2)")]:
            try:
                spark.sql(f"CREATE TEMPORARY FUNCTION {definition}")
                print(name, call, spark.sql(f"SELECT {call}").first()[0])
            except UnsupportedOperationException as error:
                print(name, call, "refused by", error._origin.getStackTrace()[0].getMethodName(), "with the message", error._origin.getMessage())
PYTHON
env -u SPARK_HOME SPARK_LOCAL_IP=127.0.0.1 PATH="$work/venv/bin:$PATH" python try.py 2>log | tee seen || { tail log; exit 1; }
diff seen - <<'END'
plain four() 4
plain twice(2) 4
iceberg four() 4
iceberg twice(2) refused by parseRoutineParam with the message None
END

"""Checks spark/class_archive.py with a real Java, and a Spark that has one class: `archive.py NEW_DIRECTORY`."""

import os
import subprocess
import sys
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

SCRIPT = Path(__file__).parent.parent / "spark/class_archive.py"
SPARK = Path(sys.argv[1])
JAR, ARCHIVES = SPARK / "jars/spark-core_2.13-4.jar", SPARK / "class-archives"


def run(*command):
    environment = os.environ | {"SPARK_CONF_DIR": SPARK / "conf"}
    done = subprocess.run(command, capture_output=True, text=True, check=False, env=environment)
    assert done.returncode == 0, done
    return done


def make(*options):
    return Path(run(sys.executable, SCRIPT, SPARK, "plug-in.jar", SPARK, *options).stdout.strip())


def expect(home, reason, first="conf/"):
    """Starts the class. It must come from the archive, unless there is a reason against that."""
    done = run(home / "bin/java", "-Xlog:class+load", "-cp", f"{SPARK}/{first}:{SPARK}/jars/*", "Main")
    assert (" Main source: shared objects file" in done.stdout) == (not reason), (reason, done.stderr)
    assert reason in done.stderr, done.stderr


for name, text in {
    "bin/spark-submit": "#!/bin/sh\necho Main >loaded\n",
    "conf/spark-defaults.conf": "",
    "jars/Main.java": "class Main { public static void main(String[] args) {} }",
    "class-archives/work/spark.jsa": "what a killed run has left",
}.items():
    (SPARK / name).parent.mkdir(parents=True)
    (SPARK / name).write_text(text)
(SPARK / "bin/spark-submit").chmod(0o755)
run("javac", "--release", "17", SPARK / "jars/Main.java")
for file in [JAR, SPARK / "patch.jar"]:
    with zipfile.ZipFile(file, "w") as jar:
        jar.write(SPARK / "jars/Main.class", "Main.class")

home = make("--home-only")
expect(home, "not there yet")
with ThreadPoolExecutor() as threads:
    assert set(threads.map(lambda _: make(), range(2))) == {home}
expect(home, "")
expect(home, "patch.jar is before Spark's jars", first="patch.jar")
for time in [1000, 2000, 3000]:
    os.utime(JAR, (time, time))
    expect(home, "have changed")
    home = make()
    expect(home, "")
assert len(list(ARCHIVES.glob("*/*.jsa"))) == 3

#!/usr/bin/env python3
"""Makes a JAVA_HOME with which Spark starts faster, and prints its path (deploy/docs/start-time.md).

It has links to the files of this machine's Java, an archive of Spark's classes, and a bin/java that uses the archive.
"""

# `libra dev` and the image both use this file. So it needs only Python's standard library.

import argparse
import fcntl
import hashlib
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ARCHIVE = "spark.jsa"
# One for each version of Spark that `libra dev` installs.
KEPT_ARCHIVES = 3
TRAINING_SETTINGS = {
    "spark.master": "local[2]",
    "spark.connect.grpc.binding.address": "127.0.0.1",
    "spark.connect.grpc.binding.port": "0",
    # Otherwise a response ends after two minutes, and on a busy machine the next statement would start too early.
    "spark.connect.execute.reattachable.senderMaxStreamDuration": "0",
    "spark.scheduler.mode": "FAIR",
    "spark.sql.catalogImplementation": "hive",
    "spark.ui.port": "0",
    # A short run is cheaper without the optimizing compiler.
    "spark.driver.extraJavaOptions": "-XX:DumpLoadedClassList=loaded -XX:TieredStopAtLevel=1 -Djava.io.tmpdir=.",
}
# Java ignores an archive without a word if one of these values has changed.
STAMP = 'stat -Lc "%s %Y" "${jars[@]}" && stat -Lc %s "$real/lib/modules" "$real/lib/server/libjvm.so"'
# Java uses an archive only if the class path begins with the archive's jars, in the same order. But Spark begins it with
# the directory conf, and the order of `jars/*` depends on the file system. No setting changes that, so this script does.
JAVA = r"""
arguments=("$@")
run() { exec "$real/bin/java" "$@" "${arguments[@]}"; }
run_without() {
  echo "Spark starts more slowly, without its class archive: $1" >&2
  run
}

# These two load few classes.
case " $* " in *" org.apache.spark.launcher.Main "* | *" org.libra.spark.BatchDriver "*) run ;; esac
for ((at = 1; at < $#; at++)); do
  [[ ${arguments[at - 1]} == -cp ]] && break
done
IFS=: read -ra entries <<<"${arguments[at]}"
other=
for entry in "${entries[@]}"; do
  path=${entry%\*}
  if [[ $path${core##*/} -ef $core ]]; then
    [[ -z $other ]] || run_without "$other is before Spark's jars on the class path"
    [[ -r $archive ]] || run_without "$archive is not there yet"
    [[ $(current_stamp 2>&1) == "$stamp" ]] || run_without "Java or Spark's jars have changed since $archive was made"
    printf -v first %s: "${jars[@]}"
    arguments[at]=$first${arguments[at]}
    run "-XX:SharedArchiveFile=$archive"
  fi
  # Settings and the plug-in replace nothing in Spark's jars. Other entries may, so they must keep their place.
  [[ ! -e $path || $path -ef ${SPARK_CONF_DIR:-$SPARK_HOME/conf} || ${path##*/} == libra-spark*.jar ||
    $path -ef ${core%/*}/${path##*/} ]] || other=$entry
done
run
"""


def run(command, **options):
    """Returns the output of a command. Exits with the end of the output if the command fails."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", check=False, **options)
    if done.returncode != 0:
        sys.exit(f"{done.stdout[-8000:]}{command[0]} has ended with status {done.returncode}")
    return done.stdout


def find_java():
    """Returns the home of the Java that Spark would use."""
    home = os.environ.get("JAVA_HOME")
    said = run([f"{home}/bin/java" if home else "java", "-XshowSettings:properties", "-version"])
    return Path(re.search(r"java\.home = (.*)", said)[1])


def make_home(directory, java, jars):
    """Returns the JAVA_HOME for this Java and these jars, and creates it if necessary. It works without its archive too."""
    core = next(jar for jar in jars if Path(jar).name.startswith("spark-core_"))
    script = f"real={shlex.quote(str(java))}\ncore={shlex.quote(core)}\njars=({shlex.join(jars)})\ncurrent_stamp() {{ {STAMP}; }}\n"
    stamp = run(["bash"], input=f"{script}current_stamp", env={"PATH": os.environ["PATH"]}).strip()
    script += f"stamp={shlex.quote(stamp)}\n{JAVA}"
    home = directory / hashlib.sha256(os.fsencode(f"{directory}{script}")).hexdigest()[:16]
    if not home.exists():
        with tempfile.TemporaryDirectory(dir=directory) as work:
            new = Path(work, "home")
            (new / "bin").mkdir(parents=True)
            (new / "bin/java").write_text(f"#!/usr/bin/env bash\narchive={shlex.quote(str(home / ARCHIVE))}\n{script}")
            (new / "bin/java").chmod(0o755)
            for file in [*java.iterdir(), *java.glob("bin/*")]:
                if not (link := new / file.relative_to(java)).exists():
                    link.symlink_to(file)
            try:
                new.rename(home)
            except OSError:
                # Another process may have been faster.
                if not home.exists():
                    raise
    # The time says which archives are in use.
    os.utime(home)
    return home


def train(spark, plugin, java, work):
    """Runs Spark in the directory `work`. Returns the list of the classes that it has loaded."""
    settings = [f"--conf={key}={value}" for key, value in TRAINING_SETTINGS.items()]
    # The run creates a table. So it gets none of the user's settings, which may name a real catalog.
    environment = {name: value for name, value in os.environ.items() if name in ("PATH", "LANG", "LC_ALL")}
    environment |= {"JAVA_HOME": java, "SPARK_HOME": spark, "SPARK_CONF_DIR": work, "SPARK_LOCAL_IP": "127.0.0.1"}
    run([spark / "bin/spark-submit", *settings, "--class=org.libra.spark.TrainingRun", plugin.as_uri()], cwd=work, env=environment)
    # Classes with a source are from other class loaders.
    return b"".join(line for line in (work / "loaded").read_bytes().splitlines(True) if b" source: " not in line)


def make_archive(home, spark, plugin, java, jars):
    """Makes the archive unless it exists, and removes old ones. The caller holds the lock."""
    if (home / ARCHIVE).exists():
        return
    # One name for all runs, so that each removes what a killed one has left.
    work = home.parent / "work"
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir()
    (work / "classes").write_bytes(train(spark, plugin, java, work))
    command = [java / "bin/java", f"-XX:SharedArchiveFile={ARCHIVE}", "-Xmx1g", "-cp", ":".join(jars)]
    run([*command, "-Xshare:dump", "-XX:SharedClassListFile=classes"], cwd=work)
    run([*command, "-Xshare:on", "-XX:+VerifySharedSpaces", "-version"], cwd=work)
    with (work / ARCHIVE).open("rb") as file:
        os.fsync(file.fileno())
    (work / ARCHIVE).rename(home / ARCHIVE)
    shutil.rmtree(work)
    for old in sorted(home.parent.glob(f"*/{ARCHIVE}"), key=lambda it: it.parent.stat().st_mtime)[:-KEPT_ARCHIVES]:
        old.unlink()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("spark", type=Path, metavar="SPARK_HOME")
    parser.add_argument("plugin", type=Path, metavar="JAR", help="Libra's plug-in for this Spark")
    parser.add_argument("directory", type=Path, metavar="DIRECTORY", help="gets a directory class-archives")
    parser.add_argument("--home-only", action="store_true", help="leaves the archive to a later run")
    options = parser.parse_args()
    spark, directory, java = options.spark.resolve(), options.directory.resolve() / "class-archives", find_java()
    if not any(spark.glob("jars/spark-core_*.jar")):
        sys.exit(f"{spark} is not a Spark: it has no jars/spark-core_*.jar")
    # findings/class-archive-path.sh shows why.
    if not re.fullmatch(r"[\w/.+@~-]+", str(spark), re.ASCII):
        sys.exit(f"Java 17 takes no classes of {spark} from an archive; allowed in this path are a-z, A-Z, 0-9 and _.+@~-")
    # Spark puts this jar first too, because other jars may contain older copies of it.
    jars = sorted(map(str, spark.glob("jars/*.jar")), key=lambda jar: ("/slf4j-api-" not in jar, jar))
    directory.mkdir(parents=True, exist_ok=True)
    home = make_home(directory, java, jars)
    if not options.home_only:
        with (directory / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            make_archive(home, spark, options.plugin.resolve(), java, jars)
    print(home)


main()

"""Runs the commands of the introductory pages in order, as a reader would paste them: `readme.py BIN_DIR [PAGE]...`.

A PAGE is one of `PAGES`, such as `README.md` or `cluster.md`. It runs after the pages that it continues. Without a PAGE
all pages run.

Each `bash` block runs in a shell. Each `python` block, and the `yaml` block of the page on teams, is saved under the
file name in the text. Each `sql` block of the page on system tables runs with `libra sql`. Other blocks are ignored.
A line `cargo dev` starts that program in the background, like a second terminal, and ends the previous one.
The second `cargo dev` requires tokens: all earlier blocks run again, after the login commands that it prints. Nothing
is compiled: a fake `cargo`, first in PATH, runs `libra dev` from BIN_DIR.

The tutorials start their own clusters, and repeat nothing. The page of the examples runs only once, on the
plain `cargo dev`. Each of its `text` blocks lists lines that the block before it must print.

After the first steps, a newcomer tries what `cargo dev` offers: a notebook with views, and `kill -9` of Spark.
"""

import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
FRONT_PAGE = "README.md"
FIRST_STEPS = "deploy/docs/first-steps.md"
EXAMPLES = "deploy/examples/README.md"
# In the order in which they run. All continue the front page, and the later ones continue the first steps.
LATER = "concepts troubleshooting coordinator-cache cluster operation high-availability policies teams tour"
PAGES = [FRONT_PAGE, FIRST_STEPS] + [f"deploy/docs/{name}.md" for name in LATER.split()]
CLUSTER, HIGH_AVAILABILITY, POLICIES = (f"deploy/docs/{name}.md" for name in ("cluster", "high-availability", "policies"))
TEAMS = "deploy/docs/teams.md"
TOUR = "deploy/docs/tour.md"
TUTORIALS = (POLICIES, TEAMS, TOUR)
# The last page on the plain `cargo dev`: while its cancelled batch ends, no query would hit the coordinator cache.
PAGES.insert(PAGES.index(CLUSTER), EXAMPLES)
SYSTEM_TABLES = "deploy/docs/system-tables.md"
PAGES.insert(PAGES.index(FIRST_STEPS), SYSTEM_TABLES)
# What the text of a page says about the output of its commands.
EXPECTED_OUTPUT = {
    FIRST_STEPS: "1009650",
    "deploy/docs/troubleshooting.md": "pool-paused",
    "deploy/docs/coordinator-cache.md": "succeeded coordinator None",
    HIGH_AVAILABILITY: "127.0.0.1:8083",
    POLICIES: "***-**-6789",
    TEAMS: "***@example.org",
    TOUR: "succeeded in attempt 1",
    SYSTEM_TABLES: "SELECT * FROM mydata LIMIT 3",
}
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.M | re.S)
# Its script needs the operator's own machines and commands. `libra-chaos upgrade` runs it.
UPGRADE_SECTION = re.compile(r"^## Rolling upgrade\n.*?(?=^## |\Z)", re.M | re.S)
WITH_LOGIN = " --set libra.security.authentication=token"
READY_WITHIN = 300
# On a busy machine, installing Airflow or running its example can take five minutes.
COMMAND_WITHIN = 600
# `libra admin doctor` exits with 1 if it finds a problem, such as a slow disk of this machine.
# With `exec`, the `$!` of a coordinator in the background is its own process.
DOCTOR = """libra() { [[ $1 != serve ]] || exec libra "$@"; command libra "$@" || [[ "$1 $2 $?" == "admin doctor 1" ]]; }"""
# Its arguments are Libra's address and the command that kills Spark.
NOTEBOOK = """
import os, sys
from pyspark.sql import SparkSession

spark = SparkSession.builder.remote(sys.argv[1]).getOrCreate()
spark.sql("CREATE TABLE orders USING parquet AS SELECT id FROM range(1000)")
spark.table("orders").filter("id < 100").createOrReplaceTempView("orders")
spark.table("orders").filter("id % 2 = 0").createOrReplaceTempView("orders")
spark.sql("CREATE TEMPORARY FUNCTION shout AS 'org.apache.hadoop.hive.ql.udf.generic.GenericUDFUpper'")
other = SparkSession.builder.remote(sys.argv[1]).create()
other.sql("CREATE TABLE w USING parquet AS SELECT 1 AS a")
other.table("w").dropna().createOrReplaceTempView("complete")
other.sql("ALTER TABLE w ADD COLUMNS (b INT)")
assert os.system(sys.argv[2]) == 0
# Spark never had this write, so it waits for the next Spark.
spark.sql("CREATE SCHEMA dropped")
assert spark.table("orders").count() == 50
assert spark.sql("SELECT shout('a')").first()[0] == "A"
spark.sql("DROP SCHEMA dropped")
try:
    sys.exit(f"a view has changed without an error: {other.sql('SELECT * FROM complete').collect()}")
except Exception as error:
    assert "LIBRA_SESSION_RESET" in str(error), error
# PySpark can wait for ever if it closes its sessions while Python shuts down.
os._exit(0)
"""


class Dev:
    """A running `cargo dev`."""

    def __init__(self, command, directory, environment):
        self.log = directory / "dev.log"
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                ["bash", "-c", f"exec {command}"], cwd=directory, env=environment,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
            )
        began = time.monotonic()
        while "Paste this" not in self.log.read_text(errors="replace"):
            if self.process.poll() is not None or time.monotonic() > began + READY_WITHIN:
                self.stop()
                sys.exit(f"`{command}` is not ready:\n{self.log.read_text(errors='replace')}")
            time.sleep(0.2)
        print(f"$ {command}\n({time.monotonic() - began:.0f} s)\n", flush=True)

    def login(self):
        """The printed commands for the login. Empty without authentication."""
        printed = self.log.read_text(errors="replace")
        return "".join(re.findall(r"^(?:export \w+=|curl\(\)).*\n", printed, re.M))

    def kill_spark_in_a_notebook(self, directory, environment):
        kill = re.search(r"^kill -9 \d+ +# Spark$", self.log.read_text(errors="replace"), re.M)[0]
        (directory / "views.py").write_text(NOTEBOOK)
        run("bash", f"clients/bin/python views.py sc://localhost:15003 '{kill}'\n", directory, environment)
        if "Spark is back" not in self.log.read_text(errors="replace"):
            sys.exit("`cargo dev` has not said that it has started Spark again")

    def kill_node(self, node):
        pid = re.search(rf"^kill -9 (\d+) +# node {node}$", self.log.read_text(errors="replace"), re.M)[1]
        os.kill(int(pid), signal.SIGKILL)

    def stop(self):
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGINT)
            try:
                self.process.wait(60)
            except subprocess.TimeoutExpired:
                self.process.kill()


def check_addresses(directory):
    """Fails unless all programs that run in the directory listen only on 127.0.0.1."""
    sockets = set()
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "cwd").readlink().is_relative_to(directory.resolve()):
                for file in (process / "fd").iterdir():
                    with contextlib.suppress(OSError):
                        sockets.add(str(file.readlink()))
    tables = pathlib.Path("/proc/net").glob("tcp*")
    rows = [line.split() for table in tables for line in table.read_text().splitlines()[1:]]
    # The state 0A is LISTEN. Addresses are hexadecimal, with the last byte first.
    addresses = [row[1] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets]
    if not addresses or any("0100007F:" not in address for address in addresses):
        sys.exit(f"`cargo dev` must listen on 127.0.0.1 alone: {addresses}")


def prepare(binaries, directory):
    """Makes a directory that looks like the built source tree; returns the environment."""
    built = directory / "target/debug"
    built.parent.mkdir()
    built.symlink_to(binaries)
    shutil.copytree(ROOT / "deploy/examples", directory / "deploy/examples")
    shim = directory / "bin/cargo"
    shim.parent.mkdir()
    shim.write_text(f'#!/bin/sh\n[ "$1" = dev ] && shift && exec "{binaries}/libra" dev "$@"\nexit 1\n')
    shim.chmod(0o755)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("LIBRA_TEST")}
    environment["PATH"] = f"{shim.parent}:{environment['PATH']}"
    environment.pop("PYTHONPATH", None)
    # These programs run for seconds: optimising their code, or compiling modules that nobody imports, only costs time.
    environment["JAVA_TOOL_OPTIONS"] = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
    environment["PIP_COMPILE"] = "false"
    return environment


def run(language, text, directory, environment, login=""):
    """Runs one block after the lines `login`; its functions and exported variables hold for the next ones. Returns its output."""
    if language != "bash":
        names = {"def run_sql": "libra_sql.py", "SparkSession": "notebook.py", "flightsql": "flight.py", "pools:": "marketing.yml"}
        (name,) = (name for part, name in names.items() if part in text)
        (directory / name).write_text(text)
        return ""
    saved, functions = directory / "environment", directory / "functions"
    functions.touch()
    script = f"set -eo pipefail\n. '{functions}'\n{DOCTOR}\n{login}{text}\nenv -0 >'{saved}'\ndeclare -f >'{functions}'\n"
    began = time.monotonic()
    try:
        done = subprocess.run(
            ["bash", "-c", script], cwd=directory, env=environment, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=COMMAND_WITHIN,
        )
    except subprocess.TimeoutExpired as late:
        sys.exit(f"$ {text}{(late.stdout or b'').decode(errors='replace')}this command has not ended in {COMMAND_WITHIN} s")
    print(f"$ {text}{done.stdout}({time.monotonic() - began:.0f} s)\n", flush=True)
    # curl exits with 0 even if the server returns an error.
    if done.returncode != 0 or "urn:libra:problem" in done.stdout:
        sys.exit(f"this command failed with exit code {done.returncode}")
    pairs = (entry.split("=", 1) for entry in saved.read_text().split("\0") if "=" in entry)
    environment.update(pairs)
    return done.stdout


def run_examples(directory, environment):
    """Runs the page of the examples. Its variables do not reach other pages."""
    environment, printed = dict(environment), []
    for language, text in BLOCK.findall((ROOT / EXAMPLES).read_text(encoding="utf-8")):
        if language == "bash":
            printed = run(language, text, directory, environment).splitlines()
        # dbt begins each line with the time.
        elif missing := [line for line in text.splitlines() if not any(it.endswith(line) for it in printed)]:
            sys.exit(f"this command has not printed {missing}")


def select(names):
    """The named pages and those that they continue, in the order of `PAGES`. All pages if there is no name."""
    selected = {FRONT_PAGE}
    for name in names or PAGES:
        page = name if name in PAGES else f"deploy/docs/{name}"
        if page not in PAGES:
            sys.exit(f"unknown page '{name}'; the pages are {', '.join(PAGES)}")
        selected |= {page} if page in (FRONT_PAGE, EXAMPLES, SYSTEM_TABLES, *TUTORIALS) else {FIRST_STEPS, page}
        if page == HIGH_AVAILABILITY:
            selected.add(CLUSTER)
    return [page for page in PAGES if page in selected]


def blocks_of(page):
    """The blocks to run, each as language and text. A page without any is an error: its commands have moved."""
    blocks = BLOCK.findall(UPGRADE_SECTION.sub("", (ROOT / page).read_text(encoding="utf-8")))
    if page == SYSTEM_TABLES:
        blocks = [("bash", f"target/debug/libra sql {shlex.quote(text)}\n") for language, text in blocks if language == "sql"]
    languages = ("bash", "yaml" if page == TEAMS else "python")
    return [block for block in blocks if block[0] in languages] or sys.exit(f"{page} has no commands")


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    binaries = pathlib.Path(sys.argv[1]).resolve()
    pages = {page: blocks_of(page) for page in select(sys.argv[2:])}
    dev, done = None, []
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        environment = prepare(binaries, directory)
        try:
            for page, blocks in pages.items():
                print(f"--- {page}", flush=True)
                if page == EXAMPLES:
                    run_examples(directory, environment)
                    continue
                if page == HIGH_AVAILABILITY:
                    dev.kill_node(3)
                output = ""
                for language, text in blocks:
                    if text.startswith("cargo dev"):
                        # The other line of that block is `tests/run`, which runs this check.
                        command = text.splitlines()[0].split("#")[0].strip()
                        if dev:
                            dev.stop()
                            command += "" if page in TUTORIALS else WITH_LOGIN
                        if page in TUTORIALS:
                            environment.pop("LIBRA_TOKEN", None)
                            done.clear()
                            # The page on high availability has replaced node 3, and tells its reader to delete this directory.
                            shutil.rmtree(directory / "data/3-nodes", ignore_errors=True)
                        dev = Dev(command, directory, environment)
                        for earlier in done:
                            run(*earlier, directory, environment, dev.login())
                    else:
                        if page == TOUR and (language, text) == blocks[-1]:
                            if output.count('"state":"succeeded"') != 2:
                                sys.exit("the short query of the tour has not passed the long ones")
                            dev.kill_node(1)
                        output += run(language, text, directory, environment, "" if page in TUTORIALS else dev.login())
                        done.append((language, text))
                if EXPECTED_OUTPUT.get(page, "") not in output:
                    sys.exit(f"the commands of {page} have not printed {EXPECTED_OUTPUT[page]}")
                if page == FIRST_STEPS:
                    dev.kill_spark_in_a_notebook(directory, environment)
                if page in (FRONT_PAGE, FIRST_STEPS):
                    check_addresses(directory)
        finally:
            with contextlib.suppress(OSError):
                os.kill(int((directory / "node-4.pid").read_text()), signal.SIGTERM)
            if dev:
                dev.stop()
    print(f"every command works: {', '.join(pages)}")


if __name__ == "__main__":
    main()

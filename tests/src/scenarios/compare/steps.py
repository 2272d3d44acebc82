"""What all checks share: steps, the sessions that run them, and differences.

A step is a line of PySpark, so a printed sequence can be pasted.
"""

import dataclasses
import json
import os
import re
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pyarrow.fs
from libra_kit import Hdfs, spark_session
from libra_kit.emulators import emulator
from pyspark.errors import PySparkException
from pyspark.sql.connect import functions

DOCUMENT = Path(__file__).resolve().parents[4] / "deploy/docs/differences.md"
MAX_KNOWN_DIFFERENCES = 10
# The titles of the known differences. The document is the only list, so users read what the checks tolerate.
KNOWN = re.findall(r"^\d+\. \*\*(.+?)\.\*\*", DOCUMENT.read_text(), re.MULTILINE)
assert 0 < len(KNOWN) <= MAX_KNOWN_DIFFERENCES, f"{DOCUMENT} has {len(KNOWN)} entries"
# The outcome of a step that reads Parquet or ORC as text. The bytes of such files differ from run to run.
BINARY_AS_TEXT = ["a binary file, read as text"]
IN_COMMIT = "in the commit: "


@dataclasses.dataclass(frozen=True)
class Step:
    code: str
    # What the step does, such as `write`, `read` or `setting`. Each check has its own kinds.
    kind: str

    def __post_init__(self):
        # The name of an Iceberg table has the schema in it, which is filled in when the step runs.
        object.__setattr__(self, "code", self.code.replace('("ice.{schema}', '(f"ice.{schema}'))


@dataclasses.dataclass(frozen=True, eq=False)
class Failure:
    """The outcome of a step that has raised an error. Two failures are equal if their error conditions are."""

    condition: str
    message: str = dataclasses.field(compare=False)
    # The whole text, with the causes.
    trace: str = dataclasses.field(default="", repr=False)

    def __eq__(self, other):
        if not isinstance(other, Failure):
            return False
        # An error without a condition is compared by its Python class, which Libra's error does not keep.
        return self.condition == other.condition or IN_COMMIT in self.message + other.message

    def __hash__(self):
        return 0


@dataclasses.dataclass
class Difference:
    # The index of the step that shows it.
    step: int
    # Shrinking keeps the kind.
    kind: str
    details: list


def count_known(counts, title):
    assert title in KNOWN, f"{DOCUMENT} has no entry `{title}`"
    counts[f"known difference: {title}"] += 1


def literal(text):
    """The text as a Python string. Names in braces are filled in when the step runs."""
    return ("f" if "{" in text else "") + json.dumps(text, ensure_ascii=False)


def at_once(*actions):
    """Runs the functions at the same time, and returns their results."""
    with ThreadPoolExecutor(len(actions)) as threads:
        return [result.result() for result in [threads.submit(action) for action in actions]]


def differing(step, kind, **outcomes):
    """A difference between two outcomes. Of two lists, it shows only the entries that the other one lacks."""
    one, other = outcomes.values()
    if isinstance(one, list) and isinstance(other, list) and set(one) != set(other):
        shown = {f"only {name}": [it for it in value if (it in one) != (it in other)] for name, value in outcomes.items()}
    else:
        shown = outcomes
    return Difference(step, kind, [f"{name}: {value!s:.700}" for name, value in shown.items()])


def describe(outcome):
    return outcome.condition if isinstance(outcome, Failure) else "success"


class Bucket:
    """The bucket on MinIO, with the interface of an emulator."""

    url = "s3a://lake"

    def __init__(self, options):
        self.s3 = pyarrow.fs.S3FileSystem(region="us-east-1", **options)

    def objects(self, prefix):
        below = pyarrow.fs.FileSelector(f"lake/{prefix}".rstrip("/"), recursive=True, allow_not_found=True)
        return [(it.path.removeprefix("lake/"), it.size, it.mtime_ns) for it in self.s3.get_file_info(below) if it.is_file]


class Setup:
    """The processes that `mod.rs` has started. They all have one metastore."""

    def __init__(self, file):
        setup = json.loads(Path(file).read_text())
        # Without an object store there are no table formats either.
        store = setup.get("store")
        self.store = store and (emulator(*store["emulator"]) if "emulator" in store else Bucket(store))
        self.hdfs = setup.get("hdfs") and Hdfs(*setup["hdfs"])
        self.directory = self.store.url if self.store else self.hdfs.url if self.hdfs else setup["directory"]
        self.jars = Path(setup["sparkHome"]) / "jars"
        self.table_writers = setup["tableWriters"]
        # The address of the Spark server without the plug-in.
        self.plain = setup["plain"]
        # Two Spark servers with the plug-in. Each has a coordinator, or they share one. On HDFS, Libra launches one server.
        nodes = [Node(setup["libra"], **node) for node in setup["nodes"]]
        servers = [dataclasses.replace(it, spark=spark) for it in nodes for spark in it.spark.split(",")]
        self.first, self.second = servers[0], servers[-1]
        self.admin = spark_session(self.plain)

    def url_of(self, directory):
        return directory if self.store else f"file:{directory}"


@dataclasses.dataclass
class Node:
    program: str
    spark: str
    rest: str
    connect: str
    grpc: str
    # By user. `admin` is an administrator.
    tokens: dict

    def url(self, user):
        return f"sc://{self.connect}/;authorization=Bearer%20{self.tokens[user]}"

    def admin(self, *words):
        """Runs `libra admin`, and returns its JSON."""
        command = [self.program, "admin", "--endpoint", self.grpc, "--output", "json", *words]
        ended = subprocess.run(command, env=os.environ | {"LIBRA_TOKEN": self.tokens["admin"]}, capture_output=True, text=True)
        assert ended.returncode == 0, f"libra admin {' '.join(words)}: {ended.stdout}{ended.stderr}"
        return json.loads(ended.stdout)


class Schema:
    """A new schema, and an empty directory for files outside of it. Leaving the `with` closes their sessions."""

    # What changes from run to run in the names of files, and in the catalog.
    VOLATILE = re.compile(
        r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?<=transient_lastDdlTime=)\d+|(?<=Created Time: ).*?(?=\\n)"
        r"|(?<=Last Access: ).*?(?=\\n)|(?<=transient_lastDdlTime' = ')\d+"
        r"|(delta.lastCommitTimestamp|current-snapshot-id)\W+\d+"
        # The size of a Delta table includes its log, which has durations and the user's name.
        r"|(?<=delta.minWriterVersion=\d\]\\nStatistics: )\d+"
    )

    # Spark adds up floats in the order of the files, whose names are random. So the last digits vary.
    LONG_FLOAT = re.compile(r"\d+\.\d{10,}")

    def __init__(self, setup):
        self.name = f"s{uuid.uuid4().hex[:12]}"
        self.tables = f"{setup.directory}/schemas/{self.name}"
        self.directory = f"{setup.directory}/directories/{self.name}"
        self.create_directories(setup)
        self.sessions = []
        setup.admin.sql(f"CREATE SCHEMA {self.name} LOCATION '{self.tables}'")

    def create_directories(self, setup):
        self.store = setup.store
        if setup.store:
            setup.admin.sql(f"CREATE NAMESPACE ice.{self.name}")
        else:
            Path(self.directory).mkdir(parents=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for session in self.sessions:
            session.stop()

    def session(self, url):
        """A new session whose current schema is this one."""
        self.sessions.append(spark_session(url))
        self.sessions[-1].catalog.setCurrentDatabase(self.name)
        return self.sessions[-1]

    def session_on(self, node, user):
        """A new session on the Spark server of this node. Libra gives each new session to the emptiest server."""
        for _ in range(100):
            session = self.session(node.url(user))
            if node.spark.endswith(session.conf.get("spark.connect.grpc.binding.port")):
                return session
        raise AssertionError(f"no session gets to {node.spark}")

    def names(self, **sessions):
        """The names that steps can use."""
        return {"schema": self.name, "tables": self.tables, "directory": self.directory, "F": functions, **sessions}

    def run(self, code, names):
        """Runs a line. Returns its failure, its list of rows as sorted texts, or None."""
        try:
            if re.match(r"\w+ = ", code):
                return exec(code, names)
            value = eval(code, names)
        except PySparkException as error:
            message = self.neutral(str(error).partition("\n\nJVM stacktrace")[0])
            # After a failure in a commit, Libra's error quotes Spark's.
            message = message.replace("[LIBRA_OUTCOME_UNKNOWN] the write failed after its commit had begun: ", IN_COMMIT)
            named = re.search(r"\[([A-Z][A-Z_0-9.]+)\]", message)
            condition = named[1] if named else type(error).__name__
            # In a directory with two formats, the error depends on which file Spark opens first.
            return Failure(condition.replace("CANNOT_READ_FILE_FOOTER", "NO_HINT"), message[:400], str(error))
        except UnicodeDecodeError:
            return BINARY_AS_TEXT
        if isinstance(value, list) and any(r"\x00" in repr(it) for it in value):
            return BINARY_AS_TEXT
        return sorted(self.neutral(repr(it)) for it in value) if isinstance(value, list) else None

    def neutral(self, text):
        """The text without what differs between two runs of a sequence."""
        text = self.VOLATILE.sub("*", text.replace(self.name, "SCHEMA"))
        return self.LONG_FLOAT.sub(lambda it: repr(round(float(it[0]), 6)), text)

    @staticmethod
    def with_size(name, size):
        """Markers and summaries can contain times and paths, so they get no size."""
        return name if re.match(r"\.?_", name.rpartition("/")[2]) else f"{name} {size}"

    def files(self):
        """All files with their sizes, and all directories. An object store has no directories."""
        if self.store:
            objects = [it for root in ("schemas", "directories") for it in self.store.objects(f"{root}/{self.name}/")]
            return sorted(self.with_size(self.neutral(name), size) for name, size, _ in objects)
        found = []
        for root in (self.tables, self.directory):
            below = pyarrow.fs.FileSelector(root, recursive=True, allow_not_found=True)
            for entry in pyarrow.fs.LocalFileSystem().get_file_info(below):
                name = self.neutral(entry.path.removeprefix(below.base_dir.rsplit("/", 2)[0] + "/"))
                found.append(self.with_size(name, entry.size) if entry.is_file else name + "/")
        return sorted(found)

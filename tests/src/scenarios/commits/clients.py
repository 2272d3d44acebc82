"""How the scenario runs statements, and how it looks at the files of a table without Spark."""

import dataclasses
import json
import re
from pathlib import Path

from libra_kit import Rest, spark_session, wait_until
from libra_kit.emulators import emulator
from pyspark.errors import PySparkException

INCOMPLETE = "LIBRA_TABLE_INCOMPLETE_COMMIT"


@dataclasses.dataclass
class End:
    has_succeeded: bool
    # None if the statement cannot write.
    written: str
    error: str = ""
    rows: list = None


def written_in(message):
    found = re.search(r"\(written: (\w+)\)", message)
    return found and found[1]


class Libra:
    def __init__(self, ready):
        wait_until("Spark and Libra are ready", Path(ready).exists, 600)
        self.ports = json.loads(Path(ready).read_text())
        self.api = Rest(self.ports["rest"])
        self.spark = spark_session(f"sc://127.0.0.1:{self.ports['connect']}")

    def sql(self, code):
        """Runs a statement through REST."""
        statement = self.api.run(code, cache=False)
        error = statement.get("error")
        text = f"{error['errorClass']}: {error['message']}" if error else ""
        return End(statement["state"] == "succeeded", statement.get("written"), text, statement.get("result", {}).get("rows"))

    def rows(self, *statements):
        """Runs statements that must succeed, and returns the sorted rows of the last one."""
        for code in statements:
            end = self.sql(code)
            assert end.has_succeeded, f"{code}: {end.error}"
        return sorted(end.rows or [])

    def read(self, table):
        """Returns the sorted rows of a table, None if it is missing, or INCOMPLETE if it has a mark."""
        end = self.sql(f"SELECT * FROM {table}")
        assert end.has_succeeded or end.error.startswith(("TABLE_OR_VIEW_NOT_FOUND", INCOMPLETE)), end.error
        return sorted(end.rows) if end.has_succeeded else INCOMPLETE if end.error.startswith(INCOMPLETE) else None

    def pyspark(self, action):
        """Runs a function of a PySpark session. Such a client finds `written` in the message of its error."""
        try:
            action(self.spark)
        except PySparkException as error:
            return End(False, written_in(str(error)), str(error))
        return End(True, "yes")


class LocalFiles:
    name = "local"

    def __init__(self, directory):
        self.root = Path(directory, "tables")
        self.url = f"file:{self.root}"

    def list(self, directory):
        """The name, the size and the time of each entry. A directory has None for both."""
        path = self.root / directory
        entries = [(it, it.stat()) for it in path.iterdir()] if path.exists() else []
        return [(it.name, *((None, None) if it.is_dir() else (stat.st_size, stat.st_mtime_ns))) for it, stat in entries]


class Bucket(LocalFiles):
    """The bucket `lake`, as MinIO has it on disk. Each object is a directory there."""

    name = "s3a"

    def __init__(self, directory):
        super().__init__(directory)
        self.url = "s3a://lake/tables"

    def list(self, directory):
        # The objects with this ending are markers of directories.
        return [it for it in super().list(directory) if not it[0].endswith("__XLDIR__")]


class Container:
    """The container of an emulator."""

    def __init__(self, client):
        self.store = emulator(*client)
        self.url = f"{self.store.url}/tables"
        self.name = self.url.partition(":")[0]

    def list(self, directory):
        prefix = f"tables/{directory}/"
        below = [(name.removeprefix(prefix), *rest) for name, *rest in self.store.objects(prefix)]
        return {(it[0].partition("/")[0], None, None) if "/" in it[0] else it for it in below}


def data_files(files, directory):
    """The files below a directory that a reader can see, each with its size and time."""
    found = set()
    for name, size, changed_at in files.list(directory):
        if not name.startswith(("_", ".")):
            found |= data_files(files, f"{directory}/{name}") if size is None else {(f"{directory}/{name}", size, changed_at)}
    return found

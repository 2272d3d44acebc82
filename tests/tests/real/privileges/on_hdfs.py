"""Paths and the result cache on a Spark whose default file system is HDFS. After the arguments of `libra_kit.users`: the URL of WebHDFS."""

import sys
import tempfile
from pathlib import Path

from libra_kit import DENIED, fails, request
from libra_kit.users import api, rest

ADMIN, BOB = rest("admin"), rest("bob")


def as_superuser(path, operation):
    url = f"{sys.argv[5]}/webhdfs/v1{path}?user.name=hdfs&op={operation}"
    request("PUT", url).close()


def a_grant_on_hdfs_does_not_open_the_drivers_disk(local):
    (local / "f.txt").write_text("of the driver")
    as_superuser(local, "MKDIRS&permission=777")
    ADMIN(f"GRANT PATH ON '{local}' TO bob")
    ADMIN("GRANT CREATE ON SCHEMA default TO bob")
    BOB("CREATE TABLE mine (line STRING) USING text")
    BOB(f"INSERT OVERWRITE DIRECTORY '{local}/x' USING csv SELECT 1")
    for sql in (
        f"LOAD DATA LOCAL INPATH '{local}/f.txt' INTO TABLE mine",
        f"INSERT OVERWRITE LOCAL DIRECTORY '{local}' USING csv SELECT 1",
        f"SELECT * FROM text.`file:{local}/f.txt`",
    ):
        fails(lambda: BOB(sql), DENIED, f"the files at file:{local}")
    fails(lambda: BOB("SET fs.defaultFS=file:///"), DENIED, "fs.defaultFS")
    option = "OPTIONS (fs.defaultFS 'file:///')"
    fails(lambda: BOB(f"INSERT OVERWRITE DIRECTORY '{local}' USING csv {option} SELECT 1"), DENIED, "option")
    assert [it.name for it in local.iterdir()] == ["f.txt"]


def a_result_is_not_cached_after_a_file_became_unreadable():
    def query():
        return api("bob").run("SELECT id FROM numbers")

    BOB("CREATE TABLE numbers USING parquet AS SELECT 1 AS id")
    [(url,)] = BOB("SELECT _metadata.file_path FROM numbers")
    file = "/" + url.split("/", 3)[3]
    as_superuser(file, "SETOWNER&owner=alice")
    assert query()["state"] == "succeeded" and query()["cache"]["hit"]
    as_superuser(file, "SETPERMISSION&permission=600")
    statement = query()
    assert statement["state"] == "failed" and not statement["cache"]["hit"], statement


as_superuser("/warehouse", "MKDIRS&permission=777")
with tempfile.TemporaryDirectory() as directory:
    a_grant_on_hdfs_does_not_open_the_drivers_disk(Path(directory))
a_result_is_not_cached_after_a_file_became_unreadable()

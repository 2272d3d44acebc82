"""Tries the sandbox's launcher by itself. This process plays the JVM."""

import json
import os
import runpy
import socket
import sys
import tempfile
import traceback
from pathlib import Path
from unittest.mock import Mock, patch

import probes
from libra_kit import equal, fails, run_cases

SOURCE = Path(__file__).parents[5] / "coordinator/spark-plugin/src/main/resources/org/libra/spark/session/python/libra_sandbox.py"
LAUNCHER = runpy.run_path(str(SOURCE))
DIRECTORY = tempfile.TemporaryDirectory()
ROOT = Path(DIRECTORY.name).resolve()
for name in ("data/tables/t/file", "models/file", "models/conf/file", "scratch/file"):
    (ROOT / name).parent.mkdir(parents=True)
    (ROOT / name).write_text("text")
(ROOT / "models/link").symlink_to(ROOT / "data")


def request(readable="models"):
    return {
        "settings": {"readableDirectories": [f"{ROOT}/{readable}"], "memory": 200 << 20, "maxFileSize": 1 << 20, "maxProcesses": 9},
        "dataPaths": {f"{ROOT}/data/tables": "spark.sql.warehouse.dir"},
        "privatePaths": {},
        "hiddenPaths": [f"{ROOT}/models/conf"],
        "uploads": "",
    }


def sandbox():
    return LAUNCHER["Sandbox"](request(), f"{ROOT}/scratch")


def in_worker(work, is_confined=True):
    reader, writer = os.pipe()
    if (pid := os.fork()) == 0:
        try:
            if is_confined:
                sandbox().enter()
            os.write(writer, json.dumps(work()).encode())
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writer)
    os.waitpid(pid, 0)
    with open(reader) as result:
        return json.load(result)


def only_stat_works_inside_and_all_probes_work_outside():
    with socket.create_server(("127.0.0.1", 0)) as server:
        targets = (f"{ROOT}/data/tables/t/file", [str(ROOT)], os.getpid(), server.getsockname()[1])
        for is_confined in (False, True):
            probes.check(in_worker(lambda: probes.attempt_all(*targets), is_confined), is_confined)


def a_readable_directory_opens_neither_links_nor_sparks_configuration():
    files = [ROOT / "models" / name for name in ("file", "conf/file", "link/tables/t/file")]
    equal(in_worker(lambda: [probes.works(file.read_text) for file in files]), [True, False, False])
    assert not in_worker(lambda: probes.works(lambda: files[0].open("a")))


def memory_and_file_size_are_limited():
    in_worker(lambda: (len(bytes(100 << 20)), fails(lambda: len(bytes(200 << 20)))))
    in_worker(lambda: fails(lambda: Path("large").write_bytes(bytes(2 << 20)), "File too large"))


def a_directory_that_overlaps_the_warehouse_is_refused():
    for readable in ("data", "data/tables", "data/tables/t", "models/link"):
        fails(lambda: LAUNCHER["readable_paths"](request(readable)), "readableDirectories", "spark.sql.warehouse.dir")
    with patch("sys.path", [*sys.path, str(ROOT)]):
        fails(lambda: LAUNCHER["readable_paths"](request()), "Python must read", "spark.sql.warehouse.dir")


def the_filter_has_a_rule_for_each_standard_way_to_open_a_file():
    rules = [it.args[1:] for it in LAUNCHER["system_call_filter"](Mock(Arg=lambda *it: it[-1])).add_rule.call_args_list]
    expected = {(name, mode) for name in ("open", "openat") for mode in (os.O_RDONLY, os.O_WRONLY, os.O_RDWR)}
    equal({it for it in rules if it[0].startswith("open")}, expected)


def an_old_kernel_or_a_missing_package_is_named():
    with patch("landlock.landlock_abi_version", return_value=2), patch.dict(sys.modules, pyseccomp=Mock()):
        fails(sandbox, "Linux 6.2")
    with patch.dict(sys.modules, pyseccomp=None):
        fails(sandbox, "lacks the package pyseccomp")
    with patch.dict(sys.modules), patch("ctypes.util.find_library", return_value=None):
        sys.modules.pop("pyseccomp", None)
        fails(sandbox, "lacks the library libseccomp")


def cases():
    with DIRECTORY:
        yield a_directory_that_overlaps_the_warehouse_is_refused
        yield the_filter_has_a_rule_for_each_standard_way_to_open_a_file
        yield an_old_kernel_or_a_missing_package_is_named
        if probes.can_confine():
            yield only_stat_works_inside_and_all_probes_work_outside
            yield a_readable_directory_opens_neither_links_nor_sparks_configuration
            yield memory_and_file_size_are_limited
        else:
            print("skipped the probes and the limits:", fails(sandbox, probes.missing_requirement()))


run_cases(cases())

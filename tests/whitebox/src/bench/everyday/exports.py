"""Exports by `libra sql` and curl, beside beeline."""

import statistics
import subprocess
import time
from pathlib import Path

import pyarrow
from cases import LARGE_RESULT
from libra_kit import Rest, equal
from libra_kit.benchmark import OPTIONS, SCRATCH, figure
from libra_kit.lakehouse import LIBRA, SPARK_HOME
from turns import NUMBERS


def peak_memory_mb(process):
    """0 for a process that has ended."""
    _, found, rest = (process / "status").read_text().partition("VmHWM:")
    return int(rest.split()[0]) * 1024 / 1e6 if found else 0


def export(command, file, rows):
    """Runs a command that prints the rows. Returns its seconds, and its peak memory in MB."""
    with file.open("wb") as out:
        began, peak = time.perf_counter(), 0
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out)
        # The peak that the kernel reports at the end includes the memory of this script before `exec`.
        while process.poll() is None:
            peak = max(peak, peak_memory_mb(Path(f"/proc/{process.pid}")))
            time.sleep(0.02)
        seconds = time.perf_counter() - began
    equal(process.returncode, 0, command)
    with file.open("rb") as saved:
        if file.suffix == ".arrow":
            equal(sum(it.num_rows for it in pyarrow.ipc.open_stream(saved)), rows, command)
        else:
            equal(sum(b"true" in line or b"false" in line for line in saved), rows, command)
    return seconds, peak


def compare_exports(peer, libra, rows):
    """Most rows are beyond what Libra stores. The ratios are those of a tenth, because beeline takes a minute for a million."""
    url = f"http://127.0.0.1:{libra.ports['http']}"
    jdbc = f"jdbc:hive2://127.0.0.1:{peer.ports['thrift']}/default;fetchSize=10000"
    beeline = ["java", "-cp", SPARK_HOME / "jars/*", "org.apache.hive.beeline.BeeLine", "-u", jdbc, "-n", "analyst"]

    def with_curl(sql):
        result = f"{url}/api/v1/statements/{Rest(url).submit(sql)['jobId']}/result?follow=true"
        return ["curl", "--silent", "--fail", "--noproxy", "*", "--header", "Accept: text/csv", result]

    clients = {
        "beeline.csv": lambda sql: [*beeline, "--silent=true", "--outputformat=csv2", "-e", sql],
        **{f"libra-sql.{it}": lambda sql, it=it: [LIBRA, "sql", "--url", url, "--format", it, sql] for it in ("csv", "jsonl", "arrow")},
        "curl.csv": with_curl,
    }

    def measure(name, count):
        sql = LARGE_RESULT.format(next(NUMBERS), count)
        return export(clients[name](sql), SCRATCH / name, count)

    before = libra.memory_mb()
    for name in clients:
        measure(name, rows // 100)
    turns = [{name: measure(name, rows // 10) for name in clients} for _ in range(OPTIONS.turns)]
    seconds = {name: statistics.median(turn[name][0] for turn in turns) for name in clients}
    figure("beeline.csv, a tenth of the rows", seconds["beeline.csv"], "s")
    for name in list(clients)[1:]:
        figure(f"{name}, a tenth of the rows, ratio", seconds[name] / seconds["beeline.csv"], at_most=0.5)
        all_seconds, memory = measure(name, rows)
        figure(f"{name}, all rows", all_seconds, "s")
        figure(f"{name}, memory", memory, "MB", at_most=200)
    figure("growth of the coordinator's memory", peak_memory_mb(libra.coordinator) - before, "MB", at_most=200)

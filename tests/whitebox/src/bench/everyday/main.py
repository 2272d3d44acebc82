"""Runs the parts of `libra-bench everyday`. At most three Spark servers run at once."""

import os
import re
import statistics
import sys
from concurrent.futures import ThreadPoolExecutor

from cases import CASES, CTAS, DELTA_REPLACE, SALES, VIEW
from clients import PySpark, Thrift
from dbt_project import Project
from exports import compare_exports
from libra_kit import equal
from libra_kit.benchmark import OPTIONS, SCRATCH, ask, figure, is_selected
from libra_kit.metastore_proxy import MetastoreProxy
from servers import FORMAT_JARS, Libra, SparkConnect, ThriftServer
from turns import NUMBERS, Side, median_times

SELECTED = [it for it in CASES if re.search(OPTIONS.cases, it.name)]
METASTORE_CALL_SECONDS = 0.01
# The Thrift Server ignores the settings of a connection unless they have this prefix.
TUNED = {"set:hiveconf:spark.databricks.delta.snapshotPartitions": "1", "set:hiveconf:spark.sql.shuffle.partitions": "2"}


def prepared_sides(*servers):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(Side.prepare, map(Side, servers)))


def ratios_of(cases, sides_of):
    """The first side is the peer. Returns each case with its ratio, the worst first."""
    ratios = []
    for case in cases:
        peer_ms, own_ms = median_times(case, sides_of(case), OPTIONS.turns)
        print(f"{case.name}: {own_ms:.0f} ms beside {peer_ms:.0f} ms")
        for side, value in (("peer", peer_ms), ("libra", own_ms)):
            ask("row", measure=case.name, side=side, value=value, unit="ms")
        ratios.append((case, own_ms / peer_ms))
    return sorted(ratios, key=lambda it: -it[1])


def cases():
    with SparkConnect() as connect, ThriftServer() as thrift, Libra() as libra:
        connect, thrift, ours = prepared_sides(connect, thrift, libra)
        ratios = ratios_of(SELECTED, lambda case: [connect if case.port is PySpark else thrift, ours])
        for case, ratio in ratios:
            figure(case.name, ratio, at_most=case.at_most)
        if main := [ratio for case, ratio in ratios if case.is_in_mean]:
            figure(f"geometric mean of {len(main)} main cases", statistics.geometric_mean(main), at_most=0.5)
        figure("memory of the coordinator at the end", libra.memory_mb(), "MB")


def privileges():
    with Libra() as without, Libra(has_logins=True) as with_logins:
        sides = prepared_sides(without, with_logins)
        ratios = ratios_of([it for it in SELECTED if it.is_in_mean], lambda _: sides)
    figure("with privileges beside without, geometric mean", statistics.geometric_mean(it for _, it in ratios), at_most=1.15)


def with_metastore():
    """A remote metastore with slow calls: their number for single statements, and the time of a dbt project."""
    uri = ask("metastore", warehouse=(SCRATCH / "warehouse").as_uri(), class_path=FORMAT_JARS, settings=[]).uri
    proxies = [MetastoreProxy(int(uri.rsplit(":", 1)[1]), METASTORE_CALL_SECONDS) for _ in range(2)]
    of_peer, own = ({"spark.hadoop.hive.metastore.uris": it.uri, "spark.sql.warehouse.dir": SCRATCH / "warehouse"} for it in proxies)
    with Libra(settings=own) as libra:
        if is_selected("metastore"):
            count_calls(Thrift(libra), proxies[1].calls)
        if is_selected("dbt"):
            with ThriftServer(of_peer) as peer:
                compare_dbt(Thrift(peer), Thrift(libra))


def count_calls(client, calls):
    client.rows("CREATE SCHEMA shop")
    client.rows(f"CREATE TABLE shop.sales USING parquet AS {SALES}")
    for name, text in {"a view": VIEW, "a CTAS": CTAS, "a Delta replace": DELTA_REPLACE}.items():
        for _ in range(3):
            calls.clear()
            client.rows(text.format(next(NUMBERS)))
        print(name, calls)
        figure(f"metastore calls of {name}", len(calls), at_most=8)


def compare_dbt(peer, ours):
    """The first build of each side is a warm-up, and creates the tables. Both peers are sessions of one server."""
    own, other = (Project(SCRATCH / name, OPTIONS.models, client, f"dbt_{name}") for name, client in (("libra", ours), ("peer", peer)))
    own.build({})
    other.build(TUNED)
    seconds = own.build({})
    figure("dbt build, Libra", seconds, "s")
    for name, settings, at_most in (("the tuned Thrift Server", TUNED, 0.6), ("the Thrift Server", {}, 0.33)):
        of_peer = other.build(settings)
        equal(own.results(), other.results(), name)
        figure(f"dbt build, {name}", of_peer, "s")
        figure(f"dbt build, beside {name}", seconds / of_peer, at_most=at_most)


def large_write():
    """About 1 GB of Parquet. Hashes do not compress."""
    text = "CREATE TABLE t{} USING parquet AS SELECT id, xxhash64(id) a, xxhash64(id, 1) b, xxhash64(id, 2) c FROM range({})"
    with SparkConnect() as plain, Libra() as libra:
        clients, ratios = {it: PySpark(it) for it in (plain, libra)}, []
        for rows in [3_600_000, *[36_000_000] * OPTIONS.turns]:
            number, cpu_ms = next(NUMBERS), []
            for server, client in clients.items():
                before = server.spark.cpu_ms()
                client.rows(text.format(number, rows))
                cpu_ms.append(server.spark.cpu_ms() - before)
                equal(client.rows(f"SELECT count(*) FROM t{number}"), [(rows,)])
                client.rows(f"DROP TABLE t{number}")
            ratios.append(cpu_ms[1] / cpu_ms[0])
    figure("processor time of a write of 1 GB, ratio", statistics.median(ratios[1:]), at_most=1.05)


def export():
    with ThriftServer() as peer, Libra("--set=libra.results.max-bytes=32MiB") as libra:
        compare_exports(peer, libra, OPTIONS.export_rows)


PARTS = {("cases",): cases, ("privileges",): privileges, ("metastore", "dbt"): with_metastore, ("large-write",): large_write, ("export",): export}
if unknown := set(OPTIONS.only).difference(*PARTS):
    sys.exit(f"unknown parts: {', '.join(unknown)}; there are {', '.join(name for names in PARTS for name in names)}")
for names, part in PARTS.items():
    if any(map(is_selected, names)):
        part()
# Threads of the clients would keep this process alive.
os._exit(0)

"""TPC-H on local files without delays: Libra with Comet, beside plain Spark."""

import subprocess
from functools import cache
from pathlib import Path
from statistics import geometric_mean

from host import OPTIONS, REPOSITORY, figure
from libra_kit import equal
from measure import CPU, TIME, Measure, turns
from servers import Libra, Spark, rows, sessions

CHECKED_QUERIES = [1, 3, 6, 12, 13, 14]
_ratios = {}


@cache
def directory():
    return Path(OPTIONS.tpch or subprocess.check_output([REPOSITORY / "tests/tpch.sh", "1"], text=True).strip()).resolve()


def query(number):
    return (directory() / f"q{number}.sql").read_text().strip().rstrip(";")


@cache
def servers():
    pair = Spark("plain", "plain", has_warehouse=False), Libra("libra", "comet", has_warehouse=False)
    for server in pair:
        with server.session("admins") as session:
            for table in directory().glob("*.parquet"):
                rows(session, f"CREATE TABLE {table.stem} USING parquet LOCATION '{table}'")
            [(plan,)] = rows(session, f"EXPLAIN {query(6)}")
            equal("Comet" in plan, server.name == "libra", f"Comet in {plan}")
    return pair


def compare(both, numbers, count):
    failures = []
    for number in numbers:
        measure = Measure(f"TPC-H Q{number}", TIME, CPU)
        try:
            for _ in range(count):
                theirs, ours = (measure.take(server, lambda: rows(session, query(number))) for server, session in both.items())
                # The order of rows with equal sort keys is open.
                equal(sorted(ours, key=str), sorted(theirs, key=str), "rows")
            _ratios[number] = measure.ratio(CPU)
            measure.ratio(TIME)
        except Exception as error:
            failures.append(f"Q{number}: {error!r:.1000}")
    assert not failures, "\n".join(failures)


def tpch():
    with sessions(*servers()) as both:
        for session in both.values():
            for number in CHECKED_QUERIES:
                rows(session, query(number))
        compare(both, CHECKED_QUERIES, len(turns(2)))
    figure("TPC-H, processor time, geometric mean of the six queries", geometric_mean(_ratios[it] for it in CHECKED_QUERIES), at_most=0.5)


def tpch_others():
    """These queries have no warm-up of their own. The case `tpch` warms up the servers."""
    with sessions(*servers()) as both:
        compare(both, [it for it in range(1, 23) if it not in CHECKED_QUERIES], len(turns(1)))
    figure(f"TPC-H, processor time, geometric mean of {len(_ratios)} queries", geometric_mean(_ratios.values()))

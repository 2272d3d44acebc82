"""Runs the cases of `libra-bench warehouse`: `main.py OPTIONS_AS_JSON SCRATCH_DIRECTORY`. A failed case does not stop the others."""

import sys
import traceback

import data
from comet import tpch, tpch_others
from host import OPTIONS, is_selected
from listings import lists
from measure import save_profiles
from queries import cache_hit, commit, delta, first_query, iceberg, join, limit, tasks, with_column


def seed():
    data.metastore()


# Some cases warm up one side more than the other. So `join` comes first, and `tasks` before plain Spark's listing jobs.
ORDER = [seed, join, tasks, with_column, limit, first_query, commit, cache_hit, delta, iceberg, lists, tpch, tpch_others]
CASES = {case.__name__.replace("_", "-"): case for case in ORDER}

if unknown := set(OPTIONS.only) - set(CASES):
    sys.exit(f"unknown cases: {', '.join(unknown)}; there are {', '.join(CASES)}")
# PySpark converts a plan by recursion.
sys.setrecursionlimit(10_000)
failed = []
for name in filter(is_selected, CASES):
    print(f"--- {name}")
    try:
        try:
            CASES[name]()
        finally:
            save_profiles(name)
    except Exception:
        traceback.print_exc()
        failed.append(name)
if failed:
    sys.exit(f"failed cases: {', '.join(failed)}")

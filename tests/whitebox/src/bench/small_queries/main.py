"""Runs the cases of `libra-bench small-queries`. A failed case does not stop the others."""

import logging
import sys
import traceback

import cases
import sites
from libra_kit.benchmark import OPTIONS, ask, is_selected

# The cases of a site share its two servers. `heap` is the last of its site, because it warms up only one side.
SITES = [
    (sites.local, [cases.one_client, cases.eight_clients, cases.tpcds, cases.gives_up, cases.heap]),
    # After the dashboard, only plain Spark would be warm for jobs with shuffles.
    (sites.local, [cases.tpch]),
    (sites.with_executors, [cases.executors]),
    (sites.on_object_store, [cases.object_store]),
    (sites.with_table_formats, [cases.delta, cases.iceberg]),
]


def name_of(case):
    return case.__name__.replace("_", "-")


NAMES = [name_of(case) for _, of_site in SITES for case in of_site]
if unknown := set(OPTIONS.only) - set(NAMES):
    sys.exit(f"unknown cases: {', '.join(unknown)}; there are {', '.join(NAMES)}")
# PySpark logs the server's stack trace of each error.
logging.disable()
failed = []
for new_site, of_site in SITES:
    site = None
    for case in (it for it in of_site if is_selected(name_of(it))):
        print(f"--- {name_of(case)}")
        try:
            site = site or new_site()
            case(site)
        except Exception:
            print(traceback.format_exc().partition("JVM stacktrace")[0])
            failed.append(name_of(case))
    ask("stop")
if failed:
    sys.exit(f"failed cases: {', '.join(failed)}")

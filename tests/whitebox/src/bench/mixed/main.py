"""Runs the cases of `libra-bench mixed`: `main.py OPTIONS_AS_JSON SCRATCH_DIRECTORY`. A failed case does not stop the others."""

import os
import sys
import time
import traceback

from alone import alone_threads, alone_tpch
from libra_kit.benchmark import OPTIONS, figure, is_selected
from morning import morning
from neighbors import PATIENCE_SECONDS, Starved, false_flood, first_task, flood, no_logins, share, small
from servers import HAS_OLDER_BUILD

# The cases that compare servers come first. The others would warm up only one of them.
ORDER = [morning, alone_tpch, alone_threads, small, share, first_task, flood, false_flood, no_logins]
CASES = {case.__name__.replace("_", "-"): case for case in ORDER}
IMPOSSIBLE = set() if HAS_OLDER_BUILD else {"alone-tpch", "alone-threads"}

if unknown := set(OPTIONS.only) - set(CASES):
    sys.exit(f"unknown cases: {', '.join(unknown)}; there are {', '.join(CASES)}")
if impossible := IMPOSSIBLE & set(OPTIONS.only):
    sys.exit(f"{', '.join(impossible)}: LIBRA_TEST_BIN_BEFORE must name an older `libra`")
failed = []
for name in (it for it in CASES if is_selected(it) and it not in IMPOSSIBLE):
    began = time.monotonic()
    try:
        CASES[name]()
    except Starved:
        figure(f"{name}, queries of B without an answer after {PATIENCE_SECONDS} s", 1, at_most=0)
    except Exception:
        traceback.print_exc()
        failed.append(name)
    print(f"--- {name} took {time.monotonic() - began:.0f} s", flush=True)
# Threads of the clients would keep this process alive.
os._exit(1 if failed else 0)

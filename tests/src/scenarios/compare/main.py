"""Draws sequences of statements, and compares Libra's answers with those of an oracle. `mod.rs` starts this.

    main.py SETUP.json CHECK --seed N --count N [--first-difference] [--sequence N]

Prints each difference as a script, and at last one line of JSON with the counts and the differences.
"""

import argparse
import collections
import json
import logging
import random
import warnings

from moves import Moves
from on_hdfs import WritesOnHdfs
from privileges import Privileges
from reads import Reads
from result_cache import ResultCache
from steps import Setup
from writes import Pairs, Writes

CHECKS = {"writes": Writes, "pairs": Pairs, "reads": Reads, "moves": Moves, "privileges": Privileges, "result-cache": ResultCache}
# Shrinking ends after this many runs, with the shortest sequence so far.
SHRINK_RUNS = 25
# A sequence can end before it has counted anything. A check gives up after this many more sequences than its count.
SPARE_SEQUENCES = 10


def shrink(check, steps, difference, runs):
    """Leaves out steps while a difference of the same kind remains: first many at once, at last single ones.

    This is ddmin without subsets (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002).
    """
    steps = steps[: difference.step + 1]
    size = max(len(steps) // 2, 1)
    while size:
        start, length = 0, len(steps)
        # The last step shows the difference, so it stays.
        while start < len(steps) - 1 and runs:
            runs -= 1
            fewer = steps[:start] + steps[min(start + size, len(steps) - 1) :]
            found = check.compare(fewer, collections.Counter())
            if found and found.kind == difference.kind:
                steps, difference = fewer[: found.step + 1], found
            else:
                start += size
        size = 1 if size == 1 and len(steps) < length else size // 2
    return steps, difference


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("setup")
    parser.add_argument("check", choices=CHECKS)
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--count", type=int, required=True, help="ends when the check has counted this many")
    parser.add_argument("--first-difference", action="store_true", help="ends at the first difference")
    parser.add_argument("--sequence", type=int, default=0, help="the number of the first sequence")
    parser.add_argument("--shrink-runs", type=int, default=SHRINK_RUNS)
    options = parser.parse_args()
    # PySpark prints the server's stack trace of each error.
    logging.disable()
    warnings.simplefilter("ignore")

    setup = Setup(options.setup)
    check = (WritesOnHdfs if setup.hdfs else CHECKS[options.check])(setup)
    counts, differences, kinds = collections.Counter(), [], set()
    number, end = options.sequence, options.sequence + options.count + SPARE_SEQUENCES

    def has_seen_enough():
        # A sequence whose tables need Hive's reader has no hit, and so compares nothing.
        return counts[check.COUNTED] >= options.count and (options.check != "result-cache" or counts["cache hits"] > 0)

    while not has_seen_enough() and number < end:
        steps = check.draw(random.Random(f"{options.seed} {options.check} {number}"))
        counts[f"{options.check}: sequences"] += 1
        if found := check.compare(steps, counts):
            # One example of each kind is worth the time.
            steps, found = shrink(check, steps, found, 0 if found.kind in kinds else options.shrink_runs)
            kinds.add(found.kind)
            lines = [f"{options.check}, sequence {number}: {found.kind}", f"# {check.SETTING}"]
            lines += [step.code for step in steps] + [f"# {line}" for line in found.details]
            differences.append("\n".join(lines))
            print(differences[-1], end="\n\n", flush=True)
            if options.first_difference:
                break
        number += 1
        print(f"{counts[check.COUNTED]} {check.COUNTED}", flush=True)
    print(json.dumps({"counts": counts, "differences": differences}))


if __name__ == "__main__":
    main()

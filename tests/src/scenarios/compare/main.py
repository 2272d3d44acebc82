"""Draws sequences of statements, and compares Libra's answers with those of an oracle. `mod.rs` starts this.

    main.py SETUP.json CHECK --seed N --count N [--seconds S] [--first-difference] [--sequence N]

Prints each difference as a script, and at last one line of JSON with the counts and the differences.
"""

import argparse
import collections
import json
import logging
import random
import time
import warnings

from moves import Moves
from reads import Reads
from reuse import Reuse
from rights import Rights
from steps import Setup
from writes import Pairs, Writes

CHECKS = {"writes": Writes, "pairs": Pairs, "reads": Reads, "moves": Moves, "rights": Rights, "reuse": Reuse}
# Shrinking runs a sequence many times. It ends after this time with the shortest sequence so far.
SHRINK_SECONDS = 90


def shrink(check, steps, difference, seconds):
    """Leaves out steps while a difference of the same kind remains: first many at once, at last single ones.

    This is ddmin without subsets (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002).
    """
    deadline = time.monotonic() + seconds
    steps = steps[: difference.step + 1]
    size = max(len(steps) // 2, 1)
    while size:
        start, length = 0, len(steps)
        # The last step shows the difference, so it stays.
        while start < len(steps) - 1 and time.monotonic() < deadline:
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
    parser.add_argument("--seconds", type=float, default=float("inf"), help="begins no sequence after this time")
    parser.add_argument("--first-difference", action="store_true", help="ends at the first difference")
    parser.add_argument("--sequence", type=int, default=0, help="the number of the first sequence")
    parser.add_argument("--shrink-seconds", type=float, default=SHRINK_SECONDS)
    options = parser.parse_args()
    # PySpark prints the server's stack trace of each error.
    logging.disable()
    warnings.simplefilter("ignore")

    check = CHECKS[options.check](Setup(options.setup))
    counts, differences, kinds = collections.Counter(), [], set()
    number, deadline = options.sequence, time.monotonic() + options.seconds
    while counts[check.COUNTED] < options.count and time.monotonic() < deadline:
        steps = check.draw(random.Random(f"{options.seed} {options.check} {number}"))
        counts[f"{options.check}: sequences"] += 1
        if found := check.compare(steps, counts):
            # One example of each kind is worth the time.
            steps, found = shrink(check, steps, found, 0 if found.kind in kinds else options.shrink_seconds)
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

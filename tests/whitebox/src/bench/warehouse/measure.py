"""Measures what an action costs a Spark server, and compares the sides."""

import subprocess
import time
from collections import defaultdict
from pathlib import Path
from statistics import median

from host import OPTIONS, ask, figure
from libra_kit import equal

TIME, CPU, COMMIT = "time", "processor time", "commit time"
FILE_CALLS, CATALOG_CALLS, LISTINGS = "file calls", "catalog calls", "listings of one directory"
TASKS, CLASSES = "tasks", "compiled classes"
_profiled = set()


def turns(default):
    return range(OPTIONS.turns or default)


def unit_of(quantity):
    return "ms" if quantity in (TIME, CPU, COMMIT) else ""


def jcmd(server, *command):
    subprocess.run(["jcmd", str(server.pid), *command], check=True, stdout=subprocess.DEVNULL)


def begin_profile(server):
    if OPTIONS.profile and server not in _profiled:
        _profiled.add(server)
        jcmd(server, "JFR.configure", "stackdepth=512")
        jcmd(server, "JFR.start", "name=case", "settings=profile")


def save_profiles(case):
    while _profiled:
        server, directory = _profiled.pop(), Path(OPTIONS.profile).resolve()
        directory.mkdir(parents=True, exist_ok=True)
        jcmd(server, "JFR.stop", "name=case", f"filename={directory}/{case}-{server.name}.jfr")


def wait_for_jit(server):
    """Waits up to 5 s until the JIT is idle. It would take a core from the next measurement."""
    for _ in range(50):
        before = server.jit_ms()
        time.sleep(0.1)
        if server.jit_ms() - before <= 10:
            return


class Measure:
    """The samples of one piece of work, by side. Only `quantities` go into the report."""

    def __init__(self, name, *quantities):
        self.name, self.quantities = name, quantities
        self.samples = defaultdict(list)

    def take(self, server, action, expected=None, side=None, repeats=1):
        """Measures an action, checks its result, and returns it. `repeats` are for short actions: Linux counts steps of 10 ms."""
        side = side or server.name
        begin_profile(server)
        wait_for_jit(server)
        server.take_counts()
        cpu_before, began = server.cpu_ms(), time.time()
        results = [action() for _ in range(repeats)]
        ended = time.time()
        # This waits for Spark's listeners, so that their work counts.
        counts = server.take_counts()
        cpu = server.cpu_ms() - cpu_before
        wait_for_jit(server)
        if expected is not None:
            equal(results, [expected] * repeats, f"{self.name}, {side}")
        catalog_calls = sum(count for name, count in counts["calls"].items() if name.startswith("catalog."))
        totals = {
            TIME: 1000 * (ended - began),
            CPU: cpu,
            FILE_CALLS: sum(counts["calls"].values()) - catalog_calls,
            CATALOG_CALLS: catalog_calls,
            LISTINGS: counts["listings"],
            TASKS: counts["tasks"],
            CLASSES: counts["classes"],
        }
        if counts["lastWriteMillis"]:
            totals[COMMIT] = 1000 * ended - counts["lastWriteMillis"]
        sample = {quantity: total / repeats for quantity, total in totals.items()}
        self.samples[side].append(sample)
        values = ", ".join(f"{quantity} {value:.0f}" for quantity, value in sample.items() if value)
        print(f"    {self.name}, {side}: {values}; calls of {repeats}: {counts['calls']}")
        for quantity in self.quantities:
            ask("row", measure=f"{self.name}, {quantity}", side=side, value=sample[quantity], unit=unit_of(quantity))
        return results[-1]

    def values(self, quantity, side):
        return [sample[quantity] for sample in self.samples[side]]

    def ratio(self, quantity, at_most=None, side="libra", peer="plain"):
        """Reports the medians of two sides, and returns their ratio."""
        ours, theirs = (median(self.values(quantity, it)) for it in (side, peer))
        both = f"{side} {ours:.0f} to {peer} {theirs:.0f} {unit_of(quantity)}".strip()
        figure(f"{self.name}, {quantity}, {both}", ours / theirs, at_most=at_most)
        return ours / theirs

    def maximum(self, quantity, at_most=None, side="libra"):
        """Reports a count of the worst turn."""
        figure(f"{self.name}, {quantity}, {side}", max(self.values(quantity, side)), at_most=at_most)

"""Measures how long builds take beside those of commit 28e2b26, each in a fresh clone.

    python3 tests/checks/build_times.py first      # from `cargo dev` to the first answer
    python3 tests/checks/build_times.py rebuild    # `cargo build` after a change of one line in a port

It measures the last commit, not the working tree. Port 8080 must be free. Crates and Spark should be downloaded already.
The exit code is 1 if the limit is missed.
"""

import argparse
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
# Each commit, with the file of a port that gets a new line.
COMMITS = {"28e2b26": "coordinator/src/flight/mod.rs", "HEAD": "coordinator/ports/flight/src/lib.rs"}
REBUILDS = 9


def has_answer():
    url, body = "http://127.0.0.1:8080/api/v1/sessions/default/statements?wait=30", b'{"code": "SELECT * FROM mydata LIMIT 3"}'
    try:
        with urllib.request.urlopen(urllib.request.Request(url, body, {"Content-Type": "application/json"})) as response:
            return json.load(response)["state"] == "succeeded"
    except OSError:
        return False


def first_s(clone):
    began = time.monotonic()
    with subprocess.Popen(["cargo", "dev"], cwd=clone, stdout=subprocess.DEVNULL) as dev:
        try:
            while not has_answer():
                if dev.poll() is not None:
                    raise ChildProcessError("cargo dev has ended")
                time.sleep(1)
            return time.monotonic() - began
        finally:
            dev.send_signal(signal.SIGINT)


def rebuild_s(clone, port, number):
    with open(clone / port, "a") as file:
        file.write(f"const _: u32 = {number};\n")
    # Otherwise this build would wait while the disk writes the files of the previous one.
    os.sync()
    began = time.monotonic()
    subprocess.run(["cargo", "build", "--quiet"], cwd=clone, check=True)
    return time.monotonic() - began


def first_times(clones):
    return [[first_s(clone)] for clone in clones]


def rebuild_times(clones):
    """The clones take turns, because the speed of a machine changes from minute to minute."""
    turns = [[rebuild_s(*pair, number) for pair in zip(clones, COMMITS.values())] for number in range(REBUILDS + 1)]
    # The first turn compiles everything.
    return list(zip(*turns[1:]))


def main():
    measures = {"first": (first_times, 0.75), "rebuild": (rebuild_times, 0.5)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("measure", choices=measures)
    measure, limit = measures[parser.parse_args().measure]
    with tempfile.TemporaryDirectory() as folder:
        clones = [Path(folder, commit) for commit in COMMITS]
        for clone in clones:
            subprocess.run(["git", "clone", "--quiet", CHECKOUT, clone], check=True)
            subprocess.run(["git", "checkout", "--quiet", clone.name], cwd=clone, check=True)
        times = measure(clones)
    for commit, seconds in zip(COMMITS, times):
        print(f"{commit}: {statistics.median(seconds):.1f} s (from {min(seconds):.1f} to {max(seconds):.1f})")
    ratio = statistics.median(times[1]) / statistics.median(times[0])
    print(f"{ratio:.2f} times as long; at most {limit}")
    return ratio > limit


if __name__ == "__main__":
    sys.exit(main())

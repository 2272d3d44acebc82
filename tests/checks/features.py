"""Checks that all debug builds share their features (tests/features), and that a release has none of the tests' features."""

import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
ONLY_FOR_TESTS = {"failpoints", "fuzzing", "safety-switches", "simulation", "test-util"}


def packages(edges, *selection):
    """The packages that a selection compiles, each as `NAME VERSION|FEATURES`."""
    command = ["cargo", "tree", "--locked", "--prefix=none", "--format={p}|{f}", f"--edges={edges}", *selection]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    return {line.removesuffix(" (*)") for line in lines if line}


def problems():
    shared = packages("no-dev", "--package=libra-features", "--package=libra")
    for package in sorted(packages("normal,build,dev", "--workspace") - shared):
        yield f"{package}: only the tests have it with these features; add their dependency to tests/features/Cargo.toml"
    for package in sorted(packages("no-dev")):
        if found := ONLY_FOR_TESTS.intersection(package.split("|")[1].split(",")):
            yield f"{package}: a release must not have {', '.join(sorted(found))}"


found = "\n".join(problems())
print(found or "all debug builds share their features")
sys.exit(bool(found))

"""The connection to `mod.rs`, which has the options, starts servers, and keeps the report."""

import json
import os
import sys
from pathlib import Path
from types import SimpleNamespace

OPTIONS = SimpleNamespace(**json.loads(sys.argv[1]))
SCRATCH = Path(sys.argv[2])
HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[4]

# Whatever else is printed, also by child processes, goes to standard error.
_requests = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
sys.stdout = sys.stderr


def ask(request, **fields):
    """Sends a `Request` of `mod.rs`, and returns the answer."""
    print(json.dumps({request: fields}), file=_requests, flush=True)
    answer = json.loads(sys.stdin.readline())
    assert "error" not in answer, answer["error"]
    return SimpleNamespace(**answer)


def figure(name, value, unit="", at_most=None):
    ask("figure", name=name, value=value, unit=unit, at_most=at_most)


def scaled(count):
    return count * OPTIONS.size // 100


def is_selected(case):
    return not OPTIONS.only or case in OPTIONS.only

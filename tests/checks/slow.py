"""Chooses among the slow tests, which tests/slow.toml lists. `tests/run` calls this.

    slow.py list [WORD]...    the slow tests; with words, those of that turn or with that text in their name
    slow.py due               the slow tests that CI runs for this commit; the reasons go to standard error
    slow.py promises          the tests of the three promises
    slow.py check TESTS.json  shows that each test runs within ten commits; the file is from `cargo nextest list`

A slow test is due in its turn, and if a file of its subject has changed. A test that is not listed always runs.
"""

import dataclasses
import fnmatch
import json
import os
import pathlib
import re
import subprocess
import sys
import tomllib

ROOT = pathlib.Path(__file__).resolve().parents[2]
TABLE = "tests/slow.toml"
TURNS = 10


@dataclasses.dataclass
class SlowTest:
    # The name of a test, or a pattern for the tests of a module, such as `browser::login::*`.
    name: str
    turn: int
    subject: str
    # Patterns of the files that the test is about. `*` also matches `/`.
    files: list


def git(*arguments):
    """The lines that git prints; none if it fails."""
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True).stdout.splitlines()


def slow_tests(text):
    subjects = tomllib.loads(text).get("subject", {})
    return [
        SlowTest(name, turn, subject, rows["files"])
        for subject, rows in subjects.items()
        for name, turn in rows["turns"].items()
    ]


def base():
    """The commit that changes are counted from: LIBRA_TEST_BASE, or the last one that was pushed, or the one before."""
    named = os.environ.get("LIBRA_TEST_BASE", "")
    # For the first push of a branch, GitHub names a commit of zeros.
    if named.strip("0"):
        found = git("merge-base", named, "HEAD")
        return found[0] if found else sys.exit(f"LIBRA_TEST_BASE is `{named}`; it must be a commit of this repository")
    pushed = git("merge-base", "@{upstream}", "HEAD")
    return pushed[0] if pushed and pushed != git("rev-parse", "HEAD") else "HEAD~1"


def own_files(test):
    """Patterns for the Rust files that define the tests of this name."""
    module, _, function = test.name.rpartition("::")
    if function == "*":
        return [f"tests/tests/*/{module.replace('::', '/')}[./]*"]
    return git("grep", "--untracked", "-lF", f"fn {function}(", "--", "*.rs")


def why_due(test, commits, changed=(), is_new=False):
    """Why `test` runs for a commit with this number in the history, or None."""
    if commits % TURNS == test.turn:
        return "it is its turn"
    if is_new:
        return "it is new"
    for pattern in (test.files + own_files(test)) if changed else ():
        for path in fnmatch.filter(changed, pattern):
            return f"{path} has changed"
    return None


def due(tests):
    if git("rev-parse", "--is-shallow-repository") != ["false"]:
        sys.exit("the choice of slow tests needs the whole history of git: run `git fetch --unshallow`, or `tests/run all`")
    since = base()
    commits = int(git("rev-list", "--count", "HEAD")[0])
    changed = git("diff", "--name-only", "--no-renames", since) + git("ls-files", "--others", "--exclude-standard")
    known = {test.name for test in slow_tests("\n".join(git("show", f"{since}:{TABLE}")))}
    print(f"turn {commits % TURNS}; {len(changed)} files have changed since {since}", file=sys.stderr)
    for test in tests:
        if reason := why_due(test, commits, changed, test.name not in known):
            print(f"  {test.name}: {reason}", file=sys.stderr)
            print(test.name)


def check(tests, promises, listed):
    """Plays ten commits that change nothing. Returns what is wrong."""
    cases = [(name, case) for suite in listed["rust-suites"].values() for name, case in suite["testcases"].items()]
    faults = [f"{name} is ignored, so it never runs" for name, case in cases if case["ignored"]]
    names = [name for name, _ in cases] + re.findall(r'is_chosen "(stage::\w+)"', (ROOT / "tests/run").read_text())
    covered = {test.name: set(fnmatch.filter(names, test.name)) for test in tests}
    slow = set().union(*covered.values())
    never = set(slow)
    for commits in range(TURNS):
        chosen = set().union(*(covered[test.name] for test in tests if why_due(test, commits)))
        never -= chosen
        print(f"commit {commits}: {sum(name not in slow for name in names)} fast tests, and {len(chosen)} slow ones")
    # A stage has no fast form: without a row it never runs.
    never |= {name for name in names if name.startswith("stage::")} - slow
    faults += [f"{name} has no turn; turns are 0 to {TURNS - 1}" for name in never]
    faults += [f"no test is called {name}" for name, found in covered.items() if not found]
    tracked = git("ls-files", "--cached", "--others", "--exclude-standard")
    patterns = {(test.subject, pattern) for test in tests for pattern in test.files}
    faults += [f"{subject}: no file is {it}" for subject, it in patterns if not fnmatch.filter(tracked, it)]
    for promise, proofs in promises.items():
        faults += [f"{promise}: {it} must exist and always run" for it in proofs if it in slow or it not in names]
    return sorted(faults)


def main(command="", *arguments):
    text = (ROOT / TABLE).read_text()
    tests = slow_tests(text)
    if command == "list":
        for test in tests:
            if not arguments or any(it == str(test.turn) if it.isdigit() else it in test.name for it in arguments):
                print(test.name)
    elif command == "promises":
        print("\n".join(name for names in tomllib.loads(text)["promises"].values() for name in names))
    elif command == "due":
        due(tests)
    elif command == "check" and len(arguments) == 1:
        listed = json.loads(pathlib.Path(arguments[0]).read_text())
        if faults := check(tests, tomllib.loads(text)["promises"], listed):
            sys.exit("\n".join(f"{TABLE}: {fault}" for fault in faults))
        print(f"each test runs within {TURNS} commits")
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(*sys.argv[1:])

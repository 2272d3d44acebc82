"""Expectations, waits, and the runner of cases."""

import logging
import os
import re
import sys
import time
import traceback

# Tests whose names begin with `long_` give their scripts this last argument.
IS_LONG = sys.argv[-1] == "--long"


def seed():
    """The seed of everything random in a test."""
    return int(os.environ.get("LIBRA_TEST_SEED", 1))


def equal(found, expected, what=""):
    assert found == expected, f"{what}: {found}, not {expected}"


def fails(action, *words):
    """Checks that an action fails with these words. Returns the message on one line."""
    try:
        result = action()
    except Exception as error:
        message = " ".join(str(getattr(error, "output", None) or error).split())
        assert all(word in message for word in words), f"{words}: {message}"
        return message
    raise AssertionError(f"no error with {words}: {result}")


def wait_until(what, look, seconds=180):
    """Returns the first true value of `look`."""
    deadline = time.monotonic() + seconds
    while not (found := look()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(0.1)
    return found


def eventually(look, expected, what, seconds=60):
    """Waits until `look` returns `expected`. A failure shows the last value."""
    deadline = time.monotonic() + seconds
    while (found := look()) != expected and time.monotonic() < deadline:
        time.sleep(0.2)
    equal(found, expected, what)


def long_only(case):
    """Marks a case that `run_cases` runs only in the long form of its script."""
    case.is_long = True
    return case


def run_cases(cases):
    """Runs all cases, prints their times and failures, and ends the process. It fails if no case has run.

    A case is a function, or a tuple of a function and its arguments. LIBRA_TEST_CASES selects cases by a regular expression.
    """
    # PySpark logs the server's stack trace of each error.
    logging.disable()
    passed = []
    try:
        for case in cases:
            function, *arguments = [case] if callable(case) else case
            name = " ".join([function.__name__, *(it for it in arguments[:2] if isinstance(it, str))])
            if hasattr(function, "is_long") and not IS_LONG:
                print(f"only with --long: {name}")
            elif re.search(os.environ.get("LIBRA_TEST_CASES", ""), name):
                passed.append(_passes(name, function, arguments))
    except BaseException:
        traceback.print_exc()
        passed.append(False)
    print(f"{sum(passed)} of {len(passed)} cases passed", flush=True)
    sys.stderr.flush()
    # Threads of the clients would keep this process alive.
    os._exit(0 if passed and all(passed) else 1)


def _passes(name, function, arguments):
    began = time.monotonic()
    try:
        function(*arguments)
    except Exception as error:
        frames = [it for it in traceback.extract_tb(error.__traceback__)[1:] if "site-packages" not in it.filename]
        message = f"{type(error).__name__}: {error} {getattr(error, 'output', '')}".split("JVM stack")[0]
        print(f"FAILED: {name}\n{''.join(traceback.format_list(frames))}{message[:3000]}", flush=True)
        return False
    print(f"ok {time.monotonic() - began:.1f} s: {name}", flush=True)
    return True

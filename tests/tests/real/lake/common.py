"""What the scripts of this folder share. See `../rights/users.py` for their arguments.

LIBRA_TEST_CASES selects cases by a regular expression.
"""

import logging
import os
import re
import sys
import time
import traceback
from pathlib import Path

from libra_kit import DENIED
from libra_kit.users import PORTS, TOKENS, call, check_query_only_reads, remote, rest, session

# PySpark prints the server's stack trace of each error.
logging.disable()
# A script can run again on the same servers.
SCHEMA = f"s{os.getpid()}"
admin, alice = rest("admin"), rest("alice")


def equal(found, expected, what=""):
    assert found == expected, f"{what}: {found}, not {expected}"


def eventually(look, expected, what, seconds=15):
    deadline = time.monotonic() + seconds
    while look() != expected and time.monotonic() < deadline:
        time.sleep(0.2)
    equal(look(), expected, what)


def create_schemas(*catalogs):
    """Alice may create tables there, but does not own the schemas: that would give her all rights."""
    for catalog in catalogs:
        admin(f"CREATE SCHEMA {catalog}.{SCHEMA}")
        admin(f"GRANT CREATE ON SCHEMA {catalog}.{SCHEMA} TO alice")


def authors(table, using):
    """The users in the table's own log, oldest first."""
    if using == "delta":
        return [row.userMetadata for row in session("alice").sql(f"DESCRIBE HISTORY {table}").collect()][::-1]
    return [row[0] for row in alice(f"SELECT summary['libra.user'] FROM {table}.snapshots ORDER BY committed_at")]


def run_cases(cases):
    """Runs all cases, prints the failures, and ends the process. A case is a function and its arguments."""
    failed = 0
    try:
        for function, *arguments in cases:
            name, began = " ".join([function.__name__, *(it for it in arguments[:2] if isinstance(it, str))]), time.monotonic()
            if re.search(os.environ.get("LIBRA_TEST_CASES", ""), name):
                try:
                    function(*arguments)
                    print(f"ok {time.monotonic() - began:.1f} s: {name}", flush=True)
                except Exception as error:
                    failed += 1
                    lines = [it.lineno for it in traceback.extract_tb(error.__traceback__) if it.filename.endswith(sys.argv[0])]
                    print(f"FAILED: {name}, lines {lines}: {str(error).split('JVM stack')[0][:500]}", flush=True)
    except BaseException:
        traceback.print_exc()
        failed += 1
    # Threads of the clients would keep this process alive.
    os._exit(bool(failed))

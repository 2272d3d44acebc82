"""After `ports.py` and a restore into a new cluster, the same users run the same statements with the same tokens.

See `users.py` for the arguments.
"""

import os
import traceback

from libra_kit import DENIED
from libra_kit.users import call, through_all_ports


def is_refused(run, sql):
    try:
        run(sql)
    except Exception as error:
        return DENIED in str(error)
    return False


def main():
    users = through_all_ports()
    # A backup has no state of Spark sessions. The first statement of each user may say so.
    for user in users:
        first = call(user, "POST", "sessions/default/statements?wait=40", {"code": "SELECT * FROM my_salary"})
        assert first["state"] == "succeeded" or first["error"]["errorClass"] == "LIBRA_SESSION_RESET", first
    for alice, bob, reader in zip(users["alice"], users["bob"], users["reader"]):
        assert alice("SELECT * FROM my_salary") == [(10,)]
        # Bob has this right through the group in his token.
        assert bob("SELECT * FROM nightly") == reader("SELECT * FROM nightly") == [("admins",)]
        assert is_refused(bob, "DROP TABLE nightly")
        assert is_refused(reader, "INSERT INTO visits VALUES ('bob')")


try:
    main()
except BaseException:
    traceback.print_exc()
    # Threads of the clients would keep this process alive.
    os._exit(1)
os._exit(0)

"""After `ports.py` and a restore into a new cluster, the same users run the same statements with the same tokens."""

from libra_kit import DENIED, fails, run_cases
from libra_kit.users import api, rest, through_all_ports


def restored_grants_hold_and_can_be_revoked():
    users = through_all_ports()
    # A backup has no state of Spark sessions. The first statement of each user may say so, and a USE ends the refusals.
    for user in users:
        first = api(user).run("SELECT * FROM my_salary")
        assert first["state"] == "succeeded" or first["error"]["errorClass"] == "LIBRA_SESSION_RESET", first
        rest(user)("USE default")
    for alice, bob, reader in zip(users["alice"], users["bob"], users["reader"]):
        assert alice("SELECT * FROM my_salary") == [(10,)]
        # Bob has this privilege through the group in his token.
        assert bob("SELECT * FROM nightly") == reader("SELECT * FROM nightly") == [("admins",)]
        fails(lambda: bob("DROP TABLE nightly"), DENIED)
        fails(lambda: reader("INSERT INTO visits VALUES ('bob')"), DENIED)
    rest("alice")("REVOKE SELECT ON my_salary FROM everyone")
    fails(lambda: rest("bob")("SELECT * FROM my_salary"), DENIED)


run_cases([restored_grants_hold_and_can_be_revoked])

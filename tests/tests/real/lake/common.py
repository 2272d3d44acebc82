"""What the scripts of this directory share. See `libra_kit.users` for their arguments."""

import os

from libra_kit.users import rest, session

# A script can run again on the same servers.
SCHEMA = f"s{os.getpid()}"
admin, alice = rest("admin"), rest("alice")


def create_schemas(*catalogs):
    """Alice may create tables there, but does not own the schemas: that would give her all privileges."""
    for catalog in catalogs:
        admin(f"CREATE SCHEMA {catalog}.{SCHEMA}")
        admin(f"GRANT CREATE ON SCHEMA {catalog}.{SCHEMA} TO alice")


def authors(table, using):
    """The users in the table's own log, oldest first."""
    if using == "delta":
        return [row.userMetadata for row in session("alice").sql(f"DESCRIBE HISTORY {table}").collect()][::-1]
    return [row[0] for row in alice(f"SELECT summary['libra.user'] FROM {table}.snapshots ORDER BY committed_at")]

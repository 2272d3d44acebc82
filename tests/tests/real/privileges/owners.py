"""Tables, views and schemas change their owner. After the arguments of `libra_kit.users` come pairs such as `ice:iceberg`: a
catalog and a format. The old owner has a notebook on each Spark server.
"""

import os
import sys

from libra_kit import DENIED, equal, eventually, fails, run_cases
from libra_kit.users import PORTS, add_user, api, call, rest, session, shell

FORMATS = [it.split(":") for it in sys.argv[5:]]
# Several runs can share a catalog.
SCHEMA = f"s{os.getpid()}"
HOME = f"spark_catalog.{SCHEMA}"
admin, ann, ben, bob = rest("admin"), rest("ann"), rest("ben"), rest("bob")


def owner(name):
    return admin(f"SHOW GRANTS ON {name}")[0][0]


def allowed(user, table):
    return call("admin", "GET", f"privileges/reasons?user={user}&object={table}&privilege=SELECT")["allowed"]


def on_each_server(user):
    """A PySpark session on each Spark server."""
    sessions = {}
    for _ in range(50):
        spark = session(user)
        sessions[spark.conf.get("spark.connect.grpc.binding.port")] = spark
        if len(sessions) == shell("libra admin servers list").count("sc://"):
            return list(sessions.values())
    raise AssertionError(f"sessions only on {list(sessions)}")


def an_ownership_transfer_removes_the_old_owners_access(catalog, using):
    t = f"{catalog}.{SCHEMA}.given_{using}"
    ann(f"CREATE TABLE {t} USING {using} AS SELECT 1 AS id")
    ann(f"GRANT SELECT ON {t} TO bob")
    reads = [lambda: ann(f"SELECT id FROM {t}")]
    for spark in on_each_server("ann"):
        spark.table(t).createOrReplaceTempView("kept")
        reads += [spark.table(t).where("id > 0").cache().collect, spark.table("kept").collect]
    equal([read() for read in reads], len(reads) * [[(1,)]])
    if using != "hive":
        eventually(lambda: api("ann").run(f"SELECT id FROM {t}")["cache"]["hit"], True, "a cache hit")
    equal([allowed("ann", t), allowed("ben", t)], [True, False])
    fails(lambda: bob(f"ALTER TABLE {t} OWNER TO bob"), DENIED)
    equal(ann(f"ALTER TABLE {t} OWNER TO ben"), [])
    for read in reads:
        fails(read, DENIED, "Ask the owner ben")
    equal([allowed("ann", t), allowed("ben", t)], [False, True])
    fails(lambda: ann(f"ALTER TABLE {t} OWNER TO ann"), DENIED)
    ben(f"INSERT INTO {t} VALUES (2)")
    ben(f"ALTER TABLE {t} SET TBLPROPERTIES ('about' = 'it')")
    equal(sorted(bob(f"SELECT id FROM {t}")), [(1,), (2,)])
    equal(ben(f"ALTER TABLE {t} OWNER TO ann"), [])
    equal(owner(t), "ann")


def an_owner_changes_through_each_port():
    t = f"{HOME}.passed"
    ann(f"CREATE TABLE {t} (id INT, name VARCHAR(5)) USING parquet PARTITIONED BY (id) COMMENT 'kept'")
    definition = ann(f"SHOW CREATE TABLE {t}")[0][0].split("TBLPROPERTIES")[0]
    for port in PORTS:
        port("ann")(f"alter table {t} set owner to `ben`")
        equal(owner(t), "ben")
        port("ben")(f"ALTER TABLE {t} OWNER TO USER ann;")
    equal(ann(f"SHOW CREATE TABLE {t}")[0][0].split("TBLPROPERTIES")[0], definition)
    assert "Nothing was changed" in ann(f"ALTER TABLE {t} OWNER TO ann")[0][0]
    fails(lambda: ann(f"ALTER TABLE {t} OWNER TO bne"), "no user `bne`")
    fails(lambda: ann(f"ALTER TABLE {t} OWNER TO GROUP analysts"), "GRANT OWN")
    fails(lambda: admin(f"ALTER TABLE {HOME}.nothing OWNER TO ben"), "TABLE_OR_VIEW_NOT_FOUND")
    fails(lambda: admin("ALTER SCHEMA nothing OWNER TO ben"), "SCHEMA_NOT_FOUND")
    ann(f"ALTER TABLE {t} OWNER TO bob")
    fails(lambda: rest("reader")(f"ALTER TABLE {t} OWNER TO ann"), "reading only")


def a_view_reads_as_its_new_owner():
    t, view = f"{HOME}.below", f"{HOME}.above"
    ann(f"CREATE TABLE {t} USING parquet AS SELECT 1 AS id")
    ann(f"CREATE VIEW {view} AS SELECT * FROM {t}")
    ann(f"GRANT SELECT ON {view} TO bob")
    spark = session("bob")
    spark.table(view).createTempView("kept")
    reads = [lambda: bob(f"SELECT * FROM {view}"), spark.table("kept").collect]
    equal([read() for read in reads], 2 * [[(1,)]])
    for word in ("VIEW", "TABLE"):
        fails(lambda: ann(f"ALTER {word} {view} OWNER TO admins"), DENIED, "only an administrator")
    ann(f"GRANT OWN ON {view} TO ben")
    assert f"GRANT SELECT ON {t} TO ben" in ben(f"ALTER VIEW {view} OWNER TO ben")[0][0]
    for read in reads:
        fails(read, "ben, who owns a view")
    equal(admin(f"ALTER VIEW {view} OWNER TO ann"), [])
    equal([read() for read in reads], 2 * [[(1,)]])


def a_schema_owner_may_access_the_schemas_tables(catalog, using):
    schema = f"{catalog}.{SCHEMA}_{using}"
    admin(f"CREATE SCHEMA {schema}")
    admin(f"CREATE TABLE {schema}.t (id INT) USING {using}")
    fails(lambda: ann(f"ALTER SCHEMA {schema} OWNER TO ann"), DENIED)
    if catalog == "ice":
        # The REST catalog of SeaweedFS cannot alter a schema.
        fails(lambda: admin(f"ALTER SCHEMA {schema} SET PROPERTIES ('about' = 'it')"), "SCHEMA_NOT_FOUND")
        fails(lambda: admin(f"ALTER SCHEMA {schema} OWNER TO ann"), "Use GRANT OWN")
        admin(f"GRANT OWN ON SCHEMA {schema} TO ann")
    else:
        admin(f"ALTER SCHEMA {schema} OWNER TO ann")
    ann(f"DESCRIBE {schema}.t")


def reassign_owned_transfers_every_object_of_a_user():
    secret, peek = f"{HOME}.of_ben", f"{HOME}.peek"
    ben(f"CREATE TABLE {secret} (id INT) USING parquet")
    ben(f"GRANT SELECT ON {secret} TO ann")
    ann(f"CREATE VIEW {peek} AS SELECT * FROM {secret}")
    ben(f"REVOKE SELECT ON {secret} FROM ann")
    admin(f"GRANT OWN ON {HOME}.passed TO ann")

    def owned(user):
        return {row[3] for row in admin(f"SHOW GRANTS FOR USER {user}") if row[1] == "OWN"}

    expected = {f"{HOME}.{name}" for name in ("below", "above", "peek", "passed")}
    expected |= {f"{catalog}.{SCHEMA}{table}_{using}" for catalog, using in FORMATS for table in ("", ".given")}
    equal(owned("ann"), expected)
    equal({it["object"] for it in call("ann", "GET", "privileges/reasons")["reasons"] if it["privilege"] == "OWN"}, expected)
    fails(lambda: ben("REASSIGN OWNED BY ann TO ben"), DENIED)
    shell("libra admin users disable ann")
    fails(lambda: shell("libra admin users reassign-owned ann --to bne 2>&1"), "no user `bne`")
    command = "libra admin users reassign-owned ann --to ben 2>&1"
    # With Ben's privileges, this view would show his table to Ann's readers.
    print(fails(lambda: shell(command), f"VIEW {HOME}.above", f"{peek}. The view was not transferred: it does not work"))
    call("admin", "PATCH", "settings", {"authorization": "report"})
    fails(lambda: shell(command), f"{peek}. The view was not transferred: it does not work")
    # Unless authorization is on, a token for reading may read it, like everybody.
    equal(rest("reader")(f"SELECT * FROM {peek}"), [])
    call("admin", "PATCH", "settings", {"authorization": "on"})
    equal(owner(peek), "ann")
    admin(f"DROP VIEW {peek}")
    print(shell(command))
    equal([owned("ann"), owned("ben")], [set(), expected - {peek} | {secret}])
    equal(bob(f"SELECT * FROM {HOME}.above"), [(1,)])


def cases():
    add_user("ann")
    add_user("ben")
    for catalog in {"spark_catalog", *(catalog for catalog, _ in FORMATS)}:
        admin(f"CREATE SCHEMA {catalog}.{SCHEMA}")
        admin(f"GRANT CREATE ON SCHEMA {catalog}.{SCHEMA} TO ann, ben")
    for catalog, using in FORMATS:
        yield an_ownership_transfer_removes_the_old_owners_access, catalog, using
        yield a_schema_owner_may_access_the_schemas_tables, catalog, using
    yield an_owner_changes_through_each_port
    yield a_view_reads_as_its_new_owner
    yield reassign_owned_transfers_every_object_of_a_user


run_cases(cases())

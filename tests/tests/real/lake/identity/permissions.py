"""The catalog decides, and no cache, view or list gets around it."""

import json
import uuid
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from libra_kit import DENIED, equal, fails, fetch_json, ports, request
from libra_kit.lakehouse import ClusterClient
from world import PAY, RULES, SALARY, column, denied, until


def spark_has_separate_executors_and_the_store_needs_a_key(world):
    applications = f"{world.servers[0].ui}/api/v1/applications"
    [application] = fetch_json("GET", applications)
    equal(sorted(it["id"] for it in fetch_json("GET", f"{applications}/{application['id']}/executors")), ["0", "1", "driver"])
    [file] = column(world.alice, "SELECT file_path FROM hr.pay.files")
    fails(lambda: request("GET", file.replace("s3:/", world.nessie.store_url)), "403")


def a_user_writes_only_their_own_schema_under_their_own_name(name, schema, world):
    user, table = getattr(world, name), f"{schema}.of_{name}"
    user.sql(f"CREATE TABLE {table} AS SELECT id FROM range(0, 4, 1, 4)")
    user.sql(f"MERGE INTO {table} t USING (SELECT id FROM range(3, 5)) s ON t.id = s.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT *")
    user.sql(f"CALL lake.system.rewrite_data_files(table => '{table}', options => map('rewrite-all', 'true'))")
    equal({who for who, _, path, _ in world.nessie.accesses() if f"/of_{name}" in path}, {name}, "the users in Nessie's log")
    for other in {world.alice, world.bob, world.dora, world.admin} - {user}:
        for sql in (f"TABLE {table}", f"INSERT INTO {table} VALUES (9)", f"DROP TABLE {table}", f"CREATE TABLE {table}_2 (id INT)"):
            denied(other, sql)
    equal(column(user, f"TABLE {table}"), [0, 1, 2, 4])


def a_reader_cannot_write(name, world):
    user = getattr(world, name)
    for sql in ("INSERT INTO hr.open VALUES (2)", "DELETE FROM hr.open", "ALTER TABLE hr.open ADD COLUMN more INT", "DROP TABLE hr.open"):
        denied(user, sql)
    denied(user, "INSERT INTO signed.hr.open VALUES (2)")
    equal(user.sql("TABLE hr.open UNION ALL TABLE signed.hr.open"), [[1], [1]])


def a_proxy_has_only_the_permissions_of_its_listed_users(world):
    denied(ClusterClient(world.cluster, world.tokens["hue"]), "TABLE hr.open")
    fails(lambda: ClusterClient(world.cluster, world.tokens["hue"], {"X-Libra-User": "alice"}).sql(PAY), "403")


def each_port_reaches_the_catalog_as_its_user(port, client, world):
    address = world.cluster.nodes[1].addresses[port]
    alice = client(address, "alice", "alice-password" if port == "thrift" else world.tokens["alice"], "default")
    bob = client(address, "bob", world.tokens["bob"], "default")
    equal((alice.run(PAY), bob.run("TABLE hr.open")), (str(SALARY), "1"))
    fails(lambda: bob.run(PAY), DENIED)
    alice.close()
    bob.close()


def concurrent_users_keep_their_identities_on_the_executors(world):
    def work(name, schema):
        user, table = getattr(world, name), f"signed.{schema}.signed_by_{name}"
        user.sql(f"CREATE TABLE {table} AS SELECT id FROM range(0, 8, 1, 8)")
        equal(column(user, f"TABLE {table}"), list(range(8)))

    start = len(world.nessie.accesses())
    with ThreadPoolExecutor() as threads:
        list(threads.map(work, ("alice", "bob", "dora"), ("hr", "sales", "notes")))
    signed = [(who, status) for who, _, path, status in world.nessie.accesses()[start:] if "s3" in path and "sign" in path]
    equal(set(signed), {("alice", "200"), ("bob", "200"), ("dora", "200")})


def a_small_query_never_reads_with_another_users_reader(world):
    """The catalog `signed` sees each request to the store, with its user."""
    query = "SELECT sum(id) FROM signed.hr.open WHERE id > 0"
    # The first run of an executor compiles much, and may give up.
    for _ in range(3):
        world.alice.sql("SELECT max(id + 1) FROM signed.hr.open", cache=False)
    for name in ("alice", "bob", "dora") * 2:
        start = len(world.nessie.accesses())
        equal(getattr(world, name).small_query(query), [[1]])
        signers = {who for who, _, path, _ in world.nessie.accesses()[start:] if "s3" in path and "sign" in path}
        assert signers <= {name}, f"{signers} have signed the requests of {name}"
    for table in ("hr.pay", "signed.hr.pay"):
        equal(world.alice.small_query(f"SELECT salary + 0 FROM {table}"), [[SALARY]])
        denied(world.bob, f"SELECT salary + 0 FROM {table}", cache=False)


def a_view_reads_as_its_reader(world):
    world.alice.sql(f"CREATE OR REPLACE VIEW hr.report AS {PAY}")
    equal(column(world.alice, "TABLE hr.report"), [SALARY])
    assert "hr.pay" in denied(world.bob, "TABLE hr.report")
    denied(world.bob, f"CREATE VIEW sales.copy AS {PAY}")

    # In Spark's own catalog, a view would read with its owner's privileges.
    world.admin.sql("GRANT CREATE ON SCHEMA spark_catalog.default TO alice")
    world.alice.sql(f"CREATE OR REPLACE VIEW spark_catalog.default.report AS {PAY}")
    world.alice.sql("GRANT SELECT ON spark_catalog.default.report TO bob")
    equal(column(world.alice, "TABLE spark_catalog.default.report"), [SALARY])
    assert "hr.pay" in denied(world.bob, "TABLE spark_catalog.default.report")


def a_shared_server_refuses_global_views_and_sparks_cache(world):
    for sql in (f"CREATE GLOBAL TEMPORARY VIEW everybody AS {PAY}", "CACHE TABLE hr.pay", f"CACHE LAZY TABLE kept AS {PAY}"):
        fails(lambda: world.alice.sql(sql), "on a shared server")
    with world.pyspark("alice") as spark:
        pay = spark.table("hr.pay")
        for action in (lambda: pay.createGlobalTempView("everybody"), lambda: pay.persist().count(), lambda: spark.catalog.cacheTable("hr.pay")):
            fails(action, "on a shared server")
        fails(lambda: world.bob.sql("TABLE global_temp.everybody"), "everybody")
        denied(world.bob, PAY)


def cache_level(user, sql, pool):
    ended = user.run(sql, pool=pool)
    assert user.rows_of(ended)
    return ended["cache"].get("level")


def a_cached_result_serves_only_its_user(pool, level, world):
    both_may = f"SELECT id AS in_{pool} FROM hr.open"
    until(f"a hit in {level}", lambda: cache_level(world.alice, PAY, pool) == level)
    denied(world.bob, PAY, pool=pool)
    until(f"a hit in {level}", lambda: cache_level(world.alice, both_may, pool) == level)
    equal(cache_level(world.bob, both_may, pool), None)


def lists_have_only_what_the_catalog_shows_the_user(world):
    def lists(name):
        user = getattr(world, name)
        flight = ports.Adbc(world.cluster.nodes[0].addresses["flight"], name, world.tokens[name], "default")
        with flight.connection as connection:
            objects = connection.adbc_get_objects(catalog_filter="lake", db_schema_filter="hr").read_all().to_pylist()
        return {
            "SQL": user.sql("SHOW TABLES IN hr"),
            "Thrift": user.sql('SHOW JDBC METADATA {"what": "columns", "catalog": "lake", "schema": "hr"}'),
            "Flight SQL": objects,
            "MCP": user.tool("tables", schema="lake.hr"),
            "console": user.page(f"/sql/names?session=unused&in={quote(json.dumps(['lake', 'hr']))}"),
        }

    for name in ("alice", "bob"):
        for port, found in lists(name).items():
            equal(("open" in str(found), "pay" in str(found)), (True, name == "alice"), f"{name}, {port}: {found}")
    equal(column(world.bob, "SHOW SCHEMAS"), ["default", "hr", "sales"])
    for sql in ("DESCRIBE hr.pay", "SHOW CREATE TABLE hr.pay", "TABLE hr.pay.files"):
        denied(world.bob, sql)


def a_revocation_counts_for_the_next_statement_unless_the_pool_allows_staleness(world):
    query = "SELECT id FROM hr.lent"
    with world.pyspark("bob") as spark:
        # Both keep a resolved table, with its vended key.
        frame = spark.table("hr.lent")
        frame.createTempView("borrowed")
        reads = [frame.collect, lambda: frame.filter("id > 0").collect(), lambda: spark.sql("TABLE borrowed").collect()]
        assert all(read() for read in reads)
        until("a hit in Spark", lambda: cache_level(world.bob, query, "default") == "spark")
        until("a hit in the coordinator", lambda: cache_level(world.bob, query, "dashboards") == "coordinator")
        world.nessie.start(RULES)
        equal(cache_level(world.bob, query, "dashboards"), "coordinator")
        denied(world.bob, query)
        for read in reads:
            fails(read, DENIED)
    equal(column(world.alice, query), [1])


def a_catalog_with_an_unsafe_setting_is_refused(catalog, key, world):
    fails(lambda: world.alice.sql(f"TABLE {catalog}.hr.open"), "LIBRA_CATALOG_MISCONFIGURED", key)


def grants_shared_sessions_and_code_on_a_shared_server_are_refused(world):
    fails(lambda: world.admin.sql("GRANT SELECT ON hr.pay TO bob"), "identity")
    fails(lambda: world.cluster.admin("privileges grant SELECT lake.hr.pay --to bob"), "identity")
    fails(lambda: world.cluster.admin("server-groups set default --sharing shared"), "identity")
    fails(lambda: world.erin.sql("SELECT reflect('java.lang.Math', 'abs', -1)"), "identity")
    fails(lambda: world.bob.sql("SET spark.sql.catalog.lake.uri = http://127.0.0.1:1"), "spark.sql.catalog.lake.uri")


def a_read_only_token_cannot_write_what_its_user_may(world):
    reader = ClusterClient(world.cluster, world.cluster.create_token("alice", "--role reader"))
    denied(reader, "DELETE FROM hr.pay")
    equal(column(reader, PAY), [SALARY])


def a_mask_applies_to_what_the_catalog_allows(world):
    world.alice.sql("CREATE OR REPLACE TABLE hr.masked AS TABLE hr.pay")
    # Libra looks the table up as the policy's author.
    administrator = ClusterClient(world.cluster, world.cluster.create_token("admins", "--group stewards"))
    administrator.sql("CREATE POLICY hidden ON hr.masked COLUMN MASK salary USING (0)")
    equal(column(world.alice, "TABLE hr.masked"), [0])
    administrator.sql("DROP POLICY hidden ON hr.masked")


def code_on_an_exclusive_server_has_only_its_users_permissions(world):
    erin = ClusterClient(world.cluster, world.tokens["erin"], {"X-Libra-Client-Session": str(uuid.uuid4())})
    created = erin.run("CREATE TABLE signed.etl.coded AS SELECT reflect('java.lang.Math', 'abs', -1) AS text", pool="own")
    try:
        erin.rows_of(created)
        erin.sql("CACHE TABLE etl.coded", pool="own")
        equal(column(erin, "TABLE etl.coded", pool="own"), ["1"])
        denied(erin, PAY, pool="own")
    finally:
        erin.call("DELETE", f"sessions/{created['sessionId']}")
        # The server belongs to this session.
        world.admin.call("DELETE", "sessions/default.own@erin")

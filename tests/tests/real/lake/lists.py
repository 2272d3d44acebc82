"""All ports list the same catalogs, nested schemas and views, and only what the user may see.

`spark.config` defines the default catalog `files`, and `dead`, which has no server.
"""

import json
from urllib.parse import quote

from libra_kit import DENIED, equal, fails, request, run_cases, wait_until
from libra_kit.users import REST, api, call, flight_connection, rest, shell, tool

CATALOGS = ["db", "dead", "files", "ice", "libra", "spark_catalog"]
VISIBLE = [("ice", "listed.eu", "names", "VIEW"), ("ice", "listed.eu", "pay", "TABLE")]
admin, bob = rest("admin"), rest("bob")


def tree(*path):
    found = json.loads(api("bob").page(f"/sql/names?session=unused&in={quote(json.dumps(path))}"))
    return [(it["name"], it["type"]) for it in found]


def create_objects():
    admin("CREATE SCHEMA hr")
    admin("CREATE SCHEMA ice.listed")
    admin("CREATE SCHEMA ice.listed.eu")
    for table, view in [("pay", "names"), ("hidden", "hidden_view")]:
        admin(f"CREATE TABLE ice.listed.eu.{table} (id INT) USING iceberg")
        admin(f"CREATE VIEW ice.listed.eu.{view} AS SELECT 1 AS id")
    for name in ["pay", "names"]:
        admin(f"GRANT SELECT ON ice.listed.eu.{name} TO bob")


def the_console():
    equal([name for name, _ in tree()], CATALOGS)
    equal([name for name, _ in tree("ice") if name.startswith("listed")], ["listed", "listed.eu"])
    equal(tree("ice", "listed.eu"), [("names", "view"), ("pay", "table")])
    for name in ["pay", "names"]:
        equal(tree("ice", "listed.eu", name), [("id", "int")])


def flight_sql():
    with flight_connection("bob") as connection:
        catalogs = connection.adbc_get_objects(db_schema_filter="listed%").read_all().to_pylist()
    equal(sorted(it["catalog_name"] for it in catalogs), CATALOGS)
    found = []
    for catalog in catalogs:
        for schema in catalog["catalog_db_schemas"]:
            for table in schema["db_schema_tables"]:
                found.append((catalog["catalog_name"], schema["db_schema_name"], table["table_name"], table["table_type"]))
                equal([it["column_name"] for it in table["table_columns"]], ["id"])
    equal(sorted(found), VISIBLE)


def show_jdbc_metadata_lists_only_visible_tables():
    # Tables come before views.
    equal([row[:4] for row in bob('SHOW JDBC METADATA {"what": "tables", "schema": "listed%"}')], VISIBLE[::-1])


def mcp_tools_show_only_visible_tables_with_deltas_parser_installed():
    for schema in ["listed.eu", "ice.listed.eu"]:
        text = tool("bob", "tables", schema=schema)
        assert all(",".join(row) in text for row in VISIBLE) and "hidden" not in text, text
    for table, expected in [("ice.listed.eu.`pay`", "id,int"), ("ice.listed.eu.hidden", DENIED)]:
        text = tool("bob", "describe", table=table)
        assert expected in text, text


def the_cli_resolves_table_names_in_the_sessions_default_catalog():
    for table in ["Bonus", "bonus"]:
        admin(f"CREATE TABLE hr.{table} (id INT) USING iceberg")
    printed = shell("libra admin privileges grant SELECT hr.Bonus --to bob 2>&1")
    assert "Spark" not in printed, printed
    equal([it["object"] for it in call("bob", "GET", "privileges?object=files.hr.Bonus")["grants"]], ["files.hr.`Bonus`"])
    equal(tree("files", "hr"), [("Bonus", "table")])
    shell("libra admin privileges revoke SELECT hr.Bonus --from bob")
    equal(tree("files", "hr"), [])


def an_unreachable_catalog_is_reported_and_other_catalogs_still_work():
    def findings():
        return [line for line in shell("libra admin doctor || true").splitlines() if "cannot use the catalog" in line]

    [finding] = wait_until("the doctor names the catalog", findings)
    assert "catalog dead" in finding, finding
    fails(lambda: request("GET", f"{REST}/actuator/health"), "DOWN")
    request("GET", f"{REST}/actuator/health/readiness").close()
    equal(bob("SELECT count(*) FROM ice.listed.eu.pay"), [(0,)])


run_cases([
    create_objects,
    flight_sql,
    the_console,
    show_jdbc_metadata_lists_only_visible_tables,
    mcp_tools_show_only_visible_tables_with_deltas_parser_installed,
    an_unreachable_catalog_is_reported_and_other_catalogs_still_work,
    the_cli_resolves_table_names_in_the_sessions_default_catalog,
])

"""Lists of tables and columns, through each port and for each kind of user. Counts need only one turn."""

import json
import re
from contextlib import closing
from urllib.parse import quote

import pyarrow as pa
from data import TABLES, VISIBLE
from flightsql import FlightSQLClient
from libra_kit import equal
from measure import CATALOG_CALLS, TIME, Measure
from servers import libra, plain, rows, thrift_server
from TCLIService import ttypes

CATALOG, SCHEMA, TABLE = "spark_catalog", "many", TABLES[0]
PREFIX = "t000"
GET_TABLES, GET_COLUMNS = "Thrift GetTables", "Thrift GetColumns of one table"


def sql_lists(session, visible):
    """Like the next two functions, returns for each request an action and the names that it must find."""

    def column(sql, index):
        return lambda: [row[index] for row in rows(session, sql)]

    # A session's first statement makes calls of its own.
    rows(session, f"DESCRIBE {SCHEMA}.{TABLE}")
    matching = [it for it in visible if it.startswith(PREFIX)]
    return {
        "SHOW TABLES": (column(f"SHOW TABLES IN {SCHEMA}", 1), visible),
        "SHOW TABLES LIKE": (column(f"SHOW TABLES IN {SCHEMA} LIKE '{PREFIX}*'", 1), matching),
        "SHOW TABLE EXTENDED": (column(f"SHOW TABLE EXTENDED IN {SCHEMA} LIKE '{PREFIX}*'", 1), matching),
        "SHOW COLUMNS": (column(f"SHOW COLUMNS IN {SCHEMA}.{TABLE}", 0), ["id"]),
        "DESCRIBE": (column(f"DESCRIBE {SCHEMA}.{TABLE}", 0), ["id"]),
        "catalog.listTables": (lambda: [it.name for it in session.catalog.listTables(SCHEMA, f"{PREFIX}*")], matching),
    }


def thrift_lists(connection, visible):
    client, place = connection.client, (connection.sessionHandle, CATALOG, SCHEMA)

    def column(answer, index):
        equal(answer.status.statusCode, ttypes.TStatusCode.SUCCESS_STATUS, answer.status.errorMessage)
        request, found = ttypes.TFetchResultsReq(answer.operationHandle, maxRows=1_000), []
        while page := client.FetchResults(request).results.columns[index].stringVal.values:
            found += page
        client.CloseOperation(ttypes.TCloseOperationReq(answer.operationHandle))
        return found

    client.GetColumns(ttypes.TGetColumnsReq(connection.sessionHandle, CATALOG, "default", "%"))
    return {
        GET_TABLES: (lambda: column(client.GetTables(ttypes.TGetTablesReq(*place, "%")), 2), visible),
        GET_COLUMNS: (lambda: column(client.GetColumns(ttypes.TGetColumnsReq(*place, TABLE)), 3), ["id"]),
        "Thrift GetColumns of all tables": (lambda: column(client.GetColumns(ttypes.TGetColumnsReq(*place, "%")), 2), visible),
    }


def other_lists(flight, api, visible):
    """Spark does not have these ports. Their peers are the Thrift Server's GetTables and GetColumns."""

    def flight_tables(column, **options):
        info = flight.get_tables(catalog=CATALOG, db_schema_filter_pattern=SCHEMA, **options)
        return flight.do_get(info.endpoints[0].ticket).read_all()[column].to_pylist()

    def flight_columns():
        [schema] = flight_tables("table_schema", table_name_filter_pattern=TABLE, include_schema=True)
        return pa.ipc.read_schema(pa.py_buffer(schema)).names

    def tree(*table):
        path = quote(json.dumps([CATALOG, SCHEMA, *table]))
        return [it["name"] for it in json.loads(api.page(f"/sql/names?session=unused&in={path}"))]

    def mcp_tables():
        pages = [api.tool("tables", schema=f"{CATALOG}.{SCHEMA}")]
        while more := re.match(r"(job-\d+) .* offset (\d+)", pages[-1]):
            pages.append(api.tool("result", jobId=more[1], offset=int(more[2])))
        return re.findall(rf"{CATALOG},{SCHEMA},(\w+),", "\n".join(pages))

    return {
        "Flight SQL, tables": (lambda: flight_tables("table_name"), visible),
        "Flight SQL, columns": (flight_columns, ["id"]),
        "the console's tree, tables": (tree, visible),
        "the console's tree, columns": (lambda: tree(TABLE), ["id"]),
        "MCP, tables": (mcp_tables, visible),
        "MCP, columns": (lambda: re.findall(r"(\w+),int", api.tool("describe", table=f"{SCHEMA}.{TABLE}")), ["id"]),
    }


def lists():
    peers, failures = {}, []
    with plain().session() as session, thrift_server().thrift() as connection:
        for server, requests in [(plain(), sql_lists(session, TABLES)), (thrift_server(), thrift_lists(connection, TABLES))]:
            for name, (action, expected) in requests.items():
                peers[name] = Measure(name, CATALOG_CALLS, TIME)
                peers[name].take(server, lambda: sorted(action()), expected, side="peer")
    ours = libra()
    for user, visible in VISIBLE.items():
        flight = FlightSQLClient(host="127.0.0.1", port=ours.node.flight, token=ours.tokens[user], insecure=True)
        with ours.session(user) as session, ours.thrift(user) as connection, closing(flight):
            requests = sql_lists(session, visible) | thrift_lists(connection, visible) | other_lists(flight, ours.rest(user), visible)
            for name, (action, expected) in requests.items():
                peer = peers.get(name) or peers[GET_TABLES if name.endswith("tables") else GET_COLUMNS]
                measure = Measure(name, CATALOG_CALLS, TIME)
                measure.samples["peer"] = peer.samples["peer"]
                try:
                    measure.take(ours, lambda: sorted(action()), expected, side=user)
                    measure.ratio(CATALOG_CALLS, at_most=3, side=user, peer="peer")
                except Exception as error:
                    failures.append(f"{name}, {user}: {error!r:.500}")
    assert not failures, "\n".join(failures)

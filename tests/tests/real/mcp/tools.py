"""What the tools answer. Arguments after those of `libra_kit.users` select cases."""

import re
import sys
from concurrent.futures import ThreadPoolExecutor

from libra_kit import DENIED, request, run_cases
from libra_kit.users import REST, add_user, api, call, rest, tool

ENDLESS = "SELECT max(xxhash64(id)) FROM range(0, 1000000000000, 1, 1)"


def expect(text, *parts):
    print(text[:400])
    assert all(part in text for part in parts), f"{parts} in {text[:2000]}"
    assert len(text.encode()) <= 32 << 10
    return text


def job_of(text):
    return re.search(r"job-\d+", text)[0]


def privileges():
    for sql in [
        "CREATE SCHEMA my_shop",
        "CREATE TABLE my_shop.orders (id INT COMMENT 'the number', day INT) USING parquet PARTITIONED BY (day) COMMENT 'all sales'",
        "CREATE TABLE my_shop.salaries (id INT) USING parquet",
        "GRANT SELECT ON my_shop.orders TO bob",
    ]:
        expect(tool("admin", "execute", sql=sql), "succeeded")
    # Without a condition, the list also has the 14 system tables.
    for arguments, count in [({}, 15), ({"schema": "my_shop"}, 1), ({"schema": "spark_catalog.my_shop", "like": "%S"}, 1)]:
        listed = expect(tool("bob", "tables", **arguments), f"of {count}.", "\nspark_catalog,my_shop,orders,TABLE,all sales")
    expect(tool("admin", "tables", like="sal%"), "of 1.", "salaries")
    expect(tool("bob", "describe", table="my_shop.orders"), "id,int,the number", "# Partition")
    expect(tool("bob", "describe", table="my_shop.salaries"), DENIED)
    expect(tool("admin", "query", sql="INSERT INTO my_shop.orders VALUES (1, 1)"), DENIED, "This tool only reads")
    expect(tool("admin", "query", {"x-libra-user": "admins"}, sql="DROP TABLE my_shop.orders"), DENIED)
    expect(tool("reader", "execute", sql="SELECT 1"), "reading only")
    assert "execute" not in [it["name"] for it in api("reader").mcp("tools/list", {})["tools"]]
    for user in ("alice", "admin"):
        for name in ("result", "cancel"):
            expect(tool(user, name, jobId=job_of(listed)), "statement-not-found")
    expect(tool("bob", "cancel", jobId=job_of(listed)), "nothing was changed")


def cuts():
    rest("admin")("CREATE TABLE many USING parquet AS SELECT id FROM range(12000)")
    sql = "SELECT id FROM many ORDER BY id"
    # Neither port may get the other's result.
    for _ in range(2):
        first = expect(tool("admin", "query", sql=sql), "rows 1 to 100 of more than 10000", "offset 100", "\nid bigint\n0\n1\n")
        assert api("admin").run(sql)["result"]["rowCount"] == 12000
    assert expect(tool("admin", "result", jobId=job_of(first), offset=9500, rows=1000), "cut after 10000").endswith("\n9999")
    expect(tool("admin", "result", jobId=job_of(first), offset=10001), "0 to 10000")
    expect(tool("bob", "query", sql="SELECT id FROM range(0, 2000000000, 1, 10000)"), "more than 10000")
    expect(tool("bob", "query", sql="SELECT repeat('x', 600) FROM range(100)"), "cut at 32 KiB", "[cut: 100 more characters]")
    values = tool("bob", "query", sql="SELECT :n + 1, NULL, 1.50, array(DATE '2026-01-02')", parameters={"n": 2**53})
    expect(values, '\n9007199254740993,NULL,1.50,"[""2026-01-02""]"')


def long_texts():
    plan = expect(tool("admin", "query", sql="EXPLAIN SELECT id % 7, count(*) FROM many GROUP BY 1"), "one text", "ReadSchema")
    assert "[cut" not in plan and "offset" not in plan
    literal = "x" * 40000
    expect(tool("admin", "execute", sql=f"CREATE VIEW wordy AS SELECT '{literal}' AS a"), "succeeded")
    first = expect(tool("admin", "query", sql="SHOW CREATE TABLE wordy"), "characters 1 to", "For more")
    second = expect(tool("admin", "result", jobId=job_of(first), offset=re.search(r"offset (\d+)", first)[1]), "one text")
    assert f"'{literal}' AS a" in "".join(it.split("\n", 1)[1] for it in (first, second))
    expect(tool("admin", "query", sql="DESCRIBE EXTENDED wordy"), "cut at 7000 characters: SHOW CREATE TABLE")
    struct = "struct<" + ",".join(f"f{it}:int" for it in range(70)) + ">"
    expect(tool("admin", "execute", sql=f"CREATE TABLE wide_struct (s {struct}) USING parquet"), "succeeded")
    expect(tool("admin", "describe", table="wide_struct"), struct)


def arguments():
    for rows in ("2", 2.0):
        expect(tool("bob", "query", sql="FROM range(3)", rows=rows, sessionId="of n8n"), "rows 1 to 2 of 3")
    answer = api("bob").mcp("tools/call", {"name": "query", "arguments": {"sql": "SELECT 1", "limit": 1}})
    expect(answer["content"][0]["text"], "Unknown arguments were ignored: limit.")
    expect(tool("admin", "execute", sql="DROP TABLE many", dryRun=True), "dryRun", "allowed")
    assert rest("admin")("SELECT count(*) FROM many") == [(12000,)]


def secrets():
    add_user("auditor", "--role viewer")
    for sql, parameters in [
        ("SELECT length(?)", ["jdbc:postgresql://db/x?user=u&password=hunter2"]),
        ("SELECT :password, named_struct(:password, 1)", {"password": "hunter2"}),
        ("SELECT int(:password) FROM range(1)", {"password": "hunter2"}),
    ]:
        own = api("bob").run(sql, parameters=parameters)
        assert "hunter2" in str(own.get("result")) or own["error"]["errorClass"] == "CAST_INVALID_INPUT", own
        for path in (f"statements/{own['jobId']}", "statements?limit=1"):
            seen = str(call("auditor", "GET", path))
            assert own["jobId"] in seen and "hunter2" not in seen, seen


def errors():
    expect(tool("bob", "query", sql="SELECT idd FROM range(1)"), "UNRESOLVED_COLUMN", "`id`", "line 1 pos 7")
    expect(tool("bob", "query", sql="SELECT 1 +"), "PARSE_SYNTAX_ERROR", "line 1, pos")
    assert "org.apache" not in expect(tool("bob", "query", sql="SELECT 1 / id FROM range(1)"), "DIVIDE_BY_ZERO")


def repeats():
    insert = {"sql": "INSERT INTO once VALUES (?)", "parameters": [1]}
    expect(tool("admin", "execute", **insert), "has written nothing")
    expect(tool("admin", "execute", sql="CREATE TABLE once (id INT) USING parquet"), "succeeded")
    with ThreadPoolExecutor() as threads:
        (job,) = set(threads.map(lambda _: job_of(tool("admin", "execute", **insert)), range(4)))
    assert expect(tool("admin", "execute", **insert), f"{job} succeeded").startswith("not run again")
    count = "SELECT count(*) AS n FROM once"
    expect(tool("admin", "execute", sql=count), "n bigint\n1")
    for _ in range(2):
        expect(tool("admin", "execute", **insert, again=job), "succeeded")
    for name in ("query", "execute"):
        expect(tool("admin", name, sql=count), "n bigint\n2")
    assert "not run again" not in expect(tool("bob", "execute", **insert), "has written nothing")
    for _ in range(2):
        failed = tool("admin", "execute", sql="INSERT INTO once SELECT int(1 DIV id) FROM range(1)")
        assert expect(failed, "(written: no)", "DIVIDE_BY_ZERO").startswith("job-")
    expect(tool("admin", "execute", sql="DROP TABLE once"), "succeeded")


def meant_repeats():
    def runs(sql):
        assert expect(tool("admin", "execute", sql=sql), "succeeded").startswith("job-")

    expect(tool("admin", "execute", sql="CREATE TABLE later.t (id INT) USING parquet"), "SCHEMA_NOT_FOUND", "has written nothing")
    rest("admin")("CREATE SCHEMA later")
    for sql in ("CREATE TABLE later.t (id INT) USING parquet", "DROP TABLE later.t", "CREATE TABLE later.t (id INT) USING parquet"):
        runs(sql)
    for sql in ("GRANT SELECT ON later.t TO bob", "REVOKE SELECT ON later.t FROM bob", "GRANT SELECT ON later.t TO bob"):
        runs(sql)
    assert rest("bob")("TABLE later.t") == []

    # The connection ends before the answer. So the equal call is a retry, in spite of the write between the two.
    slow = "INSERT INTO later.t SELECT 1 FROM range(1) WHERE reflect('java.lang.Thread', 'sleep', 2000L) = 'null'"
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "execute", "arguments": {"sql": slow}}}
    with request("POST", f"{REST}/mcp", message, api("admin", {"Accept": "text/event-stream"}).headers) as events:
        job = job_of(events.readline().decode())
    assert call("admin", "GET", f"statements/{job}?wait=50")["state"] == "succeeded"
    runs("INSERT INTO later.t VALUES (2)")
    expect(tool("admin", "execute", sql=slow), "not run again", f"{job} succeeded")
    assert sorted(rest("bob")("TABLE later.t")) == [(1,), (2,)]


def limits():
    call("admin", "PUT", "pools/agents", {"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "maxRunSeconds": 1})
    expect(tool("bob", "query", {"x-libra-pool": "agents"}, sql=ENDLESS), "LIBRA_LIMIT_EXCEEDED")
    expect(tool("bob", "query", {"x-libra-pool": "none"}, sql="SELECT 1"), "none", "agents")


def without_plugin():
    expect(tool("admin", "query", sql="CREATE TABLE made (id INT) USING parquet"), "failed", "plug-in")
    assert not rest("admin")("SHOW TABLES")


WITH_PLUGIN = [privileges, cuts, long_texts, arguments, secrets, errors, repeats, meant_repeats, limits]
run_cases([globals()[name] for name in sys.argv[5:]] or WITH_PLUGIN)

"""What the tools answer. The arguments after those of `../rights/users.py` name the cases."""

import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "rights"))
from users import DENIED, call, mcp, rest, tool  # noqa: E402

ENDLESS = "SELECT max(xxhash64(id)) FROM range(0, 1000000000000, 1, 1)"


def expect(text, *parts):
    print(text[:400])
    assert all(part in text for part in parts), f"{parts} in {text[:2000]}"
    assert len(text.encode()) <= 32 << 10
    return text


def job_of(text):
    return re.search(r"job-\d+", text)[0]


def rights():
    for sql in [
        "CREATE SCHEMA my_shop",
        "CREATE TABLE my_shop.orders (id INT COMMENT 'the number', day INT) USING parquet PARTITIONED BY (day) COMMENT 'all sales'",
        "CREATE TABLE my_shop.salaries (id INT) USING parquet",
        "GRANT SELECT ON my_shop.orders TO bob",
    ]:
        expect(tool("admin", "execute", sql=sql), "succeeded")
    for arguments in [{}, {"schema": "my_shop"}, {"schema": "spark_catalog.my_shop", "like": "%S"}]:
        listed = expect(tool("bob", "tables", **arguments), "of 1.", "\nspark_catalog,my_shop,orders,TABLE,all sales")
    expect(tool("admin", "tables", like="sal%"), "of 1.", "salaries")
    expect(tool("bob", "describe", table="my_shop.orders"), "id,int,the number", "# Partition")
    expect(tool("bob", "describe", table="my_shop.salaries"), DENIED)
    expect(tool("admin", "query", sql="INSERT INTO my_shop.orders VALUES (1, 1)"), DENIED, "This tool only reads")
    expect(tool("admin", "query", {"x-libra-user": "admins"}, sql="DROP TABLE my_shop.orders"), DENIED)
    expect(tool("reader", "execute", sql="SELECT 1"), "reading only")
    assert "execute" not in [it["name"] for it in mcp("reader", "tools/list", {})["tools"]]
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
        assert call("admin", "POST", "sessions/default/statements?wait=40", {"code": sql})["result"]["rowCount"] == 12000
    assert expect(tool("admin", "result", jobId=job_of(first), offset=9500, rows=1000), "cut after 10000").endswith("\n9999")
    expect(tool("admin", "result", jobId=job_of(first), offset=10001), "0 to 10000")
    expect(tool("bob", "query", sql="SELECT id FROM range(0, 2000000000, 1, 10000)"), "more than 10000")
    expect(tool("bob", "query", sql="SELECT repeat('x', 600) FROM range(100)"), "cut at 32 KiB", "[cut: 100 more characters]")
    values = tool("bob", "query", sql="SELECT :n + 1, NULL, 1.50, array(DATE '2026-01-02')", parameters={"n": 2**53})
    expect(values, '\n9007199254740993,NULL,1.50,"[""2026-01-02""]"')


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
    fails = "BEGIN INSERT INTO once VALUES (1); INSERT INTO once SELECT int(1 DIV id) FROM range(1); END"
    expect(tool("admin", "execute", sql=fails), "may have changed data")
    expect(tool("admin", "execute", sql=fails), "not run again", "DIVIDE_BY_ZERO")
    expect(tool("admin", "execute", sql="DROP TABLE once"), "succeeded")


def limits():
    call("admin", "PUT", "pools/agents", {"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "maxRunSeconds": 1})
    expect(tool("bob", "query", {"x-libra-pool": "agents"}, sql=ENDLESS), "LIBRA_LIMIT_EXCEEDED")
    expect(tool("bob", "query", {"x-libra-pool": "none"}, sql="SELECT 1"), "none", "agents")


def without_plugin():
    expect(tool("admin", "query", sql="CREATE TABLE made (id INT) USING parquet"), "failed", "plug-in")
    assert not rest("admin")("SHOW TABLES")


for case in sys.argv[5:]:
    globals()[case]()

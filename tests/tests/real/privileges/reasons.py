"""SQL, REST and the console give the same reasons for a privilege, and Spark enforces just these."""

import html
import os
import random
import re
import sys
import urllib.parse

from libra_kit import DENIED, equal, eventually, fails, long_only, request, run_cases, seed, spark_session
from libra_kit.users import PORTS, REST, add_user, api, call, rest, session, shell
from pyspark.sql.functions import udf

TABLE = "spark_catalog.hr.salaries"
ROUNDS = 40
admin, alice, bob = rest("admin"), rest("alice"), rest("bob")


def page(user, path, form=None):
    data = form and urllib.parse.urlencode(form).encode()
    with request("POST" if form else "GET", REST + path, data, api(user, {"Accept": "text/html"}).headers) as response:
        return response.read().decode()


def section(text, name):
    return re.search(f'<section id="{name}">.*?</section>', text)[0]


def succeeds(run, sql):
    try:
        run(sql)
    except RuntimeError as error:
        assert DENIED in str(error), error
        return False
    return True


def compare(user, name):
    """Checks one user's privileges on the table, and returns the kinds of reasons for reading it."""
    in_sql = admin(f"SHOW GRANTS FOR USER {name} ON {TABLE}")
    for privilege, sql in [("MODIFY", f"TRUNCATE TABLE {TABLE}"), ("SELECT", f"SELECT * FROM {TABLE}")]:
        answer = call("admin", "GET", f"privileges/reasons?user={name}&object={TABLE}&privilege={privilege}")
        texts = sorted(it["text"] for it in answer["reasons"])
        equal(sorted(row[4] for row in in_sql if row[1] in (privilege, "OWN", "ALL")), texts)
        equal(succeeds(rest(user), sql), answer["allowed"], f"{sql} with {texts}")
    row = re.search(f'"User">{name}</td>(.*?)</tr>', section(page("admin", f"/table?name={TABLE}"), "readers"))
    equal(sorted(map(html.unescape, re.findall(">([^<]+)<", row[1] if row else ""))), texts)
    return {it["kind"] for it in answer["reasons"]} or {"none"}


@long_only
def privilege_explanations_match_sparks_access_decisions():
    draw, kinds = random.Random(seed()), compare("admin", "admins")
    objects = [TABLE, "spark_catalog.hr", "spark_catalog", "spark_catalog.hr.salaries_2", "spark_catalog.h"]
    names = ["user:bob", "group:analysts", "group:payroll", "everyone", "user:alice"]
    for number in range(ROUNDS):
        if number % 10 == 0:
            shell(f"libra admin groups {'remove' if number % 20 else 'add'} payroll bob")
        privileges = ["SELECT", "UPDATE", "CREATE", "OWN", "ALL"]
        grants = [{"privilege": draw.choice(privileges), "object": it, "to": draw.choice(names)} for it in draw.sample(objects, 2)]
        for grant in grants:
            call("admin", "POST", "privileges", grant)
        owned = draw.choice([[], [], [], [f"TABLE {TABLE}"], ["SCHEMA hr"]])
        for it in owned:
            admin(f"ALTER {it} OWNER TO bob")
        kinds |= compare("bob", "bob")
        for it in owned:
            admin(f"ALTER {it} OWNER TO admins")
        for grant in grants:
            call("admin", "DELETE", "privileges", grant)
    call("admin", "PATCH", "settings", {"authorization": "report"})
    kinds |= compare("bob", "bob")
    call("admin", "PATCH", "settings", {"authorization": "on"})
    equal(kinds, {"administrator", "owner", "grant", "group", "not-enforced", "none"})


def all_privileges_of_a_user_are_listed():
    add_user("cleo", "--group interns")
    for grant in ("CODE TO cleo", "ALL ON 's3a://data/in' TO interns", "ALL ON SCHEMA hr TO cleo"):
        admin(f"GRANT {grant}")
    rest("cleo")("CREATE VIEW hr.hers AS SELECT 1 AS n")
    texts = sorted(it["text"] for it in call("cleo", "GET", "privileges/reasons")["reasons"])
    equal(len(texts), 6, texts)
    for port in PORTS:
        equal(sorted(row[4] for row in port("cleo")("SHOW GRANTS FOR USER cleo")), texts)
    assert all(text in page("cleo", "/privileges/reasons") for text in texts)
    fails(lambda: bob("SHOW GRANTS FOR USER cleo"), DENIED)
    fails(lambda: bob(f"SHOW GRANTS FOR USER cleo ON {TABLE}"), DENIED)
    fails(lambda: call("bob", "GET", f"privileges/reasons?user=cleo&object={TABLE}"), "forbidden")
    assert "cleo" not in page("bob", f"/table?name={TABLE}") + page("bob", "/privileges")
    shell("libra admin users disable cleo")
    answer = call("admin", "GET", f"privileges/reasons?user=cleo&object={TABLE}&privilege=SELECT")
    equal([answer["allowed"], f"Warning: {answer['warnings'][0]}"], [False, admin("SHOW GRANTS FOR USER cleo")[0][4]])


def grant_and_revoke_accept_privilege_aliases():
    def granted():
        return [row[1] for row in alice(f"SHOW GRANTS ON {TABLE} FOR USER bob")]

    admin(f"ALTER TABLE {TABLE} OWNER TO alice")
    for port in PORTS:
        run = port("alice")
        run(f"GRANT ALL PRIVILEGES ON {TABLE} TO bob")
        equal(granted(), ["MODIFY", "SELECT"])
        run(f"REVOKE INSERT, DELETE ON {TABLE} FROM bob")
        run(f"GRANT OWN ON {TABLE} TO bob")
        equal(granted(), ["OWN", "SELECT"])
        equal(run(f"REVOKE ALL ON {TABLE} FROM bob"), [])
        equal(granted(), [])
    # An owner needs no SQL.
    equal(call("alice", "POST", "privileges", {"privilege": "all", "object": TABLE, "to": "analysts"})["privilege"], "ALL")
    fails(lambda: call("alice", "POST", "privileges", {"privilege": "ALL", "object": "spark_catalog.hr", "to": "bob"}), "forbidden")
    fails(lambda: alice(f"REVOKE ALL ON {TABLE} FROM bob"), "LIBRA_NOT_REVOKED", "group analysts")
    shell(f"libra admin privileges revoke ALL {TABLE} --from analysts")
    equal(granted(), [])


def the_console_grants_a_statements_missing_privileges_in_one_click():
    sql = f"CREATE TABLE hr.copy USING parquet AS SELECT * FROM {TABLE}"
    path = "/statements/" + api("bob").run(sql)["jobId"]
    assert "<form" not in section(page("bob", path), "missing")
    form = re.findall('name="(.*?)" value="(.*?)"', section(page("admin", path), "missing"))
    equal([value for name, value in form if name == "privilege"], ["CREATE", "SELECT"])
    fails(lambda: page("bob", "/privileges", form), "403")
    assert "granted now" in page("admin", "/privileges", form)
    bob(sql)
    eventually(lambda: ">bob<" in section(page("admin", "/table?name=hr.copy"), "used"), True, "the writer")
    # The cluster is quiet now, and this statement is much shorter than the time between two looks at Spark.
    admin("DESCRIBE hr.copy")
    eventually(lambda: ">admins<" in section(page("admin", "/table?name=hr.copy"), "used"), True, "the reader")


def a_profile_redacts_values_from_views_and_variables():
    alice(f"INSERT INTO {TABLE} VALUES ('bob', 20)")
    admin(f"CREATE VIEW hr.shown AS SELECT * FROM {TABLE} WHERE name != 'hidden'")
    admin("GRANT SELECT ON hr.shown TO bob")
    bob("DECLARE pin INT DEFAULT 4711")
    sql = "SELECT /*+ MERGE(s) */ * FROM hr.shown s LEFT JOIN range(30) ON id = amount WHERE amount > 15 AND amount < pin"
    job = api("bob").run(sql)["jobId"]
    eventually(lambda: "sort-merge join (left outer)" in page("bob", f"/statements/{job}/profile"), True, "the join")
    details = str(call("bob", "GET", f"statements/{job}/profile")["plan"])
    assert all(it in details for it in ("(amount > 15)", "(amount < …)", "(name = …)")), details


@long_only
def code_in_spark_does_not_inherit_the_token():
    """`mod.rs` has put the token into the environment of the server, whose address follows the tokens."""
    spark = session("admin")
    names = udf(lambda: " ".join(os.environ))
    inherited = spark.range(1).select(names()).first()[0]
    assert "SPARK_HOME" in inherited and "AUTHENTICATE_TOKEN" not in inherited, inherited
    fails(lambda: spark_session(sys.argv[5]).version, "UNAUTHENTICATED")


def a_micro_batch_needs_only_the_privileges_of_its_stream():
    stream = session("bob").readStream.format("rate-micro-batch").option("rowsPerBatch", 3).load()
    query = stream.writeStream.format("noop").trigger(once=True).start()
    query.awaitTermination()
    equal(query.lastProgress["sources"][0]["numInputRows"], 3)


admin("CREATE SCHEMA hr")
admin(f"CREATE TABLE {TABLE} (name STRING, amount INT) USING parquet")
run_cases([
    # PySpark makes a function with the first session of the process.
    code_in_spark_does_not_inherit_the_token,
    a_micro_batch_needs_only_the_privileges_of_its_stream,
    privilege_explanations_match_sparks_access_decisions,
    all_privileges_of_a_user_are_listed,
    grant_and_revoke_accept_privilege_aliases,
    the_console_grants_a_statements_missing_privileges_in_one_click,
    a_profile_redacts_values_from_views_and_variables,
])

"""`libra dev --catalog` on Nessie, with no metastore and no storage key: first as each user, then as a service account."""

import json
import os
import re
import signal
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import parse_qs, quote

from libra_kit import DENIED, HttpError, Rest, equal, fails, fetch_json, run_cases, wait_until
from libra_kit.nessie import Nessie, may_write
from libra_kit.ports import Adbc, PyHive, PySpark
from libra_kit.processes import QUICK_JVM, Process, free_port

DIRECTORY, LIBRA = Path(sys.argv[1]), os.environ["LIBRA_TEST_BIN"]
ADDRESSES = {name: f"127.0.0.1:{free_port()}" for name in ("http", "grpc", "connect", "flight", "livy", "thrift")}
URL = f"http://{ADDRESSES['http']}"
SECRET = "the-secret-of-the-service-account"
tokens, grants = {}, []
nessie = Nessie(DIRECTORY, URL)
variables = dict.fromkeys(["JDK_JAVA_OPTIONS", "SPARK_SUBMIT_OPTS"], " ".join(QUICK_JVM))
dev = Process(DIRECTORY / "dev", [], **variables, **{key: value for key, value in os.environ.items() if key == "LIBRA_CACHE_DIR"})


def start(*options, data="data"):
    stop()
    settings = [f"node.{name}={address}" for name, address in ADDRESSES.items()]
    settings += ["security.authentication=token", "authorization=on", "issuer.token-seconds=3600"]
    dev.command = [LIBRA, "dev", f"--data-dir={data}", f"--catalog={nessie.uri}", *options, *(f"--set=libra.{it}" for it in settings)]
    # Nessie refuses with status 500, which Iceberg would repeat for half a minute.
    dev.command.append("--set=spark.config.spark.sql.catalog.lake.rest.client.max-retries=1")
    dev.start().wait_for_output("Libra is ready")
    tokens["admin"] = (dev.directory / data / "admin-token").read_text().strip()
    for user in ("alice", "bob"):
        tokens[user] = libra("admin", f"admin tokens create --user {user}").split()[-1]


def stop():
    if dev.child:
        dev.child.send_signal(signal.SIGINT)
        equal(dev.child.wait(), 0)
        dev.kill()


def libra(user, arguments, check=True):
    login = {"LIBRA_URL": URL, "LIBRA_ADMIN_ENDPOINT": ADDRESSES["grpc"], "LIBRA_TOKEN": tokens[user]}
    return subprocess.run([LIBRA, *arguments.split()], cwd=DIRECTORY, env=login, stdout=subprocess.PIPE, text=True, check=check).stdout


def sql(user, code):
    return Rest(URL, tokens[user]).sql(code)


def the_catalog_may_start_after_its_issuer():
    start("--catalog-identity=user", f"--spark-port={free_port()}")
    nessie.start([may_write("alice"), may_write("bob", "hr.open")])
    equal(sql("alice", "SHOW SCHEMAS"), [])


def the_catalog_decides_who_loads_and_reads():
    sql("alice", "CREATE SCHEMA hr")
    (DIRECTORY / "rows.csv").write_text("id\n1\n2\n")
    for options in ("hr.pay", "hr.open --mode append", "hr.open --mode append", "hr.pay --mode overwrite"):
        libra("alice", f"load rows.csv --table {options}")
    equal(sql("bob", "SELECT sum(id) FROM hr.open"), [[6]])
    fails(lambda: sql("bob", "SELECT * FROM hr.pay"), DENIED)
    assert {"alice", "bob"} <= {user for user, *_ in nessie.accesses()}


def the_console_and_arrow_clients_need_no_schema_default():
    def names():
        try:
            return Rest(URL, tokens["alice"]).page(f"/sql/names?session=unused&in={quote(json.dumps(['lake', 'hr']))}")
        except HttpError as error:
            # The console does not wait long for a busy Spark.
            equal(error.status, 504, error)

    equal([it["name"] for it in json.loads(wait_until("the console lists the tables", names))], ["open", "pay"])
    for kind, port in ((PySpark, "connect"), (Adbc, "flight")):
        client = kind(ADDRESSES[port], "alice", tokens["alice"], pool="default")
        equal(client.run("SELECT sum(id) FROM hr.pay"), "3")
        client.close()


def a_session_keeps_its_view_and_its_secret_when_spark_dies():
    sql("alice", "CREATE TEMPORARY VIEW v AS SELECT id FROM hr.pay")
    sql("alice", "SET my.password=7")
    os.kill(int(re.search(r"kill -9 (\d+) +# Spark", dev.printed())[1]), signal.SIGKILL)
    dev.wait_for_output("Spark is back")
    equal(sql("alice", "SELECT sum(id), '${my.password}' != '' FROM v"), [[3, True]])
    assert any((dev.directory / "data/shared/keys").iterdir())


def pyhive_begins_in_the_schema_default():
    sql("alice", "CREATE SCHEMA default")
    sql("alice", "CREATE TABLE plain AS SELECT 5 AS id")
    equal(PyHive(ADDRESSES["thrift"], "alice", tokens["alice"], pool="default").run("TABLE plain"), "5")


def the_doctor_misses_no_metastore():
    equal(fetch_json("GET", f"{URL}/actuator/health")["status"], "UP")
    # It warns of the test build.
    report = libra("admin", "admin doctor", check=False)
    assert "1 of 1 node" in report and not re.search("(?m)^problem|metastore|shared directory|own default catalog", report), report


class TokenEndpoint(BaseHTTPRequestHandler):
    """The company's identity provider. For the right secret, it returns a token that Nessie has accepted from alice.

    Like Entra ID, it knows no token exchange. Its tokens expire early, so that Iceberg renews them during the test.
    """

    def do_POST(self):
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        grants.extend(form["grant_type"])
        is_right = form.get("client_secret") == [SECRET] and form["grant_type"] == ["client_credentials"]
        write = next(it for it in nessie.relay.exchanges if it.method == "POST" and it.status == 200)
        self.send_response_only(200 if is_right else 401)
        self.end_headers()
        token = write.headers["authorization"].split()[1]
        self.wfile.write(json.dumps({"access_token": token, "token_type": "bearer", "expires_in": 5}).encode())


def launched_servers_and_batches_log_in_with_the_credential():
    provider = HTTPServer(("127.0.0.1", free_port()), TokenEndpoint)
    threading.Thread(target=provider.serve_forever, daemon=True).start()
    (DIRECTORY / "credential").write_text(f"libra:{SECRET}\n")
    login = f"--set=spark.config.spark.sql.catalog.lake.oauth2-server-uri=http://127.0.0.1:{provider.server_port}"
    start("--catalog-credential=../credential", login, "--elastic", "--set=spark.server-groups.default.min=1", data="service")
    assert "does not list" not in dev.printed(), dev.printed()
    (DIRECTORY / "job.py").write_text("from pyspark.sql import SparkSession as S\nS.builder.getOrCreate().sql('INSERT INTO hr.pay VALUES (4)')")
    libra("admin", "submit --conf spark.cores.max=1 job.py")
    fails(lambda: sql("bob", "SELECT * FROM hr.pay"), DENIED)
    sql("admin", "GRANT SELECT ON hr.pay TO bob")
    equal(sql("bob", "SELECT sum(id) FROM hr.pay"), [[7]])
    for code in ("SET", "SELECT '${spark.sql.catalog.lake.credential}'", "SELECT '${env:CATALOG_CREDENTIAL}'"):
        assert SECRET not in str(Rest(URL, tokens["bob"]).run(code)), code
    equal(set(grants), {"client_credentials"})


def no_file_has_the_credential_or_belongs_to_derby():
    stop()
    equal(subprocess.call(["grep", "-rlF", SECRET, dev.directory]), 1)
    equal([*dev.directory.rglob("metastore*"), *dev.directory.rglob("derby.log")], [])


run_cases([
    the_catalog_may_start_after_its_issuer,
    the_catalog_decides_who_loads_and_reads,
    the_console_and_arrow_clients_need_no_schema_default,
    a_session_keeps_its_view_and_its_secret_when_spark_dies,
    pyhive_begins_in_the_schema_default,
    the_doctor_misses_no_metastore,
    launched_servers_and_batches_log_in_with_the_credential,
    the_doctor_misses_no_metastore,
    no_file_has_the_credential_or_belongs_to_derby,
])

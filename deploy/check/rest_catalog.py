"""Installs the chart with ci/rest-user-values.yaml, beside a Nessie on the node. It has the arguments of kubernetes.py."""

import json
import os
import subprocess

from kubernetes import CHART, DIRECTORY, FEW_CORES, LIBRA, VALUES, create_namespace, log_in, pods, run
from libra_kit import DENIED, Rest, equal, fails, run_cases, spark_session
from libra_kit.nessie import Nessie, may_write
from pyspark.sql.functions import udf

NODE, SERVICE = os.environ["NODE_ADDRESS"], "libra.libra.svc.cluster.local"
tokens = {}


def start_nessie():
    """Pods must reach Nessie and its store. Nothing outside the node's network namespace can."""
    nessie = Nessie(DIRECTORY, f"http://{SERVICE}:8080", settings={"quarkus.http.host": NODE})
    nessie.minio.command[-1] = nessie.minio.command[-1].replace("127.0.0.1", "0.0.0.0")
    nessie.minio.start()
    nessie.settings["nessie.catalog.service.s3.default-options.endpoint"] = nessie.store_url.replace("127.0.0.1", NODE)
    nessie.start([may_write("alice"), may_write("bob", "hr.open")])
    return nessie.direct_uri.replace("127.0.0.1", NODE)


def install():
    create_namespace("sessions")
    run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", "signing-keys")
    run("openssl", "rand", "-hex", "-out", "ticket-keys", "32")
    run("kubectl", "create", "secret", "generic", "libra-issuer", "--from-file=signing-keys", "--from-file=ticket-keys")
    values = {"replicas": 1, "resources": FEW_CORES, "catalog": {"url": start_nessie()}, "config": {"spark": VALUES["config"]["spark"]}}
    values["launch"] = {"serverGroups": {"default": {"max": 1, "config": {"spark.executor.cores": 2}}}}
    run("helm", "install", "libra", str(CHART), "--wait", "-f", f"{CHART}/ci/rest-user-values.yaml", "-f", "-", text=json.dumps(values))
    log_in()
    for user in ("alice", "bob"):
        tokens[user] = run(LIBRA, "admin", "tokens", "create", "--user", user).split()[-1]


def sql(user, code):
    return Rest(os.environ["LIBRA_URL"], tokens[user]).sql(code)


def the_catalog_decides_for_each_user():
    sql("alice", "CREATE SCHEMA hr")
    for table in ("pay", "open"):
        sql("alice", f"CREATE TABLE hr.{table} AS SELECT id FROM range(3)")
    equal(sql("bob", "SELECT sum(id) FROM hr.open"), [[3]])
    fails(lambda: sql("bob", "SELECT * FROM hr.pay"), DENIED)


def the_pods_of_spark_have_no_key_but_share_those_of_sessions():
    text = json.dumps(pods("spark-role"))
    assert '"executor"' in text and "libra-issuer" not in text and "AWS_" not in text, text
    sql("alice", "SET my.password=7")
    assert any((DIRECTORY / "sessions/keys").iterdir())


def a_python_function_runs_in_the_sandbox():
    run(LIBRA, "admin", "privileges", "grant", "PYTHON", "--to", "bob")
    table = spark_session(f"sc://{SERVICE}:15003/;authorization=Bearer%20{tokens['bob']}").table("hr.open")
    for arrow in (False, True):
        equal(sorted(it[0] for it in table.select(udf(lambda it: it * 2, "long", useArrow=arrow)("id")).collect()), [0, 2, 4])

    @udf
    def error_of_listing(_):
        try:
            os.listdir("/var/lib/spark")
        except OSError as error:
            return type(error).__name__

    equal(table.select(error_of_listing("id")).first()[0], "PermissionError")


def the_doctor_finds_no_problem():
    report = subprocess.run([LIBRA, "admin", "doctor"], capture_output=True, text=True, check=False).stdout
    print(report)
    assert "1 of 1 node" in report and "\nproblem" not in report


install()
run_cases([
    the_catalog_decides_for_each_user,
    the_pods_of_spark_have_no_key_but_share_those_of_sessions,
    a_python_function_runs_in_the_sandbox,
    the_doctor_finds_no_problem,
])

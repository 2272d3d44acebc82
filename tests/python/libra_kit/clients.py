"""Clients of the REST API, the endpoint for agents, Livy, Spark Connect, and HDFS."""

import json
import re
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from importlib.util import find_spec
from pathlib import Path

from .checks import wait_until

DENIED = "LIBRA_PERMISSION_DENIED"
_WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class HttpError(Exception):
    """A response with an error `status`. The message has its body."""

    def __init__(self, status, message):
        super().__init__(f"HTTP {status}: {message}")
        self.status = status


class StatementError(RuntimeError):
    """A statement has failed or was cancelled."""


def request(method, url, body=None, headers=None):
    """Returns the open response, or raises `HttpError`. Bytes are sent as a form, any other body as JSON."""
    headers = headers or {}
    if body is not None and not isinstance(body, bytes):
        body, headers = json.dumps(body).encode(), {"Content-Type": "application/json", **headers}
    try:
        return _WITHOUT_PROXY.open(urllib.request.Request(url, body, headers, method=method), timeout=600)
    except urllib.error.HTTPError as error:
        raise HttpError(error.code, f"{method} {url}: {error.read().decode()}") from None


def fetch_json(method, url, body=None, headers=None):
    """The body of the response to a `request`; None if it is empty."""
    with request(method, url, body, headers) as response:
        return json.loads(response.read() or "null")


def has_ended(statement):
    return statement["state"] not in ("queued", "running")


class Rest:
    """One user of the HTTP port at `url`, such as http://127.0.0.1:8080. Each request has the token and the headers."""

    def __init__(self, url, token=None, headers=None):
        self.url = url
        self.headers = ({"Authorization": f"Bearer {token}"} if token else {}) | (headers or {})

    def call(self, method, path, body=None):
        """Calls a path below /api/v1. See `fetch_json`."""
        return fetch_json(method, f"{self.url}/api/v1/{path}", body, self.headers)

    def page(self, path):
        """The text at a path such as /metrics, as a browser gets it."""
        with request("GET", self.url + path, None, self.headers | {"Accept": "text/html, */*"}) as response:
            return response.read().decode()

    def submit(self, sql, wait=0, session="default", **fields):
        """Returns the statement after at most `wait` seconds. `fields` are added to the request."""
        return self.call("POST", f"sessions/{session}/statements?wait={wait}", {"code": sql, **fields})

    def current(self, statement, wait=0):
        return self.call("GET", f"statements/{statement['jobId']}?wait={wait}")

    def cancel(self, statement):
        return self.call("POST", f"statements/{statement['jobId']}/cancel")

    def statements(self, state):
        return self.call("GET", f"statements?state={state}")["statements"]

    def path_of(self, statement):
        """`isSmall` and `reason` from the profile of an ended statement. Empty if there is no profile, or it has no path."""
        try:
            return self.call("GET", f"statements/{statement['jobId']}/profile").get("path") or {}
        except HttpError as error:
            if error.status != 404:
                raise
            return {}

    def small_query(self, sql):
        """Runs a query without the result cache, checks that it has taken the small path, and returns its rows."""
        statement = self.run(sql, cache=False)
        rows, path = self.rows_of(statement), self.path_of(statement)
        assert path.get("isSmall"), f"{sql}: {path}"
        return rows

    def count_small_queries(self):
        """How many statements in this user's history have run a task on the small path."""
        # The history gets Spark's reports with a delay. When it has that of the last statement, it has the earlier ones too.
        last = self.run("SELECT count(*) FROM range(9)", cache=False)
        newest = lambda: self.call("GET", f"sessions/{last['sessionId']}/statements?limit=1")["statements"][0]
        wait_until("Spark's report", lambda: newest().get("usage", {}).get("tasks"))
        count, after = 0, ""
        while after is not None:
            page = self.call("GET", f"statements?limit=1000{after and '&after=' + after}")
            small = [it for it in page["statements"] if it.get("smallQuery") and it["code"] != last["code"]]
            count, after = count + sum(it.get("usage", {}).get("tasks", 0) > 0 for it in small), page.get("next")
        return count

    def ended(self, statement):
        """Waits for the end of a statement, and returns it in any final state."""
        while not has_ended(statement):
            statement = self.current(statement, wait=40)
        return statement

    def run(self, sql, **fields):
        """Returns the ended statement, also if it has failed."""
        return self.ended(self.submit(sql, wait=40, **fields))

    def rows_of(self, statement):
        """Waits for a statement. Returns its rows as lists, or raises `StatementError`."""
        statement = self.ended(statement)
        if statement["state"] != "succeeded":
            raise StatementError(statement.get("error", {}).get("message", statement))
        return statement["result"]["rows"]

    def sql(self, sql, **fields):
        """Runs a statement. See `rows_of`."""
        return self.rows_of(self.run(sql, **fields))

    def mcp(self, method, params):
        """The result of a request to the endpoint for agents."""
        message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        return fetch_json("POST", f"{self.url}/mcp", message, self.headers)["result"]

    def tool(self, name, **arguments):
        """Calls a tool as an agent, waits for its statement, and returns the last text."""
        text = self.mcp("tools/call", {"name": name, "arguments": arguments})["content"][0]["text"]
        if waiting := re.match(r"(job-\d+) is ", text):
            return self.tool("result", jobId=waiting[1], rows=arguments.get("rows"))
        return text


class LivySession:
    """A SQL session on Livy's port at HOST:PORT. `fields` are added to the request that opens it."""

    def __init__(self, address, token, tls=False, **fields):
        self.url, self.headers = f"{'https' if tls else 'http'}://{address}/sessions", {"Authorization": f"Bearer {token}"}
        opened = self.call("POST", body={"kind": "sql", **fields})
        self.url += f"/{opened['id']}"

    def call(self, method, path="", body=None):
        return fetch_json(method, self.url + path, body, self.headers)

    def sql(self, sql):
        """Returns the rows, or raises `StatementError`."""
        number = self.call("POST", "/statements", {"code": sql})["id"]
        output = wait_until(sql, lambda: self.call("GET", f"/statements/{number}")["output"], seconds=1800)
        if output["status"] != "ok":
            raise StatementError(output)
        return output["data"]["application/json"]["data"]


class JdbcShell:
    """Spark's own JDBC driver in a `process`, which ends with its input. `url` begins with sc://."""

    PROGRAM = Path(__file__).with_name("JdbcShell.java")

    def __init__(self, url):
        jars = Path(find_spec("pyspark").origin).with_name("jars")
        # The driver's classes come first, because Spark has older ones with the same names.
        path = ":".join(map(str, [*jars.glob("connect-repl/spark-connect-client-*.jar"), jars / "*"]))
        opens = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.nio", "sun.util.calendar")]
        command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", *opens, "-cp", path, self.PROGRAM, f"jdbc:{url}"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def first_value(self, sql):
        """Returns it as text, or raises `StatementError`."""
        print(sql, file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        if not line or line.startswith("error: "):
            raise StatementError(line or "the JDBC program has ended")
        return line.strip()


class Hdfs:
    """The directory /tables of the HDFS at `url`, through the name node's web server at `web`."""

    name = "hdfs"

    def __init__(self, url, web):
        self.url, self.web = f"{url}/tables", web
        self.as_superuser("", "MKDIRS", permission=777)

    def as_superuser(self, path, operation, method="PUT", **parameters):
        query = "".join(f"&{key}={value}" for key, value in parameters.items())
        return fetch_json(method, f"{self.web}/webhdfs/v1/tables/{urllib.parse.quote(path)}?user.name=hdfs&op={operation}{query}")

    def statuses(self, directory):
        try:
            return self.as_superuser(directory, "LISTSTATUS", "GET")["FileStatuses"]["FileStatus"]
        except HttpError as error:
            assert error.status == 404, error
            return []

    def list(self, directory):
        return [
            (it["pathSuffix"], *((None, None) if it["type"] == "DIRECTORY" else (it["length"], it["modificationTime"])))
            for it in self.statuses(directory)
        ]


def spark_session(url):
    """A new session of PySpark. PySpark is imported only here, because that takes seconds."""
    from pyspark.sql import SparkSession
    from pyspark.sql.connect import session

    # The client of PySpark 4.1 has hung in this finalizer. The server does not need it.
    session.SparkSession.__del__ = lambda _: None
    return SparkSession.builder.remote(url).create()

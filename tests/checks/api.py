"""Tests the REST API against its OpenAPI document: `api.py BIN_DIR SCHEMATHESIS`.

Starts stub-spark and a coordinator in ISOLATED mode, both from BIN_DIR. Schemathesis sends valid and invalid requests,
alone and in sequences. tests/checks/schemathesis.toml defines failures. An error in the coordinator's log is a failure
too. Both servers end with this script, even if it is killed: the stub ends when its standard input closes, and a watchdog
process ends the coordinator in the same way.
"""

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

SETTINGS = pathlib.Path(__file__).with_name("schemathesis.toml")
READY_WITHIN = 60
TOKEN = "a-token-for-this-check-only"
# Random requests for each operation. They follow the document's examples and the boundary values.
EXAMPLES = 10
# Seconds after which a run that hangs fails.
TIME_LIMIT = 1200
WATCHDOG = "trap '' INT TERM HUP; cat >/dev/null; kill -9 \"$1\" 2>/dev/null"


def start_stub(binaries):
    stub = subprocess.Popen(
        [binaries / "stub-spark"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    return stub, json.loads(stub.stdout.readline())["spark"]


def start_libra(binaries, spark, directory):
    log = directory / "libra.log"
    settings = {
        "libra.session.mode": "ISOLATED",
        "libra.session.max-sessions": 100000,
        "libra.node.data-dir": directory / "data",
        "libra.node.http": "127.0.0.1:0",
        "libra.node.grpc": "127.0.0.1:0",
        "libra.security.authentication": "token",
        "spark.remote": spark,
    }
    command = [binaries / "libra", "serve"]
    for key, value in settings.items():
        command += ["--set", f"{key}={value}"]
    env = {key: value for key, value in os.environ.items() if not key.startswith("LIBRA_")}
    env["LIBRA_BOOTSTRAP_TOKEN"] = TOKEN
    with log.open("w") as out:
        libra = subprocess.Popen(command, cwd=directory, env=env, stdout=out, stderr=out)
    watchdog = subprocess.Popen(
        ["bash", "-c", WATCHDOG, "watchdog", str(libra.pid)],
        stdin=subprocess.PIPE,
        start_new_session=True,
    )
    return libra, watchdog, log


def accepts_token(url):
    request = urllib.request.Request(f"{url}/api/v1/me", headers={"Authorization": f"Bearer {TOKEN}"})
    try:
        with urllib.request.urlopen(request, timeout=5) as answer:
            return answer.status == 200
    except urllib.error.HTTPError:
        return False


def address(libra, log):
    deadline = time.monotonic() + READY_WITHIN
    while time.monotonic() < deadline and libra.poll() is None:
        found = re.search(r' ready node_id=1 http="([^"]+)"', log.read_text())
        if found and accepts_token(url := f"http://{found[1]}"):
            return url
        time.sleep(0.05)
    sys.exit(f"libra is not ready:\n{log.read_text()}")


def try_out(schemathesis, url, directory):
    command = [
        schemathesis,
        "--config-file",
        SETTINGS,
        "run",
        f"{url}/api-docs",
        "--continue-on-failure",
        # With two threads, the parser of Python 3.11 sometimes fails inside Hypothesis.
        "--workers=1",
        f"--max-examples={EXAMPLES}",
        f"--seed={os.environ.get('LIBRA_TEST_SEED', '1')}",
        "--request-timeout=20",
        "--generation-database=none",
        "--no-color",
        "--header",
        f"Authorization: Bearer {TOKEN}",
    ]
    # Runs in the temporary directory, because schemathesis leaves files in its working directory.
    return subprocess.run(command, cwd=directory, timeout=TIME_LIMIT, check=False).returncode


def errors_in(log):
    return [line for line in log.read_text().splitlines() if " ERROR " in line or "panicked" in line]


def main(binaries, schemathesis):
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        stub, spark = start_stub(binaries)
        libra, watchdog, log = start_libra(binaries, spark, directory)
        try:
            failed = try_out(schemathesis, address(libra, log), directory)
            alive = libra.poll() is None
            libra.send_signal(signal.SIGTERM)
            libra.wait(timeout=30)
            errors = errors_in(log)
        finally:
            libra.kill()
            libra.wait()
            watchdog.stdin.close()
            stub.stdin.close()
            watchdog.wait()
            stub.wait(timeout=30)
    for line in errors[:20]:
        print(line)
    if not alive:
        print("the coordinator has ended by itself")
    return 1 if failed or errors or not alive else 0


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2])))

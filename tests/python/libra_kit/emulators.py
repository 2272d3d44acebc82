"""Emulators of Azure Storage and Google Cloud Storage. `need_emulators` of the test runner installs them.

    python -m libra_kit.emulators azure|google DIRECTORY PORT

Starts one with the empty container `lake`, prints a line of JSON for `Emulator` of the harness, and runs until it is killed.
"""

import base64
import hmac
import json
import os
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path
from urllib.parse import urlencode
from xml.etree import ElementTree

from .checks import wait_until


class Emulator:
    def __init__(self, port):
        self.port = port

    def send(self, method, path, query, body=None):
        url = f"http://127.0.0.1:{self.port}{path}?{urlencode(query)}"
        with urllib.request.urlopen(urllib.request.Request(url, body, method=method), timeout=120) as answer:
            return answer.read()

    def is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0


class Azurite(Emulator):
    """It has only the Blob API. So Hadoop sees an account without a hierarchical namespace, and renames by copying."""

    ACCOUNT, KEY = "libra", b"a-secret-of-the-tests"
    url = f"abfss://lake@{ACCOUNT}.dfs.core.windows.net"
    # Unlike the class that Hadoop has for abfss, this one can do without TLS.
    file_system = "org.apache.hadoop.fs.azurebfs.AzureBlobFileSystem"
    secret = {"variable": "AZURE_STORAGE_KEY", "setting": "fs.azure.account.key", "value": base64.b64encode(KEY).decode()}

    def start(self):
        options = f"--blobHost 127.0.0.1 --blobPort {self.port} --inMemoryPersistence --disableTelemetry --silent --loose --skipApiVersionCheck"
        accounts = {"AZURITE_ACCOUNTS": f"{self.ACCOUNT}:{self.secret['value']}"}
        node = ["node", "--require", Path(__file__).with_name("azurite_order.js")]
        return subprocess.Popen([*node, os.environ["LIBRA_TEST_AZURITE"], *options.split()], env=os.environ | accounts)

    def settings(self):
        return {
            "fs.abfss.impl": self.file_system,
            # Delta writes its checksums with this. The default one ignores the class above, and tries TLS.
            "spark.sql.streaming.checkpointFileManagerClass": (
                "org.apache.spark.sql.execution.streaming.checkpointing.FileSystemBasedCheckpointFileManager"
            ),
            "fs.azure.always.use.https": "false",
            "fs.azure.abfs.endpoint": f"127.0.0.1:{self.port}",
            "fs.azure.account.hns.enabled": "false",
            "fs.azure.fns.account.service.type": "BLOB",
            "fs.azure.networking.library": "JDK_HTTP_URL_CONNECTION",
        }

    def sas_token(self):
        """A shared access signature for the whole account. The order of the fields is that of the signed text."""
        fields = {"sp": "rwdlac", "ss": "b", "srt": "sco", "st": "", "se": "2999-01-01T00:00:00Z", "sip": "", "spr": "", "sv": "2019-12-12"}
        signature = hmac.digest(self.KEY, "\n".join([self.ACCOUNT, *fields.values(), ""]).encode(), "sha256")
        return {name: value for name, value in fields.items() if value} | {"sig": base64.b64encode(signature)}

    def call(self, method, **query):
        return self.send(method, f"/{self.ACCOUNT}/lake", self.sas_token() | {"restype": "container"} | query)

    def create_container(self):
        self.call("PUT")

    def objects(self, prefix):
        """The name, the size and the version of each object, without the markers of directories."""
        page = ElementTree.fromstring(self.call("GET", comp="list", include="metadata", prefix=prefix))
        assert not page.findtext("NextMarker"), f"{prefix} has more than one page"
        files = [it for it in page.iter("Blob") if it.find("Metadata/hdi_isfolder") is None]
        return [(it.findtext("Name"), int(it.findtext("Properties/Content-Length")), it.findtext("Properties/Etag")) for it in files]


class FakeGcsServer(Emulator):
    """It checks no credentials."""

    url = "gs://lake"
    file_system = "com.google.cloud.hadoop.fs.gcs.GoogleHadoopFileSystem"
    secret = None

    def start(self):
        options = f"-scheme http -backend memory -log-level error -host 127.0.0.1 -port {self.port} -external-url http://127.0.0.1:{self.port}"
        return subprocess.Popen([os.environ["LIBRA_TEST_FAKE_GCS"], *options.split()])

    def settings(self):
        return {
            "fs.gs.storage.root.url": f"http://127.0.0.1:{self.port}/",
            "fs.gs.auth.type": "UNAUTHENTICATED",
            # These four turn off the calls that the emulator does not answer.
            "fs.gs.client.type": "HTTP_API_CLIENT",
            "fs.gs.operation.move.enable": "false",
            "fs.gs.max.requests.per.batch": "1",
            "fs.gs.hierarchical.namespace.folders.enable": "false",
        }

    def create_container(self):
        self.send("POST", "/storage/v1/b", {}, b'{"name": "lake"}')

    def objects(self, prefix):
        """The name, the size and the version of each object, without the markers of directories."""
        page = json.loads(self.send("GET", "/storage/v1/b/lake/o", {"prefix": prefix}))
        assert not page.get("nextPageToken"), f"{prefix} has more than one page"
        return [(it["name"], int(it.get("size", 0)), it["generation"]) for it in page.get("items", []) if not it["name"].endswith("/")]


def emulator(cloud, port):
    """A client of the emulator on this port."""
    return {"azure": Azurite, "google": FakeGcsServer}[cloud](int(port))


def main(cloud, directory, port):
    os.chdir(directory)
    store = emulator(cloud, port)
    process = store.start()
    wait_until("the emulator listens", lambda: process.poll() is not None or store.is_listening(), 120)
    store.create_container()
    catalog = {"type": "jdbc", "uri": f"jdbc:sqlite:{directory}/ice.db?busy_timeout=60000", "warehouse": f"{store.url}/ice"}
    description = {
        "url": store.url,
        "client": [cloud, port],
        "jars": f"{os.environ['LIBRA_TEST_CONNECTORS']}:{os.environ['LIBRA_TEST_LAKE']}",
        "file_system": store.file_system,
        "secret": store.secret,
        "hadoop": store.settings(),
        "spark": {f"spark.sql.catalog.ice.{key}": value for key, value in catalog.items()},
    }
    print(json.dumps(description), flush=True)
    sys.exit(process.wait())


if __name__ == "__main__":
    main(*sys.argv[1:])

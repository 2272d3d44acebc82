"""A receiver of OpenLineage events, over HTTPS. It checks each event with the JSON schemas and the Python client.

  receiver.py PORT CERTIFICATE KEY API_KEY FILE

FILE gets a line of JSON for each event that was accepted. An invalid event is accepted too, but its line is
`{"invalid": REASON}`. Events with the text `unwanted` are refused for good.
"""

import json
import os
import ssl
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import jsonschema_rs
from openlineage.client.event_v2 import InputDataset, Job, OutputDataset, Run, RunEvent, RunState
from openlineage.client.facet_v2 import error_message_run, job_type_job, lifecycle_state_change_dataset, parent_run, sql_job
from openlineage.client.serde import Serde

SCHEMAS = [json.loads(it.read_text()) for it in Path(os.environ["LIBRA_TEST_LINEAGE_SCHEMAS"]).rglob("*.json")]
REGISTRY = jsonschema_rs.Registry([(it["$id"], it) for it in SCHEMAS])
FACETS = {
    "errorMessage": error_message_run.ErrorMessageRunFacet,
    "jobType": job_type_job.JobTypeJobFacet,
    "lifecycleStateChange": lifecycle_state_change_dataset.LifecycleStateChangeDatasetFacet,
    "parent": lambda run, job: parent_run.ParentRunFacet(parent_run.Run(**run), parent_run.Job(**job)),
    "sql": sql_job.SQLJobFacet,
}


def validate(value: dict, url: str) -> None:
    assert any(url.startswith(it["$id"] + "#") for it in SCHEMAS), f"no schema {url}"
    jsonschema_rs.validate({"$ref": url}, value, registry=REGISTRY, validate_formats=True)


def read_facets(facets: dict) -> dict:
    """The client's objects of the standard facets. Their classes refuse unknown and missing fields."""
    read = {}
    for name, facet in facets.items():
        validate(facet, facet["_schemaURL"])
        if name != "libra_run":
            read[name] = FACETS[name](**{key: it for key, it in facet.items() if not key.startswith("_")})
    return read


def check(event: dict) -> None:
    validate(event, "https://openlineage.io/spec/2-0-2/OpenLineage.json#/$defs/RunEvent")
    parts = {
        "eventType": RunState(event["eventType"]),
        "run": Run(**event["run"] | {"facets": read_facets(event["run"]["facets"])}),
        "job": Job(**event["job"] | {"facets": read_facets(event["job"]["facets"])}),
        "inputs": [InputDataset(**it) for it in event["inputs"]],
        "outputs": [OutputDataset(**it | {"facets": read_facets(it.get("facets", {}))}) for it in event["outputs"]],
    }
    read = RunEvent(**{key: it for key, it in event.items() if key != "schemaURL"} | parts)
    assert Serde.to_dict(read)["schemaURL"] == event["schemaURL"]


def main(port: str, certificate: str, key: str, api_key: str, file: str) -> None:
    lock = threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            self.send_response(self.take(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_header("Content-Length", "0")
            self.end_headers()

        def take(self, body: bytes) -> int:
            if self.path != "/api/v1/lineage":
                return 404
            if self.headers["Authorization"] != f"Bearer {api_key}":
                return 401
            if b"unwanted" in body:
                return 422
            try:
                line = json.loads(body)
                check(line)
            except Exception as error:
                line = {"invalid": repr(error)}
            with lock, open(file, "a") as out:
                out.write(json.dumps(line) + "\n")
            return 201

        def log_message(self, *_: object) -> None:
            pass

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    ThreadingHTTPServer.request_queue_size = 64
    server = ThreadingHTTPServer(("127.0.0.1", int(port)), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Checks that the chart refuses an upgrade while a coordinator is down: `chart_upgrade.py CHART WORK_DIR`.

Helm asks a stand-in for Kubernetes, whose only object is the chart's StatefulSet.
"""

import json
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

PODS = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "r-libra"}, "spec": {"replicas": 3}}
KINDS = {
    "v1": ["ConfigMap", "Pod", "Secret", "Service", "ServiceAccount"],
    "apps/v1": ["StatefulSet"],
    "policy/v1": ["PodDisruptionBudget"],
    "networking.k8s.io/v1": ["NetworkPolicy"],
}
ANSWERS = {
    "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
    "/api": {"versions": ["v1"]},
    "/apis": {"groups": [{"name": it.split("/")[0], "versions": [{"groupVersion": it, "version": "v1"}]} for it in KINDS if "/" in it]},
    "/apis/apps/v1/namespaces/ns/statefulsets/r-libra": PODS,
}
for version, kinds in KINDS.items():
    resources = [{"name": f"{kind.lower()}s", "namespaced": True, "kind": kind} for kind in kinds]
    ANSWERS[f"/apis/{version}" if "/" in version else "/api/v1"] = {"groupVersion": version, "resources": resources}


class Kubernetes(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        answer = ANSWERS.get(self.path.split("?")[0])
        self.send_response_only(200 if answer else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(answer or {}).encode())


def main(chart: Path, work: Path) -> None:
    server = HTTPServer(("127.0.0.1", 0), Kubernetes)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cluster = {"name": "it", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
    config = work / "kubeconfig"
    config.touch(0o600)
    config.write_text(json.dumps({"clusters": [cluster], "contexts": [{"name": "it", "context": {"cluster": "it"}}], "current-context": "it"}))
    helm = ["helm", "template", "r", chart, "-n", "ns", "-f", chart / "ci/isolated-values.yaml", "--kubeconfig", config]
    helm += ["--dry-run=server", "--disable-openapi-validation", "--take-ownership"]
    for status, options, refusal in [
        ({"readyReplicas": 3}, ["--is-upgrade"], ""),
        ({"readyReplicas": 2}, ["--is-upgrade"], "only 2 of 3"),
        ({}, ["--is-upgrade"], "only 0 of 3"),
        ({"readyReplicas": 2}, ["--is-upgrade", "--set=upgradeNeedsReadyCoordinators=false"], ""),
        ({}, [], ""),
    ]:
        PODS["status"] = status
        ended = subprocess.run([*helm, *options], text=True, capture_output=True, check=False)
        if bool(ended.returncode) != bool(refusal) or refusal not in ended.stderr:
            sys.exit(f"FAILED: {status} {options}: exit code {ended.returncode}: {ended.stderr}")
    print("  upgrades are refused only while a coordinator is down")


main(Path(sys.argv[1]), Path(sys.argv[2]))

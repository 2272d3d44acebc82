#!/usr/bin/env bash
# Installs the chart on a real Kubernetes, with the images that images.sh has built. Then two users run batches and
# work in a server group there (kubernetes.py). node.sh says what must be installed. SPARK_HOME must name a PySpark, and
# LIBRA_TEST_CLIENTS the venv of tests/clients: `tests/run` puts both into its cache.
#
#   deploy/check/kubernetes.sh path/of/libra [rest-catalog]
#
# `rest-catalog` runs rest_catalog.py instead, with the images of deploy/docs/rest-catalog.md and PySpark 4.1. The node has no
# network, so run `eval "$(tests/lake.sh)"` and a test with Nessie first.
set -euo pipefail
# shellcheck source=deploy/check/tools.sh
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"
# shellcheck source=deploy/check/containers.sh
source "$HERE/containers.sh"
# shellcheck source=deploy/check/node.sh
source "$HERE/node.sh"
libra="$(realpath "${1:?usage: $0 path/of/libra}")"
: "${SPARK_HOME:?must name a PySpark}" "${LIBRA_TEST_CLIENTS:?must name the venv of tests/clients}"
podman_apart
python_tools
on_node "${BASH_SOURCE[0]}" "$libra" "${@:2}"

step "a Kubernetes with one node"
start_node
if [[ "${2:-}" == rest-catalog ]]; then
  for image in whereq/libra-spark:4.1.4-iceberg-rest whereq/libra-with-spark:iceberg-rest; do
    load_image "$image" "docker.io/$image"
  done
  export NODE_ADDRESS PYTHONPATH="$DEPLOY/../tests/python:$SPARK_HOME/.."
  "$LIBRA_TEST_CLIENTS/bin/python" -B "$HERE/rest_catalog.py" "$libra" "$NODE_DIR/check"
  exit
fi
load_image whereq/libra-spark:4.3.0 docker.io/whereq/libra-spark:4.3.0
load_image whereq/libra-with-spark docker.io/whereq/libra-with-spark:latest

"$PYTHON" "$HERE/kubernetes.py" "$libra" "$NODE_DIR/check"

#!/usr/bin/env bash
# Checks the files of deploy/ without running them, in seconds and without root: Dockerfiles and their contexts, YAML,
# shell scripts, the unit of systemd, and the Helm chart with the value sets in its ci/.
#
#   deploy/check/files.sh [path of a libra binary]
#
# With a binary the configurations that the chart renders are read by it. Needs javac and systemd-analyze.
set -euo pipefail
# shellcheck source=deploy/check/tools.sh
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"
libra="${1:-}"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python_tools

step "Dockerfiles"
hadolint "$DEPLOY/Dockerfile" "$DEPLOY/spark/Dockerfile"

step "build contexts"
"$PYTHON" "$HERE/context.py"

step "YAML"
yamllint --strict -c "$HERE/yamllint.yaml" "$DEPLOY"/*.y*ml "$HERE/yamllint.yaml" \
  "$DEPLOY"/helm/libra/{Chart.yaml,values.yaml,ci}

step "compose.yaml"
# Only read here: all that is asked of podman is its version, and it need not be installed.
printf '#!/bin/sh\necho podman version 4.3.1\n' >"$work/podman"
chmod +x "$work/podman"
podman-compose --podman-path "$work/podman" -f "$DEPLOY/compose.yaml" config >"$work/compose.yaml"
LAKE_WAREHOUSE=s3a://lake/tables podman-compose --podman-path "$work/podman" \
  -f "$DEPLOY/compose.yaml" -f "$DEPLOY/compose.lake.yaml" config >"$work/compose.yaml"
[[ "$(grep -c 'warehouse.dir=s3a://lake/tables' "$work/compose.yaml")" == 2 ]] || fail "Spark or its metastore lacks the warehouse"

step "shell scripts"
shellcheck -x --source-path="$DEPLOY/.." "$DEPLOY/release" "$HERE"/*.sh "$DEPLOY"/../{coordinator/spark-plugin/*,tests/jar,tests/runner/*}.sh "$DEPLOY/../tests/run"

step "class archive"
command -v javac >/dev/null || fail "this check needs javac"
"$PYTHON" "$HERE/archive.py" "$work/spark"

step "unit of systemd"
command -v systemd-analyze >/dev/null || fail "this check needs systemd-analyze"
# The binary need not be installed where this runs.
sed 's,^ExecStart=[^ ]*,ExecStart=/bin/true,' "$DEPLOY/systemd/libra.service" >"$work/libra.service"
mkdir "$work/libra.service.d"
cp "$DEPLOY/systemd/launch.conf" "$work/libra.service.d/"
# It exits with 0 whatever it has to say.
systemd-analyze verify "$work/libra.service" 2>&1 | tee "$work/said"
[[ ! -s "$work/said" ]] || fail "systemd-analyze verify has something to say"
systemd-analyze security --offline=true --threshold=15 "$work/libra.service" | tail -n 1

step "Helm chart"
"$PYTHON" "$HERE/chart.py" "$DEPLOY/helm/libra" "$work" ${libra:+"$libra"}
"$PYTHON" "$HERE/chart_upgrade.py" "$DEPLOY/helm/libra" "$work"

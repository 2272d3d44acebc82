#!/usr/bin/env bash
# Builds the images of compose.yaml and of the chart with podman, and tries out each of them by itself.
#
#   deploy/check/images.sh [argument of podman build]...
#
# With LIBRA_BINARY the coordinator's image gets that file instead of a build of its own, which takes
# ten minutes and more. Without a registry of images run bases.sh before.
set -euo pipefail
# shellcheck source=deploy/check/tools.sh
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"
# shellcheck source=deploy/check/containers.sh
source "$HERE/containers.sh"
podman_apart
root="$(dirname "$DEPLOY")"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT

build=("$PODMAN" build --format docker --network host "$@")
libra=()
if [[ -n "${LIBRA_BINARY:-}" ]]; then
  # Stands for the stage of that name.
  install -D "$LIBRA_BINARY" "$work/out/libra"
  install -m 644 /etc/ssl/certs/ca-certificates.crt "$work/out/ca-certificates.crt"
  libra=(--build-context "build=$work")
fi
step "whereq/libra"
"${build[@]}" "${libra[@]}" -f "$DEPLOY/Dockerfile" -t whereq/libra "$root"
step "whereq/libra-spark:4.3.0"
"${build[@]}" -f "$DEPLOY/spark/Dockerfile" -t whereq/libra-spark:4.3.0 "$root"
step "Spark loads its classes from the archive"
"$PODMAN" run --rm --network none -e SPARK_SUBMIT_OPTS=-Xlog:class+load whereq/libra-spark:4.3.0 --version >"$work/classes" 2>&1
grep -q 'deploy.SparkSubmit source: shared objects file' "$work/classes" || fail "it does not: $(grep -v class,load "$work/classes")"
step "whereq/libra-with-spark"
"${build[@]}" "${libra[@]}" -f "$DEPLOY/Dockerfile" --target with-spark --build-arg SPARK_BASE=whereq/libra-spark:4.3.0 \
  -t whereq/libra-with-spark "$root"
"$PODMAN" images --filter reference='whereq/*' --format '{{.Repository}}:{{.Tag}} {{.Size}}'

#!/usr/bin/env bash
# Prints a class path with the jars of Ranger's policy engine that Spark does not have. Needs Maven.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

./jar.sh org.apache.ranger:{ranger-{plugins-common,audit-core,authz-api,common-utils},ugsync-util}:2.9.0 \
  commons-collections:commons-collections:3.2.2

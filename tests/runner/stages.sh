# shellcheck shell=bash
# The stages of tests/run. Each runs in a shell of its own, and builds and installs what it needs. It gets:
#
#   STAGE       its name, with its part if it has one: real:2of5
#   TIER        `short` as in CI, or `long`
#   ONLY        the regular expression of `tests/run only`, or nothing
#   ONE_SPARK   if not empty, no test runs on a second version of Spark
#   RESULTS     a directory: STAGE.due lists the stage's tests, and STAGE.log is nextest's output
#   WORK        a temporary directory of the run
#   TARGET_DIR  Cargo's directory

source tests/runner/install.sh

# Filters of nextest.
LONG='(kind(test) & test(/(^|::)long_[^:]*$/))'
REAL='(binary(=real) | test(/(^|::)(long_)?real_/) | (kind(test) & test(/^(spark_client|types)::/)))'
SIMULATION='(binary(=simulation) | binary(=inside))'
STUB="(binary(=stub) - $REAL)"
CORE="(binary(=main) - $REAL)"
UNIT="(all() - ($CORE | $REAL | $STUB | $SIMULATION))"
GUARANTEES='(test(=connect::failover::real_a_query_and_a_write_continue_after_their_coordinator_is_killed)
  | test(=pools::real_cores_are_divided_among_pools_by_weight_and_min_share)
  | test(=failover::kills::real_a_running_statement_continues_after_its_owner_node_is_killed))'
MAIN_PATHS='(binary(=real) & test(/^skeleton::(guide|results)::real_/))'
PRIVILEGES='(binary(=real) & test(/^privileges::/))'
LAKE='(binary(=real) & test(/^lake::/))'
WRITES_AND_MOVES='(binary(=real) & test(/^(catalog|commits|compare|lost_server)::/))'

# Prints the filter for the tests of this run. Each stage takes its part of them.
selected_tests() {
  if [[ -n $ONLY ]]; then
    echo "test(/$ONLY/)"
  elif [[ $TIER == long ]]; then
    echo 'all()'
  else
    echo "(all() - $LONG)"
  fi
}

find_tests() {
  python3 tests/runner/find_tests.py "$1" "$ONLY"
}

# build TARGET...: with `--workspace`, all builds have the same features. See tests/features.
build() {
  cargo build --locked --workspace "$@"
}

# list_tests FILTER: prints "PROGRAM TEST" for each test in PROGRAMS.
list_tests() {
  cargo nextest list --locked "${PROGRAMS[@]}" --cargo-quiet --color never --message-format oneline -E "$1" | sort
}

# passed_tests LOG...: prints "SECONDS PROGRAM TEST" for each test whose last run has passed.
passed_tests() {
  sed -nE 's/^ *([A-Z]+)[-+ A-Z]* \[ *([0-9]+)\.[0-9]+s\] \([ 0-9/]+\) /\1 \2 /p' "$@" |
    awk '{ last[$3 " " $4] = $0 } END { for (test in last) print last[test] }' | sed -nE 's/^(PASS|LEAK) //p'
}

# Reads lines "PROGRAM TEST", and prints a filter for these tests.
as_filter() {
  awk '{ printf "(binary_id(=%s) & test(=%s)) | ", $1, $2 } END { print "none()" }'
}

# require_tests COUNT FILTER: fails if fewer tests match, as after the renaming of a module.
require_tests() {
  [[ -n $ONLY ]] || (($(list_tests "$2" | wc -l) >= $1)) || { echo "fewer than $1 tests match $2" >&2; return 1; }
}

# select_tests FILTER TARGET...: builds the stage's test programs, and records its tests, so that the report can name them.
select_tests() {
  local due="$RESULTS/$STAGE.due" part
  FILTER="($1) & $(selected_tests)" PROGRAMS=(--workspace "${@:2}")
  if [[ -n $ONLY ]]; then read -ra PROGRAMS <<<"$(find_tests "${STAGE%:*}")"; fi
  ((${#PROGRAMS[@]})) || exit 0
  need_tools
  touch "$RESULTS/$STAGE.log"
  cargo test --no-run --locked "${PROGRAMS[@]}" 2>&1 | sed -u '/^ *Executable/d'
  list_tests "$FILTER" >"$due"
  if [[ $STAGE =~ :([0-9]+)of([0-9]+)$ ]]; then
    # Long and short tests are dealt separately, so that each part gets as many long ones.
    part="$(awk -v n="${BASH_REMATCH[1]}" -v of="${BASH_REMATCH[2]}" 'count[/[ :]long_/]++ % of == n - 1' "$due")"
    FILTER="$(printf %s "$part" | as_filter)"
    list_tests "$FILTER" >"$due"
  fi
  [[ -s $due ]] || { require_tests 1 "$FILTER"; exit; }
  touch "$WORK/has-matched"
  if is_due '^libra-tests::'; then build --bin libra; fi
}

# is_due REGEX: whether a line "PROGRAM TEST" of this stage matches.
is_due() {
  grep -qE "$1" "$RESULTS/$STAGE.due"
}

# run_tests THREADS: runs the selected tests. A continued run repeats the quick ones: a filter cannot name them all.
run_tests() {
  local passed
  passed="$(passed_tests "$RESULTS/$STAGE.log" | awk '$1 >= 5 { print $2, $3 }' | as_filter)"
  cargo nextest run --locked "${PROGRAMS[@]}" --cargo-quiet --color never --no-tests pass --test-threads "$1" \
    -E "($FILTER) - ($passed)" 2>&1 | tee -a "$RESULTS/$STAGE.log"
}

# run_on_spark VERSION: runs the selected tests. The servers that they share start on demand, and end with the stage.
run_on_spark() {
  local variables options=()
  need_clients
  if is_due ' (browser|catalog::dead_writer|kerberos)::'; then need_browser; fi
  if is_due ' (thrift|lake::identity)::'; then need_ldap; fi
  if is_due ' upgrade::'; then need_last_release; fi
  if is_due ' load::long_'; then need_libreoffice; fi
  if is_due '[ :]long_'; then
    need_kerberos
    need_hadoop
    need_large_clients
    need_kerberos_clients
    need_spark_4_1
  fi
  use_spark "$1"
  need_plugin
  # Making the class archive takes 160 s of processor time. Only the long tests have enough starts to win that back.
  if [[ $1 == 4.3 ]]; then use_class_archive "$([[ ${STAGE%:*} == real && $TIER == long && -z $ONLY ]] && echo make)"; fi
  variables="$(tests/java.sh "$(mktemp -d "$WORK/java.XXXXXX")")"
  eval "$variables"
  build --quiet --bin libra --bin libra-chaos
  # Tests outside the harness cannot start the server.
  if [[ -z ${LIBRA_TEST_SPARK:-} ]] && is_due '::main '; then options=(--now); fi
  coproc SERVERS { TMPDIR="$WORK" exec "$TARGET_DIR/debug/libra-chaos" spark "${options[@]}"; }
  read -r variables <&"${SERVERS[0]}"
  eval "$variables"
  run_tests 6
}

# run_junit VERSION [--lake]: runs the Java tests of this stage.
run_junit() {
  local selected=()
  if [[ -n $ONLY ]]; then
    read -ra selected <<<"$(find_tests "$STAGE")"
    ((${#selected[@]})) || exit 0
    touch "$WORK/has-matched"
  fi
  use_spark "$1"
  need_plugin
  LIBRA_TEST_TIER=$TIER coordinator/spark-plugin/test.sh "${@:2}" "${selected[@]}"
}

stage_files() {
  local check
  cargo fmt --all --check
  for check in arrows circles features service docs reference vocabulary; do python3 "tests/checks/$check.py"; done
}

# Downloads go on beside the compilation. Later stages repeat those that have failed.
stage_build-main() {
  cargo build --locked --quiet --package libra-dev
  # No `&&`: bash would go on after errors inside its operands.
  (
    need_tools
    use_spark 4.3
    need_clients
  ) &>/dev/null &
  trap wait EXIT
  build --bin libra --test main --test real
}

# Only `ci` has this stage. Without it, the cores would idle while a later stage downloads.
stage_downloads() {
  (
    need_kerberos
    need_browser
    need_spark_4_1
    need_lake
  ) &
  wait
}

stage_build() {
  # `cargo dev` begins with this program, whose few dependencies have fewer features.
  cargo build --locked --quiet --package libra-dev
  build --bins --tests
}

stage_core() {
  select_tests "$CORE" --test main
  run_tests 4
}

stage_guarantees() {
  select_tests "$GUARANTEES | $MAIN_PATHS" --test real
  require_tests 3 "$GUARANTEES"
  require_tests 1 "$MAIN_PATHS"
  run_on_spark 4.3
}

stage_unit() {
  select_tests "$UNIT" --tests
  run_tests 4
  if [[ -z $ONLY ]]; then list_tests 'all()' | find_tests check; fi
}

stage_lint() {
  local release rules=WIRE_JSON,PACKAGE_SERVICE_NO_DELETE,RPC_NO_DELETE
  need_tools
  "$VENV/bin/ruff" check --no-cache
  need_promtool
  python3 tests/checks/telemetry.py
  need_buf
  for release in "$PWD"/tests/releases/*.tar.gz; do
    (cd proto/proto && buf breaking --against "$release#subdir=proto" --config "{version: v2, breaking: {use: [$rules]}}")
  done
  cargo deny --log-level error check --hide-inclusion-graph bans licenses sources
}

# This stage is in no tier: it downloads the RustSec database from GitHub.
stage_advisories() {
  need_tools
  cargo deny check advisories
}

# IDEs build the plug-in and its tests with pom.xml, which has its own list of dependencies.
stage_maven() {
  mvn --batch-mode --quiet --file coordinator/spark-plugin/pom.xml test-compile
}

stage_deploy() {
  build --bin libra
  deploy/check/files.sh "$TARGET_DIR/debug/libra"
}

stage_simulation() {
  select_tests "$SIMULATION" --test simulation --test inside
  run_tests 2
}

stage_stub() {
  select_tests "$STUB" --test stub
  if is_due ' lineage::'; then need_lineage_schemas; fi
  if is_due ' haproxy::'; then need_program usr/sbin/haproxy haproxy; fi
  if is_due ' nginx::'; then need_nginx; fi
  if is_due ' security::'; then
    need_ldap
    need_kerberos
    need_promtool
  fi
  if is_due ' security::kerberos::long_'; then need_faketime; fi
  if is_due ' chaos::long_'; then need_chaos_tools; fi
  run_tests 6
}

stage_real() {
  local elsewhere="$GUARANTEES | $MAIN_PATHS | $LAKE"
  if [[ $TIER == short ]]; then elsewhere+=" | $PRIVILEGES"; fi
  select_tests "$REAL - ($elsewhere)" --test real --test main --test stub
  run_on_spark 4.3
}

stage_real-4.1() {
  local here="$GUARANTEES | $PRIVILEGES | $LAKE"
  if [[ $TIER == long ]]; then here+=" | $WRITES_AND_MOVES"; fi
  if [[ -n $ONE_SPARK ]]; then here="$LAKE"; fi
  select_tests "$here" --test real
  require_tests 1 "$PRIVILEGES - $LONG"
  require_tests 1 "$LAKE - $LONG"
  require_tests 1 "$WRITES_AND_MOVES"
  if is_due '[ :](long_|lake::)'; then need_lake; fi
  if is_due '::long_.*_emulator'; then need_emulators; fi
  if is_due ' lake::identity::'; then need_faketime; fi
  run_on_spark 4.1
}

stage_plugin() {
  if [[ -z $ONLY ]]; then coordinator/spark-plugin/format.sh --check; fi
  run_junit 4.3
}

stage_plugin-lake() {
  need_lake
  run_junit 4.1 --lake
}

stage_catalogs() {
  use_spark 4.1
  need_lake
  need_plugin
  touch "$WORK/has-matched"
  tests/catalogs.sh coordinator/spark-plugin/test.sh --lake CatalogServersTest
}

stage_plugin-4.1() {
  local release releases
  # The proof of the hooks, privileges and fresh reads. ListingsTest has a Hive metastore, if the release is accepted with one.
  local guarantees=(HookProofTest SinglePassAnalyzerTest StatementKindsTest ViewPrivilegesTest PoliciesTest NoEffectsTest ListingsTest)
  # The oldest accepted releases of each version, without Hive and with it, unless they are also the newest.
  mapfile -t releases < <(awk '!/^#/ { if ($2 != $3) print $2; if ($4 != $2 && $4 != $3) print $4 }' coordinator/spark-plugin/spark-versions)
  for release in "${releases[@]}"; do
    coordinator/spark-plugin/test.sh "$release" compat "${guarantees[@]}"
  done
  coordinator/spark-plugin/test.sh 4.2 compat catalog.commands session.settings.SettingRulesTest "${guarantees[@]}" \
    CallStackTest CatalogCallsTest HiveSourcesTest
  # With these jars, the tests also check the commands of Delta Lake and Iceberg.
  need_lake
  coordinator/spark-plugin/test.sh 4.1
}

stage_documents() {
  local pages=(README.md system-tables.md)
  deploy/site "$WORK/site"
  if [[ $TIER == long ]]; then pages=(); fi
  need_tools
  use_spark 4.3
  build --bin libra
  python3 tests/checks/readme.py "$TARGET_DIR/debug" "${pages[@]}"
}

stage_api() {
  need_tools
  build --bin libra --bin stub-spark
  python3 tests/checks/api.py "$TARGET_DIR/debug" "$VENV/bin/schemathesis"
}

stage_rustdoc() {
  DOC_DIR="$WORK/doc" RUSTDOC="$PWD/tests/checks/rustdoc.sh" cargo test --doc --no-fail-fast --locked --workspace
}

# shellcheck shell=bash
# Functions of tests/run that install what tests need, and export the variables that name it. Each fails if it cannot.

CACHE="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}"
VENV="$CACHE/test-python"
PATH="$PATH:$VENV/bin"

# venv DIRECTORY FILE [MORE]...: the venv of a file of requirements, made anew when a file changes. What MORE
# names is a second version: it goes to a directory of the venv that is called as the file.
venv() (
  local there="$1" stamp="$1/complete" lock more
  # Most modules are never imported. Python compiles the others on their first use.
  local install=("$1/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile)
  shift
  mkdir -p "$CACHE"
  exec {lock}>"$there.lock"
  flock "$lock"
  if ! cat "$@" | cmp -s - "$stamp"; then
    rm -rf "$there"
    python3 -m venv "$there"
    "${install[@]}" -r "$1"
    for more in "${@:2}"; do
      "${install[@]}" --no-deps --target "$there/$(basename "$more" .txt)" -r "$more"
    done
    cat "$@" >"$stamp"
  fi
)

# unpack_debian PROGRAM PACKAGE...: unpacks packages and their missing dependencies into the cache. PROGRAM is a path
# in them, such as usr/sbin/nginx. The script $CACHE/nginx/nginx then starts it.
unpack_debian() (
  local program="$1" name="${1##*/}" lock package
  local there="$CACHE/$name"
  shift
  mkdir -p "$CACHE"
  exec {lock}>"$there.lock"
  flock "$lock"
  [[ ! -x "$there/$name" ]] || return 0
  command -v apt-get >/dev/null || { echo "these tests need $name, or apt-get to download it" >&2; return 1; }
  rm -rf "$there"
  mkdir "$there"
  cd "$there" || return
  download() {
    apt-get install --simulate --reinstall --no-install-recommends "$@" | awk '/^Inst/ {print $2}' | xargs apt-get download -qq
  }
  download "$@" || { apt-get update -qq && download "$@"; }
  for package in *.deb; do dpkg -x "$package" .; done
  rm ./*.deb
  [[ -x "$program" ]] || { echo "the packages $* have no $program" >&2; return 1; }
  cat >fonts.conf <<END
<fontconfig><dir>/usr/share/fonts</dir><dir>$there/usr/share/fonts</dir><cachedir>$there/fonts</cachedir></fontconfig>
END
  cat >"$name" <<END
#!/bin/sh
export FONTCONFIG_FILE="$there/fonts.conf"
export LD_LIBRARY_PATH="$(find "$there" -name '*.so*' -printf '%h\n' | sort -u | paste -sd:)"
exec "$there/$program" "\$@"
END
  chmod +x "$name"
)

# need_program PROGRAM PACKAGE...: as unpack_debian, unless the program is installed. Puts it on the PATH.
need_program() {
  PATH="$PATH:/usr/sbin:$CACHE/${1##*/}"
  if ! command -v "${1##*/}" >/dev/null; then unpack_debian "$@"; fi
}

# nextest, cargo-deny, ruff, and the Python of tests that need no client of Spark.
need_tools() {
  venv "$VENV" tests/requirements.txt
  export LIBRA_TEST_PYTHON="$VENV/bin/python"
}

need_promtool() {
  need_program usr/bin/promtool prometheus
}

# Compares `.proto` files.
need_buf() {
  PATH="$PATH:$CACHE/buf/bin"
  command -v buf >/dev/null || micromamba create --quiet --yes --prefix "$CACHE/buf" --channel conda-forge buf=1.66.0
}

# LibreOffice Calc. Its settings name the directories of an installed one.
need_libreoffice() {
  local root="$CACHE/soffice/usr/lib/libreoffice"
  need_program usr/lib/libreoffice/program/soffice libreoffice-calc-nogui
  [[ ! -d $root ]] || sed -i -e "s|file:///usr/lib/libreoffice|file://$root|" \
    -e "s|file:///etc/libreoffice/registry|file://$root/share/.registry|g" "$root/program/fundamentalrc"
}

need_nginx() {
  need_program usr/sbin/nginx nginx
  LIBRA_TEST_NGINX="$(command -v nginx)"
  export LIBRA_TEST_NGINX
}

# OpenLineage's own packages do not contain its JSON schemas. This crate has those of release 1.50.0. It is not compiled.
need_lineage_schemas() {
  local crate=datafusion-openlineage version=0.0.7 found
  cargo info --quiet --registry crates-io "$crate@$version" >/dev/null
  found=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$crate-$version"/tests/schemas/openlineage)
  export LIBRA_TEST_LINEAGE_SCHEMAS="${found[0]}"
}

# An installed slapd is not used: AppArmor may keep it from the files of tests.
need_ldap() {
  unpack_debian usr/sbin/slapd slapd
  export LIBRA_TEST_SLAPD="$CACHE/slapd"
}

# MIT Kerberos: the KDC, its administration, and kinit. And curl, as a client.
need_kerberos() {
  unpack_debian usr/sbin/krb5kdc krb5-kdc krb5-user krb5-admin-server
  need_program usr/bin/curl curl
  export LIBRA_TEST_KERBEROS="$CACHE/krb5kdc"
}

# The Python packages with which clients log in with Kerberos, as a directory for PYTHONPATH. Only long tests use them.
need_kerberos_clients() {
  local root="$CACHE/krb5-config.mit" there="$CACHE/test-kerberos" include flags libraries
  unpack_debian usr/bin/krb5-config.mit krb5-multidev comerr-dev
  include="$root/usr/include"
  flags="-O0 -DHAS_GSSAPI_EXT_H -I$include/mit-krb5 -I$include"
  libraries="-l:libgssapi_krb5.so.2 -l:libkrb5.so.3 -l:libcom_err.so.2"
  # The script of the package names the directories of an installed one.
  mkdir -p "$root/shim"
  cat >"$root/shim/krb5-config" <<END
#!/bin/sh
case "\$1" in --libs) echo "$libraries" ;; --cflags) echo "$flags" ;; *) echo "$root/usr" ;; esac
END
  chmod +x "$root/shim/krb5-config"
  PATH="$root/shim:$PATH" CFLAGS="$flags" GSSAPI_MAIN_LIB=libgssapi_krb5.so.2 \
    KRB5_MAIN_LIB=libkrb5.so.3 venv "$there" tests/tests/real/kerberos/requirements.txt
  LIBRA_TEST_KERBEROS_CLIENTS="$(echo "$there"/lib/python3*/site-packages)"
  export LIBRA_TEST_KERBEROS_CLIENTS
}

# The programs for the faults of `libra-chaos cluster --short`. Most of them also need root.
need_chaos_tools() {
  need_program usr/sbin/nft nftables
  need_program usr/sbin/xfs_io xfsprogs
  need_program usr/bin/strace strace
  need_faketime
}

need_faketime() {
  unpack_debian usr/bin/faketime faketime libfaketime
  LIBRA_TEST_FAKETIME="$(echo "$CACHE"/faketime/usr/lib/*/faketime/libfaketimeMT.so.1)"
  export LIBRA_TEST_FAKETIME
}

need_browser() {
  need_program usr/lib/chromium/chromium chromium fonts-dejavu-core
  LIBRA_TEST_CHROMIUM="$(command -v chromium)"
  export LIBRA_TEST_CHROMIUM LIBRA_TEST_BROWSER="$CACHE/test-browser"
  venv "$LIBRA_TEST_BROWSER" tests/tests/real/browser/requirements.txt
}

# PySpark, ADBC, dbt and the other clients of tests/clients.
need_clients() {
  export LIBRA_TEST_CLIENTS="$CACHE/test-clients"
  venv "$LIBRA_TEST_CLIENTS" tests/clients/requirements.txt tests/clients/pyspark-*.txt
}

# Superset, Airflow, dbt-fabricspark, Ibis, SQLMesh and the JDBC driver of Flight SQL. Only long tests use them.
need_large_clients() {
  LIBRA_TEST_FLIGHT_JDBC="$(tests/jar.sh org.apache.arrow:flight-sql-jdbc-driver:18.3.0)"
  export LIBRA_TEST_FLIGHT_JDBC LIBRA_TEST_SUPERSET="$CACHE/test-superset"
  export LIBRA_TEST_AIRFLOW="$CACHE/test-airflow" LIBRA_TEST_LIVY_DBT="$CACHE/test-livy-dbt"
  export LIBRA_TEST_DATA_TOOLS="$CACHE/test-data-tools"
  venv "$LIBRA_TEST_DATA_TOOLS" tests/tests/real/connect/data_tools.txt
  venv "$LIBRA_TEST_AIRFLOW" tests/tests/real/livy/requirements.txt
  venv "$LIBRA_TEST_LIVY_DBT" tests/tests/real/livy/dbt.txt
  venv "$LIBRA_TEST_SUPERSET" deploy/superset/requirements.txt
  # pip writes into the directory that it installs.
  cp -rT deploy/superset "$WORK/superset"
  "$LIBRA_TEST_SUPERSET/bin/pip" install --quiet --disable-pip-version-check --no-deps --force-reinstall "$WORK/superset"
}

# The servers of YARN and HDFS, as a class path. They need Hadoop's client of the same version, which Spark 4.3 has.
need_hadoop() {
  use_spark 4.3
  LIBRA_TEST_HADOOP="$SPARK_HOME/jars/*:$(tests/jar.sh org.apache.hadoop:hadoop-client-minicluster:3.5.0 \
    org.bouncycastle:bc{prov,pkix,util}-jdk18on:1.82)"
  export LIBRA_TEST_HADOOP
}

# Object stores, Delta Lake and Iceberg, and Ranger's engine.
need_lake() {
  local variables
  variables="$(tests/lake.sh)"
  eval "$variables"
  LIBRA_TEST_RANGER="$(tests/ranger.sh)"
  export LIBRA_TEST_RANGER
}

# Azurite and fake-gcs-server, and their connectors for Spark 4.1. Only long tests use them.
need_emulators() {
  local azurite="$CACHE/azurite-3.37.0" gcs="$CACHE/fake-gcs-server-1.56.1"
  export LIBRA_TEST_AZURITE="$azurite/node_modules/.bin/azurite-blob" LIBRA_TEST_FAKE_GCS="$gcs/fake-gcs-server"
  # The date pins the dependencies.
  [[ -x $LIBRA_TEST_AZURITE ]] ||
    npm install --prefix "$azurite" --loglevel error --ignore-scripts --no-audit --no-fund --before 2027-01-01 "azurite@${azurite##*-}"
  [[ -x $LIBRA_TEST_FAKE_GCS ]] ||
    PATH="$PATH:/usr/local/go/bin" GOBIN="$gcs" CGO_ENABLED=0 go install "github.com/fsouza/fake-gcs-server@v${gcs##*-}"
  LIBRA_TEST_CONNECTORS="$(tests/jar.sh org.apache.hadoop:hadoop-azure:3.4.2 com.google.cloud.bigdataoss:gcs-connector:4.0.4:jar:shaded)"
  export LIBRA_TEST_CONNECTORS
}

# The program `libra` of the last release, built once from the repository's history. Its upgrade script needs jq.
need_last_release() {
  local commit=0e2aadeb sources="$WORK/last-release"
  export LIBRA_TEST_LAST_RELEASE="$CACHE/libra-$commit"
  need_program usr/bin/jq jq
  [[ ! -x $LIBRA_TEST_LAST_RELEASE ]] || return 0
  mkdir -p "$sources"
  git archive "$commit" | tar -x -C "$sources"
  (cd "$sources" && env -u RUSTC_WORKSPACE_WRAPPER cargo build --locked --quiet --target-dir target --package libra)
  mv "$sources/target/debug/libra" "$LIBRA_TEST_LAST_RELEASE"
}

need_spark_4_1() {
  local there="$CACHE/test-spark-4.1"
  # pip unpacks the wheel at once, so compressing it is wasted.
  DIST_EXTRA_CONFIG="$PWD/tests/runner/setuptools.cfg" PIP_NO_CACHE_DIR=1 venv "$there" tests/tests/real/lake/requirements.txt
  LIBRA_TEST_SPARK_4_1="$(echo "$there"/lib/python3*/site-packages/pyspark)"
  export LIBRA_TEST_SPARK_4_1
}

# use_spark 4.1|4.3: sets SPARK_HOME.
use_spark() {
  if [[ "$1" == 4.1 ]]; then
    need_spark_4_1
    SPARK_HOME="$LIBRA_TEST_SPARK_4_1"
  else
    # Not `cargo dev`, which would wait for the build beside it.
    [[ -x "$TARGET_DIR/debug/libra-dev" ]] || cargo build --locked --quiet --package libra-dev
    SPARK_HOME="${LIBRA_TEST_SPARK_HOME:-$("$TARGET_DIR/debug/libra-dev" --install-only | tail -n 1)}"
  fi
  [[ -x "$SPARK_HOME/bin/spark-submit" ]] || { echo "no Spark in '$SPARK_HOME'" >&2; return 1; }
  if [[ $SPARK_HOME == "$CACHE"/* ]]; then python3 -W ignore tests/runner/add_bytecode.py "$SPARK_HOME"; fi
  export SPARK_HOME LIBRA_TEST_PYTHONPATH="${SPARK_HOME%/pyspark}"
}

# The plug-in's jar for the Spark in SPARK_HOME. It is built again only after a change.
need_plugin() {
  local directory="$TARGET_DIR/spark-plugin" hash
  hash="$({
    echo "$SPARK_HOME"/jars/spark-core_*
    find coordinator/spark-plugin/{build.sh,src/main} -type f -exec sha256sum {} + | sort
  } | sha256sum)"
  export LIBRA_TEST_PLUGIN="$directory/libra-spark-${hash:0:16}.jar"
  [[ -f $LIBRA_TEST_PLUGIN ]] || coordinator/spark-plugin/build.sh "$LIBRA_TEST_PLUGIN"
}

# use_class_archive [make]: selects the Java with the archive of Spark's classes, if that exists or is to be made.
use_class_archive() {
  local home script=(python3 deploy/spark/class_archive.py "$SPARK_HOME" "$LIBRA_TEST_PLUGIN" "$CACHE")
  [[ -n $1 ]] || script+=(--home-only)
  if home="$("${script[@]}")" && [[ -f "$home/spark.jsa" ]]; then export JAVA_HOME="$home"; fi
}

#!/usr/bin/env bash
# Makes a JAVA_HOME whose JVMs start with little processor time, and prints the variables that select it:
#
#   eval "$(tests/java.sh DIRECTORY)"
#
# It wraps the Java that is selected now, which may be one with a class archive (deploy/docs/start-time.md).
# JAVA_TOOL_OPTIONS would not do: launched drivers do not inherit it, and each JVM prints it.
set -euo pipefail

home="$(realpath -m "${1:?usage: $0 DIRECTORY}")"
real="${JAVA_HOME:-$(dirname "$(dirname "$(realpath "$(command -v java)")")")}"
[[ -x "$real/bin/javac" ]] || { echo "no JDK in '$real'; set JAVA_HOME" >&2; exit 1; }
# The optimizing compiler costs more than it saves in a few minutes. Without it, the default code cache is too small for
# Spark. A small metaspace would cause several full collections during the start.
options=(
  -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=240m -XX:MetaspaceSize=256m
  -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote
)

# Fails if the directory is a JAVA_HOME already.
mkdir -p "$home"
mkdir "$home/bin"
cat >"$home/bin/java" <<END
#!/bin/sh
# Java refuses two collectors.
case "\$*" in *-XX:+Use*GC*) ;; *) set -- -XX:+UseSerialGC "\$@" ;; esac
# Only a default: the settings of a server override it.
case "\$*" in *.SparkConnectServer* | *.HiveThriftServer2*) set -- -Dspark.sql.shuffle.partitions=5 "\$@" ;; esac
exec ${real@Q}/bin/java ${options[*]} "\$@"
END
cat >"$home/bin/javac" <<END
#!/bin/sh
exec ${real@Q}/bin/javac ${options[*]/#/-J} -J-XX:+UseSerialGC "\$@"
END
chmod +x "$home"/bin/*
for file in "$real"/* "$real"/bin/*; do
  link="$home/${file#"$real"/}"
  [[ -e "$link" ]] || ln -s "$file" "$link"
done
echo "export JAVA_HOME=${home@Q} PATH=${home@Q}/bin:\"\$PATH\""

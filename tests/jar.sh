#!/usr/bin/env bash
# Prints a class path with jars that tests need. Maven downloads the missing ones, all in one run.
#
#   tests/jar.sh GROUP:ARTIFACT:VERSION[:jar:CLASSIFIER]...
set -euo pipefail

: "${1:?usage: $0 GROUP:ARTIFACT:VERSION...}"
directory="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}/jars"
class_path='' missing=''
for artifact; do
  IFS=: read -r group name version _ classifier <<<"$artifact"
  file="$(tr : - <<<"${artifact#*:}").jar"
  class_path+="${class_path:+:}$directory/$file"
  [[ -f "$directory/$file" ]] || missing+="<artifactItem><groupId>$group</groupId><artifactId>$name</artifactId>
    <version>$version</version><classifier>$classifier</classifier><destFileName>$file</destFileName></artifactItem>"
done
if [[ -n $missing ]]; then
  mkdir -p "$directory"
  new="$(mktemp -d "$directory/new.XXXXXX")"
  trap 'rm -rf "$new"' EXIT
  cat >"$new/pom.xml" <<END
<project>
  <modelVersion>4.0.0</modelVersion><groupId>org.libra</groupId><artifactId>jars</artifactId><version>0</version>
  <build><plugins><plugin>
    <artifactId>maven-dependency-plugin</artifactId><configuration><artifactItems>$missing</artifactItems></configuration>
  </plugin></plugins></build>
</project>
END
  # Maven can end with control characters and no line break. `awk` ends that line, so that the caller's output begins a new one.
  mvn --batch-mode --quiet --file "$new/pom.xml" dependency:copy -DoutputDirectory="$new" 2>&1 | awk 1 >&2
  mv "$new"/*.jar "$directory"
fi
echo "$class_path"

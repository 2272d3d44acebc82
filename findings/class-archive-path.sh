#!/usr/bin/env bash
# Java 17 takes no classes from a class archive if the path of their jar has a blank.
#
# Seen with OpenJDK 17.0.15 on Linux. Java 25 takes them.
# Expected: the class comes from the archive, or Java warns.
# Seen: it comes from the jar, without a warning.
#
# Fails if that changes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
echo 'class Main { public static void main(String[] args) {} }' >Main.java
echo Main >classes
javac Main.java
source_of_class() {
  jar --create --file "$1" Main.class
  java -Xshare:dump -XX:SharedClassListFile=classes -XX:SharedArchiveFile=main.jsa -cp "$work/$1" >/dev/null
  java -XX:SharedArchiveFile=main.jsa -Xlog:class+load -cp "$work/$1" Main
}
source_of_class ab.jar | grep ' Main source: shared objects file'
source_of_class 'a b.jar' | grep ' Main source: file:'

#!/usr/bin/env bash
# Google's Cloud Storage connector 4.0.4 cannot start with the default settings of Hadoop 3.5.0.
#
# Hadoop 3.5 has a connector of its own, with the same names of settings. Its defaults name that connector's class, so
# Google's jar is no longer found by itself. If you name Google's class, it fails to read Hadoop's default
# fs.gs.block.size=64m, and the error does not name the setting. Spark 4.2 and 4.3 come with Hadoop 3.5.
#
# Output seen:
#   3.4.2: block size 67108864
#   3.5.0: java.lang.ClassNotFoundException: Class org.apache.hadoop.fs.gs.GoogleHadoopFileSystem not found
#   3.5.0 with Google's class: For input string: "64m"
#   3.5.0 with Google's class and a number: block size 67108864
#
# Needs Maven and a JDK 17 or later.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
get() { mvn --batch-mode --quiet dependency:copy -DoutputDirectory="$1" -Dartifact="$2" >&2; }
get common com.google.cloud.bigdataoss:gcs-connector:4.0.4:jar:shaded
get common org.slf4j:slf4j-api:1.7.36
get common commons-logging:commons-logging:1.2
for version in 3.4.2 3.5.0; do
  for part in api runtime; do get $version org.apache.hadoop:hadoop-client-$part:$version; done
done

cat >Open.java <<'END'
public class Open {
  public static void main(String[] settings) {
    var conf = new org.apache.hadoop.conf.Configuration();
    conf.set("fs.gs.auth.type", "UNAUTHENTICATED");
    conf.set("fs.gs.client.type", "HTTP_API_CLIENT");
    for (String setting : settings) conf.set(setting.split("=")[0], setting.split("=")[1]);
    var path = new org.apache.hadoop.fs.Path("gs://example/");
    try {
      System.out.println("block size " + path.getFileSystem(conf).getDefaultBlockSize(path));
    } catch (Exception error) {
      System.out.println(error.getMessage());
    }
    System.exit(0);
  }
}
END
# expect TITLE TEXT SETTING...
expect() {
  seen="$(java -cp "${1%% *}/*:common/*" Open.java "${@:3}" 2>log)" || cat log
  echo "$1: $seen"
  [[ $seen == *"$2"* ]] || { echo "the behaviour has changed" >&2; exit 1; }
}
class=fs.gs.impl=com.google.cloud.hadoop.fs.gcs.GoogleHadoopFileSystem
expect 3.4.2 'block size'
expect 3.5.0 'not found'
expect "3.5.0 with Google's class" '"64m"' $class
expect "3.5.0 with Google's class and a number" 'block size' $class fs.gs.block.size=67108864

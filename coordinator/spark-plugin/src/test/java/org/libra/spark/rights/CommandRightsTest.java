package org.libra.spark.rights;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.lang.reflect.Modifier;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.ArrayList;
import java.util.List;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

class CommandRightsTest {
  /**
   * A release of Spark with a new command must not pass unseen. Until it is in the lists, only
   * administrators run it.
   */
  @Test
  void everyCommandOfSparkIsInOneList() throws IOException {
    assertEquals(
        List.of(),
        unknown(
            System.getProperty("java.class.path"), "spark-.*", getClass().getClassLoader(), 150));
  }

  /** The variable comes from {@code tests/lake.sh}. Its jars are for Spark 4.1. */
  @Test
  @EnabledIfEnvironmentVariable(named = "LIBRA_TEST_LAKE", matches = ".+")
  void everyCommandOfDeltaAndIcebergIsInOneList() throws IOException {
    String classPath = System.getenv("LIBRA_TEST_LAKE");
    List<URL> jars = new ArrayList<>();
    for (String path : classPath.split(File.pathSeparator)) {
      jars.add(new File(path).toURI().toURL());
    }
    try (URLClassLoader loader = new URLClassLoader(jars.toArray(URL[]::new))) {
      List<String> unknown = unknown(classPath, "(delta|iceberg)-spark.*", loader, 35);
      // Delta runs these inside of other commands. They are never the plan of a statement.
      unknown.removeIf(
          name ->
              name.matches("AlterTable.*DeltaCommand|RowTracking.*BackfillCommand|WriteIntoDelta"));
      assertEquals(List.of(), unknown);
    }
  }

  /** Returns the commands of some jars that are not in exactly one list. */
  private static List<String> unknown(
      String classPath, String jars, ClassLoader loader, int moreKnownThan) throws IOException {
    List<String> unknown = new ArrayList<>();
    int known = 0;
    for (String path : classPath.split(File.pathSeparator)) {
      if (!new File(path).getName().matches(jars + "\\.jar")) {
        continue;
      }
      try (JarFile jar = new JarFile(path)) {
        for (JarEntry entry : jar.stream().toList()) {
          Class<?> type = commandIn(entry.getName(), loader);
          if (type == null) {
            continue;
          }
          String name = type.getSimpleName().replace("$", "");
          if (CommandRights.isFree(name) == (CommandRights.of(name) != null)) {
            unknown.add(name);
          } else {
            known++;
          }
        }
      }
    }
    assertTrue(known > moreKnownThan, known + " commands");
    return unknown;
  }

  /** The class of a command in this file of a jar; null if it is none. */
  private static Class<?> commandIn(String file, ClassLoader loader) {
    if (!file.matches("(org/apache/spark/sql|org/apache/iceberg/spark|io/delta)/.*\\.class")) {
      return null;
    }
    try {
      String name = file.substring(0, file.length() - ".class".length()).replace('/', '.');
      Class<?> type = Class.forName(name, false, loader);
      boolean isCommand =
          Command.class.isAssignableFrom(type) && !Modifier.isAbstract(type.getModifiers());
      return isCommand ? type : null;
    } catch (ClassNotFoundException | LinkageError notForUse) {
      return null;
    }
  }
}

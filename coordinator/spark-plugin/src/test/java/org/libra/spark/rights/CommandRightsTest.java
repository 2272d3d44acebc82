package org.libra.spark.rights;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.List;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.junit.jupiter.api.Test;

class CommandRightsTest {
  /**
   * A release of Spark with a new command must not pass unseen. Until it is in the lists, only
   * administrators run it.
   */
  @Test
  void everyCommandOfSparkIsInOneList() throws IOException {
    List<String> unknown = new ArrayList<>();
    int known = 0;
    for (String path : System.getProperty("java.class.path").split(File.pathSeparator)) {
      if (!new File(path).getName().matches("spark-.*\\.jar")) {
        continue;
      }
      try (JarFile jar = new JarFile(path)) {
        for (JarEntry entry : jar.stream().toList()) {
          Class<?> type = commandIn(entry.getName());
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
    assertEquals(List.of(), unknown);
    assertTrue(known > 150, known + " commands");
  }

  /** The class of a command in this file of a jar; null if it is none. */
  private static Class<?> commandIn(String file) {
    if (!file.startsWith("org/apache/spark/sql/") || !file.endsWith(".class")) {
      return null;
    }
    try {
      String name = file.substring(0, file.length() - ".class".length()).replace('/', '.');
      Class<?> type = Class.forName(name, false, CommandRightsTest.class.getClassLoader());
      boolean isCommand =
          Command.class.isAssignableFrom(type) && !Modifier.isAbstract(type.getModifiers());
      return isCommand ? type : null;
    } catch (ClassNotFoundException | LinkageError notForUse) {
      return null;
    }
  }
}

package org.libra.spark.compat;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.jar.JarFile;
import org.apache.spark.connect.proto.CommonInlineUserDefinedFunction.FunctionCase;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.catalog.TempVariableManager;
import org.apache.spark.sql.connect.pipelines.DataflowGraphRegistry;
import org.apache.spark.sql.execution.CacheManager;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Finds in the Spark under test each class and member that the plug-in names in a string. */
class NamesTest {
  private static final Set<String> EXTERNAL_WORKERS =
      Set.of("ExternalUserDefinedFunction", "MapPartitionsExternalUDF");

  /** The names that a version of Spark is known to lack. */
  private static final Map<String, Set<String>> ABSENT =
      Map.of("4.1", EXTERNAL_WORKERS, "4.2", EXTERNAL_WORKERS);

  /** The names of Spark's classes, without packages and outer classes. */
  private static final Set<String> SIMPLE_NAMES = new HashSet<>();

  @BeforeAll
  static void listClasses() throws IOException {
    for (String path : System.getProperty("java.class.path").split(File.pathSeparator)) {
      if (new File(path).getName().matches("spark-.*\\.jar")) {
        try (JarFile jar = new JarFile(path)) {
          for (String file : jar.stream().map(Object::toString).toList()) {
            if (file.startsWith("org/apache/spark/sql/") && file.endsWith(".class")) {
              String name = file.substring(0, file.length() - ".class".length());
              // The name of a Scala object ends with a dollar sign.
              int outer = Math.max(name.lastIndexOf('/'), name.lastIndexOf('$', name.length() - 2));
              SIMPLE_NAMES.add(name.substring(outer + 1));
            }
          }
        }
      }
    }
  }

  @Test
  void classesReferencedByNameExistInSpark() throws IllegalAccessException {
    Set<String> missing = new TreeSet<>(constants(SparkClasses.class, String.class));
    missing.removeIf(name -> name.contains(".") ? exists(name) : SIMPLE_NAMES.contains(name));
    for (String part :
        List.of(SparkClasses.STREAM_SOURCE_PREFIX, SparkClasses.EXECUTE_IMMEDIATE_PART)) {
      if (SIMPLE_NAMES.stream().anyMatch(name -> name.contains(part))) {
        missing.remove(part);
      }
    }
    assertEquals(ABSENT.getOrDefault(SparkVersion.buildVersion(), Set.of()), missing);
  }

  @Test
  void messagesReferencedByNameExistInSparkConnect() throws IllegalAccessException {
    for (String message : constants(ConnectMessages.class, String.class)) {
      String nested = message.substring("spark.connect.".length()).replace('.', '$');
      assertTrue(exists("org.apache.spark.connect.proto." + nested), message);
    }
  }

  @Test
  void sparkHasEveryMethodThatStackInspectionExpects() throws IllegalAccessException {
    for (CallStack.Frame frame : constants(CallStack.class, CallStack.Frame.class)) {
      assertTrue(
          Arrays.stream(frame.type().getDeclaredMethods())
              .anyMatch(method -> method.getName().equals(frame.method())),
          frame.toString());
    }
  }

  @Test
  void privateMembersAccessedByReflectionExistInSpark() throws ReflectiveOperationException {
    assertEquals(
        org.sparkproject.guava.cache.Cache.class, PrivateMembers.relationCache().getType());
    assertTrue(
        scala.collection.Map.class.isAssignableFrom(PrivateMembers.optionsOfIndex().getType()));
    assertEquals(List.of(), PrivateMembers.cachedData(new CacheManager()));
    assertEquals(Map.of(), PrivateMembers.tempVariables(new TempVariableManager()));
    for (FunctionCase language : FunctionCase.values()) {
      PrivateMembers.registration(language);
    }
    assertTrue(PrivateMembers.columnarRules(new SparkSessionExtensions()).isEmpty());
    PrivateMembers.tableFunctionFactory();
    assertEquals(Map.of(), Pipelines.graphs(new DataflowGraphRegistry()));
  }

  @Test
  void privateMembersForPythonWorkersExistInSpark() throws ReflectiveOperationException {
    for (String member :
        List.of(
            "SparkEnv#pythonWorkers",
            "SparkEnv$PythonWorkersKey#envVars",
            "SparkEnv$PythonWorkersKey#workerModule",
            "JobArtifactSet#jars",
            "TaskContextImpl#localProperties",
            "api.python.PythonWorkerFactory#daemon",
            "api.python.PythonWorkerFactory$MonitorThread#$outer",
            "scheduler.DAGScheduler#closureSerializer",
            "sql.connect.service.SparkConnectSessionManager#sessionStore")) {
      String[] names = member.split("#");
      Reflection.field(Class.forName("org.apache.spark." + names[0]), names[1]);
    }
  }

  @Test
  void sqlPathClassesExistOnlySinceSpark42() {
    boolean hasPath = !SparkVersion.buildVersion().equals("4.1");
    assertEquals(hasPath, exists(SqlSearchPath.ENTRY));
    assertEquals(hasPath, exists(SqlSearchPath.CURRENT_SCHEMA));
  }

  /** Returns the values of one type in the constants of a class, also those inside of sets. */
  private static <T> List<T> constants(Class<?> owner, Class<T> type)
      throws IllegalAccessException {
    List<T> values = new ArrayList<>();
    for (Field field : owner.getDeclaredFields()) {
      field.setAccessible(true);
      Object value = field.get(null);
      Set<?> all = value instanceof Set<?> set ? set : Set.of(value);
      all.stream().filter(type::isInstance).map(type::cast).forEach(values::add);
    }
    assertFalse(values.isEmpty());
    return values;
  }

  private static boolean exists(String name) {
    return NamesTest.class.getResource("/" + name.replace('.', '/') + ".class") != null;
  }
}

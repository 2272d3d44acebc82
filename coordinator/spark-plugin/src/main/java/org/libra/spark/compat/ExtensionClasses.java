package org.libra.spark.compat;

import java.io.BufferedInputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.JarURLConnection;
import java.net.URI;
import java.net.URL;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.SparkSessionExtensionsProvider;
import org.apache.spark.sql.sources.DataSourceRegister;
import scala.Tuple2;

/**
 * Finds the classes that an operator has plugged into Spark, and reads them without loading them.
 */
public final class ExtensionClasses {
  /** Matches the settings whose values are such classes. */
  private static final Pattern SETTINGS =
      Pattern.compile(
          "spark[.](plugins|extraListeners|shuffle[.]manager|connect[.]extensions[.].*"
              + "|sql[.](extensions|queryExecutionListeners|cache[.]serializer|catalog[.][^.]+))");

  /** Matches Spark's own jars. Extensions also put classes into Spark's packages. */
  private static final Pattern JARS_OF_SPARK =
      Pattern.compile(
          ".*/(org[.]apache[.]spark_)?spark-(avro|catalyst|connect|core|hive|mllib|sql|sql-kafka-0-10)_[^/]*!/.*");

  private ExtensionClasses() {}

  /** Returns the extensions, plug-ins, listeners, catalogs and sources that are not Spark's own. */
  public static Set<String> of(SparkConf server, ClassLoader loader) throws IOException {
    Set<String> names = new TreeSet<>();
    for (Tuple2<String, String> setting : server.getAll()) {
      if (SETTINGS.matcher(setting._1()).matches()) {
        names.addAll(List.of(setting._2().split("[,\\s]+")));
      }
    }
    for (Class<?> service :
        List.of(SparkSessionExtensionsProvider.class, DataSourceRegister.class)) {
      for (URL list :
          Collections.list(loader.getResources("META-INF/services/" + service.getName()))) {
        try (InputStream file = list.openStream()) {
          String text = new String(file.readAllBytes(), StandardCharsets.UTF_8);
          names.addAll(List.of(text.replaceAll("#.*", "").split("\\s+")));
        }
      }
    }
    names.removeIf(
        name -> {
          URL file = fileOf(name, loader);
          return file == null || JARS_OF_SPARK.matcher(file.toString()).matches();
        });
    return names;
  }

  private static URL fileOf(String name, ClassLoader loader) {
    return loader.getResource(name.replace('.', '/') + ".class");
  }

  /**
   * Calls the action with each text constant in the jars of these classes. For a class outside of a
   * jar, it reads the directory of its package.
   */
  public static void forEachConstant(Set<String> names, ClassLoader loader, Consumer<String> action)
      throws IOException {
    Set<URI> seen = new HashSet<>();
    for (String name : names) {
      URL file = fileOf(name, loader);
      if (file.openConnection() instanceof JarURLConnection connection) {
        URI jar = URI.create(connection.getJarFileURL().toString());
        if (seen.add(jar)) {
          readJar(Path.of(jar), action);
        }
      } else {
        try (Stream<Path> files = Files.walk(Path.of(URI.create(file.toString())).getParent())) {
          for (Path path : files.filter(it -> it.toString().endsWith(".class")).toList()) {
            readClass(Files.newInputStream(path), action);
          }
        }
      }
    }
  }

  private static void readJar(Path path, Consumer<String> action) throws IOException {
    try (JarFile jar = new JarFile(path.toFile(), false)) {
      for (JarEntry entry : Collections.list(jar.entries())) {
        if (entry.getName().endsWith(".class")) {
          readClass(jar.getInputStream(entry), action);
        }
      }
    }
  }

  /** Reads the constant pool. Section 4.4 of the JVM specification has the tags and their sizes. */
  private static void readClass(InputStream file, Consumer<String> action) throws IOException {
    try (DataInputStream in = new DataInputStream(new BufferedInputStream(file))) {
      if (in.available() == 0 || in.readInt() != 0xCAFEBABE) {
        return;
      }
      in.skipNBytes(4);
      int count = in.readUnsignedShort();
      for (int i = 1; i < count; i++) {
        switch (in.readUnsignedByte()) {
          case 1 -> action.accept(in.readUTF());
          case 7, 8, 16, 19, 20 -> in.skipNBytes(2);
          case 15 -> in.skipNBytes(3);
          case 5, 6 -> {
            in.skipNBytes(8);
            i++;
          }
          default -> in.skipNBytes(4);
        }
      }
    }
  }
}

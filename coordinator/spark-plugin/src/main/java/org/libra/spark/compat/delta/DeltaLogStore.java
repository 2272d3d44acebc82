package org.libra.spark.compat.delta;

import java.io.IOException;
import java.lang.invoke.MethodHandles;
import java.util.Arrays;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.util.Utils;
import org.codehaus.commons.compiler.CompileException;
import org.codehaus.janino.SimpleCompiler;
import org.libra.spark.compat.Reflection;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Tuple2;
import scala.collection.BufferedIterator;
import scala.collection.Iterator$;

/**
 * Lets the plug-in run code around each write to the log of a Delta table.
 *
 * <p>This requires a subclass of Delta's default log store. The plug-in is built without Delta, and
 * its class loader may not see Delta's classes. So the subclass is compiled at run time with
 * Janino, the compiler that ships with Spark.
 */
public final class DeltaLogStore {
  public static final String DELTA_PACKAGE = "org.apache.spark.sql.delta.";

  private static final Logger LOG = LoggerFactory.getLogger(DeltaLogStore.class);
  private static final String DEFAULT_CLASS = DELTA_PACKAGE + "storage.DelegatingLogStore";
  private static final String OWN_CLASS = DELTA_PACKAGE + "storage.LibraLogStore";

  /**
   * The config key for Delta's log store class. It omits the {@code spark.} prefix, so that Spark
   * does not send the setting to executors. Executors lack the subclass, and only read the log.
   */
  private static final String SETTING = "delta.logStore.class";

  private static final String SOURCE =
      """
      package org.apache.spark.sql.delta.storage;

      import java.util.function.Consumer;
      import org.apache.hadoop.conf.Configuration;
      import org.apache.hadoop.fs.Path;
      import scala.collection.Iterator;

      public class LibraLogStore extends DelegatingLogStore {
        public static java.util.function.Function around;

        public LibraLogStore(org.apache.spark.SparkConf unused, Configuration conf) {
          super(conf);
        }

        public void write(Path file, Iterator lines, boolean overwrite, Configuration conf) {
          lines = lines.buffered();
          Consumer after = (Consumer) around.apply(new Object[] {file, lines, conf});
          // Do not use finally here: Janino runs a finally block twice if the block throws.
          Throwable failure = null;
          try {
            super.write(file, lines, overwrite, conf);
          } catch (Throwable error) {
            failure = error;
          }
          after.accept(failure);
        }
      }
      """;

  private static boolean isDefined;
  private static volatile boolean isInstalled;
  private static volatile String problem;

  /** A file that Delta is about to write. */
  public record LogFile(Path path, Supplier<String> firstLine, Configuration conf) {
    private static LogFile of(Object[] arguments) {
      BufferedIterator<?> lines = (BufferedIterator<?>) arguments[1];
      return new LogFile(
          (Path) arguments[0], () -> (String) lines.head(), (Configuration) arguments[2]);
    }
  }

  private DeltaLogStore() {}

  /**
   * Creates a log file of one line, as Delta does.
   *
   * @throws java.nio.file.FileAlreadyExistsException if another writer was first
   */
  public static void create(Path file, String line, Configuration conf) throws IOException {
    Object store = Reflection.construct(DEFAULT_CLASS, conf);
    Reflection.call(store, "write", file, Iterator$.MODULE$.single(line), false, conf);
  }

  /**
   * Makes Delta use the plug-in's log store. Does nothing if Delta is absent, or if the operator
   * has chosen another log store.
   *
   * @param around is called before each write of a log file, and returns a callback to run after
   *     the write. The callback receives null on success. Otherwise it receives the write's error,
   *     and must rethrow it
   */
  public static synchronized void install(
      SparkConf conf, Function<LogFile, Consumer<Throwable>> around) {
    try {
      Class<?> parent = Class.forName(DEFAULT_CLASS, false, Utils.getContextOrSparkClassLoader());
      List<Tuple2<String, String>> chosen =
          Arrays.stream(conf.getAll())
              .filter(it -> it._1().matches("(spark[.])?delta[.]logStore[.](class|.*[.]impl)"))
              .toList();
      for (Tuple2<String, String> setting : chosen) {
        // Respect a custom log store. S3SingleDriverLogStore does not count as one: old guides tell
        // users to set it, but it is now Delta's default for S3.
        if (!setting._2().matches(".*[.](S3SingleDriver|Delegating|Libra)LogStore")) {
          problem = setting._1() + " is " + setting._2();
          return;
        }
      }
      if (!isDefined) {
        SimpleCompiler compiler = new SimpleCompiler();
        compiler.setParentClassLoader(parent.getClassLoader());
        compiler.cook(SOURCE);
        MethodHandles.privateLookupIn(parent, MethodHandles.lookup())
            .defineClass(compiler.getBytecodes().get(OWN_CLASS))
            .getField("around")
            .set(null, around.compose(LogFile::of));
        isDefined = true;
      }
      chosen.forEach(setting -> conf.remove(setting._1()));
      conf.set(SETTING, OWN_CLASS);
      isInstalled = true;
    } catch (ClassNotFoundException noDelta) {
      LOG.debug("this Spark has no Delta Lake");
    } catch (CompileException | ReflectiveOperationException | LinkageError error) {
      problem = "this Delta release is not supported (" + error + ")";
      LOG.warn("Libra's plug-in cannot lock the commits of Delta tables", error);
    }
  }

  public static boolean isInstalled() {
    return isInstalled;
  }

  /** Returns why the plug-in's log store is not installed; null if it is, or if Delta is absent. */
  public static String notInstalledReason() {
    return problem;
  }
}

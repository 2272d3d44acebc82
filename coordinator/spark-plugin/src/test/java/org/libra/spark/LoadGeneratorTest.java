package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.node.TextNode;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BiFunction;
import java.util.function.BiPredicate;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructType;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.LoadShapes.Atom;
import org.libra.spark.LoadShapes.Family;
import org.libra.spark.LoadShapes.ListOf;
import org.libra.spark.LoadShapes.MapOf;
import org.libra.spark.LoadShapes.Shape;
import org.libra.spark.LoadShapes.Struct;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.NeedsLake;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Loads random nested values from CSV, JSON and Parquet into new and existing tables of Parquet,
 * Delta and Iceberg (I36). If the table's types hold all values, each must come back. Otherwise the
 * load must fail, and leave the table as it was.
 *
 * <p>{@code LIBRA_TEST_SEED} and {@code LIBRA_TEST_LOAD_FILES} choose the files.
 */
@NeedsLake
class LoadGeneratorTest {
  private static final List<String> FILE_FORMATS = List.of("csv", "json", "parquet");
  private static final List<String> TABLE_FORMATS = List.of("parquet", "delta", "iceberg");
  private static final int ROWS = 2;
  private static final AtomicInteger LOADS = new AtomicInteger();

  @TempDir private static Path directory;
  private static ServerWithAuthorization server;
  private static Session admin;

  @BeforeAll
  static void start() {
    Map<String, String> settings = new HashMap<>();
    settings.put(
        "spark.sql.extensions",
        "io.delta.sql.DeltaSparkSessionExtension,"
            + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions");
    settings.put(
        "spark.sql.catalog.spark_catalog", "org.apache.spark.sql.delta.catalog.DeltaCatalog");
    settings.put("spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog");
    settings.put("spark.sql.catalog.ice.type", "hadoop");
    settings.put("spark.sql.catalog.ice.warehouse", directory.resolve("ice").toString());
    settings.put("spark.databricks.delta.snapshotPartitions", "1");
    // Each file has another schema, so Spark would compile new code for each.
    settings.put("spark.sql.codegen.wholeStage", "false");
    settings.put("spark.sql.codegen.factoryMode", "NO_CODEGEN");
    settings.put("spark.sql.adaptive.enabled", "false");
    settings.put("spark.sql.session.timeZone", "UTC");
    settings.put("spark.sql.datetime.java8API.enabled", "true");
    server = new ServerWithAuthorization(directory.resolve("warehouse"), settings);
    admin = server.session("admin");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static String tableName(String format, String name) {
    return (format.equals("iceberg") ? "ice.db." : "") + name + "_" + format;
  }

  @Test
  void eachValueComesBackOrTheLoadChangesNothing() throws IOException {
    check(fileCount(), DrawnLoad::ofAnyShape);
  }

  /** Few of the other files have a struct in which a swap or a lost digit causes no error. */
  @Test
  void theNumbersOfAStructKeepTheirFieldsAndDigits() throws IOException {
    check(Math.max(9, fileCount() / 10), DrawnLoad::ofNumbersInStructs);
  }

  private static int fileCount() {
    String usual = "long".equals(System.getenv("LIBRA_TEST_TIER")) ? "180" : "18";
    return Integer.parseInt(System.getenv().getOrDefault("LIBRA_TEST_LOAD_FILES", usual));
  }

  private static void check(int files, BiFunction<Integer, LoadShapes, DrawnLoad> draw)
      throws IOException {
    long seed = Long.parseUnsignedLong(System.getenv().getOrDefault("LIBRA_TEST_SEED", "1"));
    Map<String, Integer> outcomes = new TreeMap<>();
    List<String> faults = new ArrayList<>();
    for (int number = 0; number < files; number++) {
      var load =
          draw.apply(number, new LoadShapes(new Random(new Random(seed + number).nextLong())));
      String outcome = load.run();
      outcomes.merge(outcome.split(":")[0], 1, Integer::sum);
      if (outcome.contains(":")) {
        faults.add(load + ": " + outcome);
        // A long run shows each fault at once.
        System.out.println(faults.get(faults.size() - 1));
      }
    }
    System.out.println("the outcomes of " + files + " loads: " + outcomes);
    assertTrue(faults.isEmpty(), String.join("\n", faults));
    assertTrue(outcomes.get("loaded") >= files / 2, outcomes.toString());
  }

  @ParameterizedTest
  @ValueSource(strings = {"parquet", "delta", "iceberg"})
  void aLoadReplacesAllPartitionsAlthoughTheSessionOverwritesDynamically(String format) {
    Session session = server.session("admin");
    String table = tableName(format, "replaced");
    session.run(
        "SET spark.sql.sources.partitionOverwriteMode = dynamic",
        "CREATE TABLE %s USING %s PARTITIONED BY (p) AS SELECT 1 id, 'old' p"
            .formatted(table, format));
    var file = new StagedFile("f.csv", "p,id\nnew,2");
    String insert = "INSERT OVERWRITE " + table + " BY NAME SELECT * FROM ";
    assertEquals("", file.attempt(session, insert + "$file"));
    assertEquals("[1,old][2,new]", session.run("TABLE " + table));
    String call = "uploaded_file('staged~1~f.csv', replace_all_rows => true)";
    assertEquals("", file.attempt(session, insert + call));
    assertEquals("[2,new]", session.run("TABLE " + table));
  }

  @ParameterizedTest
  @ValueSource(strings = {"parquet", "delta", "iceberg"})
  void eachFormatKeepsNamesWithBlanksAtEachDepth(String format) {
    String table = tableName(format, "named");
    var file = new StagedFile("f.json", "{'a': [{'Price (net)': 7}]}");
    assertEquals(
        "",
        file.attempt(
            admin, "CREATE TABLE %s USING %s AS SELECT * FROM $file".formatted(table, format)));
    assertEquals("[7]", admin.run("SELECT a[0].`Price (net)` FROM " + table));
  }

  /** One file and its table. Eighteen successive numbers have each combination of formats. */
  private static final class DrawnLoad {
    private final int number;
    private final String uniqueName = "t" + LOADS.incrementAndGet();
    private final String fileFormat;
    private final String tableFormat;
    private final boolean isNew;
    private final Struct columns;
    private final List<Object> rows = new ArrayList<>();

    static DrawnLoad ofAnyShape(int number, LoadShapes shapes) {
      boolean isNew = number / 9 % 2 == 0;
      // In a new table, the JSON in a field of CSV is only a string.
      Struct columns = shapes.struct(isNew && fileFormatOf(number).equals("csv") ? 0 : 2);
      boolean prefersFitting = !isNew && shapes.oneOf(List.of(true, false));
      return new DrawnLoad(number, isNew, columns, prefersFitting, shapes);
    }

    static DrawnLoad ofNumbersInStructs(int number, LoadShapes shapes) {
      return new DrawnLoad(number, false, shapes.numbersInStructs(), true, shapes);
    }

    private static String fileFormatOf(int number) {
      return FILE_FORMATS.get(number % 3);
    }

    private DrawnLoad(
        int number, boolean isNew, Struct columns, boolean prefersFitting, LoadShapes shapes) {
      this.number = number;
      this.isNew = isNew;
      this.columns = columns;
      fileFormat = fileFormatOf(number);
      tableFormat = TABLE_FORMATS.get(number / 3 % 3);
      for (int row = 0; row < ROWS; row++) {
        rows.add(shapes.value(columns, row, prefersFitting));
      }
    }

    /** Returns "loaded", "refused", or the kind of a fault with a colon and its details. */
    String run() throws IOException {
      String table = tableName(tableFormat, uniqueName);
      var file = new StagedFile("f." + fileFormat, content());
      String start = "CREATE TABLE " + table + " USING " + tableFormat + " AS ";
      if (!isNew) {
        admin.run(
            start + "SELECT -1 id, old.* FROM (SELECT CAST(NULL AS " + typeInTable() + ") old)");
        start = "INSERT OVERWRITE " + table + " BY NAME ";
      }
      String error = file.attempt(admin, start + "SELECT * FROM $file");
      boolean fits =
          isNew || rows.stream().allMatch(row -> matches(row, row, columns, this::isHeld));
      if (!error.isEmpty()) {
        if (fits || !error.matches("(?s).*LIBRA_INVALID_FILE.*(line|row) \\d+ of .*`.*` is '.*")) {
          return "wrong error: " + error;
        }
        return admin.run("SELECT id FROM " + table).equals("[-1]") ? "refused" : "changed table: ";
      }
      List<Row> stored =
          admin.as(() -> admin.spark().table(table).collectAsList()).stream()
              .sorted(Comparator.comparingLong(row -> row.<Number>getAs("id").longValue()))
              .toList();
      boolean isEqual =
          stored.size() == ROWS
              && IntStream.range(0, ROWS)
                  .allMatch(
                      it -> matches(rows.get(it), plain(stored.get(it)), columns, this::isKept));
      return fits && isEqual ? "loaded" : "changed value: " + stored;
    }

    /** Iceberg stores a TINYINT and a SMALLINT as an INT. */
    private String typeOf(Atom atom) {
      boolean isWidened =
          tableFormat.equals("iceberg") && atom.typeInTable().matches("TINYINT|SMALLINT");
      return isWidened ? "INT" : atom.typeInTable();
    }

    private String typeInTable() {
      return LoadShapes.typeOf(columns, this::typeOf, false);
    }

    private record Written(String text, Atom atom) {}

    private boolean isHeld(Written written, Object unused) {
      return LoadShapes.held(written.text(), typeOf(written.atom())) != null;
    }

    /** An inferred type may not round. Only beside 1.1 must 1.10 keep its zero. */
    private boolean isKept(Written written, Object stored) {
      String text = written.text();
      if (!isNew) {
        return stored.equals(LoadShapes.held(text, typeOf(written.atom())));
      } else if (stored instanceof Number && written.atom().family() == Family.CODE) {
        // Beside a fraction, a long integer is a number too.
        boolean isNumber =
            text.matches("[1-9]\\d*")
                || (text.equals("1.1") && !toString().matches("(?s).*\\b1[.]10\\b.*"));
        return stored.toString().equals(text) || (isNumber && isSameNumber(stored, text));
      } else if (stored instanceof Number) {
        return isSameNumber(stored, text);
      } else if (stored instanceof LocalDateTime) {
        return stored.equals(LoadShapes.held(text, "TIMESTAMP_NTZ"));
      }
      String type =
          stored instanceof LocalDate ? "DATE" : stored instanceof Instant ? "TIMESTAMP" : "STRING";
      return (stored instanceof Boolean ? stored.toString() : stored)
          .equals(LoadShapes.held(text, type));
    }

    private static boolean isSameNumber(Object stored, String text) {
      return new BigDecimal(stored.toString()).compareTo(new BigDecimal(text)) == 0;
    }

    private boolean matches(
        Object written, Object stored, Shape shape, BiPredicate<Written, Object> test) {
      if (written == null || stored == null) {
        return written == stored;
      } else if (shape instanceof Atom atom) {
        return test.test(new Written((String) written, atom), stored);
      } else if (shape instanceof ListOf list) {
        List<?> all = (List<?>) written;
        return stored instanceof List<?> found
            && found.size() == all.size()
            && IntStream.range(0, all.size())
                .allMatch(it -> matches(all.get(it), found.get(it), list.element(), test));
      }
      // A new table has a JSON object as a struct, with NULL for the keys of other rows.
      Map<?, ?> all = (Map<?, ?>) written;
      return stored instanceof Map<?, ?> found
          && Stream.concat(all.keySet().stream(), found.keySet().stream())
              .filter(key -> !key.equals("id"))
              .allMatch(key -> matches(all.get(key), found.get(key), partOf(shape, key), test));
    }

    private static Shape partOf(Shape shape, Object key) {
      return shape instanceof Struct struct ? struct.fields().get(key) : ((MapOf) shape).value();
    }

    /** Converts Spark's rows and collections to Java's. */
    private static Object plain(Object value) {
      Map<Object, Object> parts = new HashMap<>();
      if (value instanceof Row row) {
        List.of(row.schema().fieldNames()).forEach(name -> parts.put(name, plain(row.getAs(name))));
        return parts;
      } else if (value instanceof scala.collection.Map<?, ?> map) {
        CollectionConverters.asJava(map).forEach((key, part) -> parts.put(key, plain(part)));
        return parts;
      }
      return value instanceof scala.collection.Seq<?> list
          ? CollectionConverters.asJava(list).stream().map(DrawnLoad::plain).toList()
          : value;
    }

    private byte[] content() throws IOException {
      if (fileFormat.equals("parquet")) {
        return parquet();
      }
      List<String> names = List.copyOf(columns.fields().keySet());
      StringBuilder text =
          new StringBuilder(fileFormat.equals("csv") ? String.join(",", names) + ",id\n" : "");
      for (int id = 0; id < ROWS; id++) {
        Map<?, ?> row = (Map<?, ?>) rows.get(id);
        if (fileFormat.equals("csv")) {
          names.forEach(name -> text.append(csv(row.get(name), partOf(columns, name))).append(','));
          text.append(id).append('\n');
        } else {
          text.append("{\"id\": ")
              .append(id)
              .append(", ")
              .append(json(row, columns).substring(1))
              .append('\n');
        }
      }
      return new StagedFile("", text.toString()).content();
    }

    private static String csv(Object value, Shape shape) {
      String text = shape instanceof Atom ? (String) value : json(value, shape);
      return value == null ? "" : '"' + text.replace("\"", "\"\"") + '"';
    }

    private static String json(Object value, Shape shape) {
      if (value instanceof List<?> elements) {
        return elements.stream()
            .map(it -> json(it, ((ListOf) shape).element()))
            .collect(Collectors.joining(", ", "[", "]"));
      } else if (value instanceof Map<?, ?> parts) {
        return parts.entrySet().stream()
            .map(
                it -> "\"" + it.getKey() + "\": " + json(it.getValue(), partOf(shape, it.getKey())))
            .collect(Collectors.joining(", ", "{", "}"));
      }
      return value != null && ((Atom) shape).family().isJsonString()
          ? new TextNode((String) value).toString()
          : String.valueOf(value);
    }

    /** The file has the fields of each struct in another order than the table. */
    private byte[] parquet() throws IOException {
      var type =
          DataType.fromDDL(LoadShapes.typeOf(columns, atom -> atom.family().inParquet, true));
      List<Row> typed = new ArrayList<>();
      for (Object row : rows) {
        typed.add(RowFactory.create(typed.size(), typed(row, columns)));
      }
      StructType schema = new StructType().add("id", "int").add("row", type);
      Path files = directory.resolve(uniqueName);
      admin.as(
          () -> {
            var frame = admin.spark().createDataFrame(typed, schema).selectExpr("id", "row.*");
            frame.coalesce(1).write().parquet(files.toString());
            return null;
          });
      try (Stream<Path> all = Files.list(files)) {
        return Files.readAllBytes(
            all.filter(it -> it.toString().endsWith(".parquet")).findAny().orElseThrow());
      }
    }

    private static Object typed(Object value, Shape shape) {
      if (value == null) {
        return null;
      } else if (shape instanceof Atom atom) {
        return LoadShapes.held((String) value, atom.family().inParquet);
      } else if (shape instanceof ListOf list) {
        return ((List<?>) value).stream().map(it -> typed(it, list.element())).toList();
      }
      Map<Object, Object> parts = new HashMap<>();
      ((Map<?, ?>) value).forEach((key, part) -> parts.put(key, typed(part, partOf(shape, key))));
      if (!(shape instanceof Struct struct)) {
        return parts;
      }
      List<Object> reversed = new ArrayList<>();
      struct.fields().keySet().forEach(name -> reversed.add(0, parts.get(name)));
      return RowFactory.create(reversed.toArray());
    }

    @Override
    public String toString() {
      return "file %d of %s into %s of %s with the rows %s"
          .formatted(number, fileFormat, isNew ? "a new table" : typeInTable(), tableFormat, rows);
    }
  }
}

package org.libra.spark.catalog.sources;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;
import org.libra.spark.catalog.objects.Locations;

/** Says where one kind of data source finds its data, and so on what its users need PATH. */
public enum SourceAdapter {
  /** A file format. The paths of a reader are glob patterns. */
  FILES {
    @Override
    public List<String> locations(String key, String value) {
      return paths(key, value);
    }
  },

  DELTA {
    @Override
    public List<String> locations(String key, String value) {
      // The suffix selects a version or a time.
      return paths(key, value).stream()
          .map(it -> it.replaceFirst("@([vV]\\d+|\\d{17})$", ""))
          .toList();
    }
  },

  ICEBERG {
    @Override
    public List<String> locations(String key, String value) {
      // A value without a slash is a table name, unless a catalog could turn it into a path. A
      // suffix after # selects a branch or a metadata table.
      return key.equals("path")
              && (value.contains("/") || value.contains("`..`") || value.contains("${"))
          ? List.of(value.replaceFirst("#[^#/]*$", ""))
          : List.of();
    }
  },

  JDBC {
    @Override
    public List<String> locations(String key, String value) {
      return key.equals("url") ? List.of(value) : List.of();
    }
  },

  /** One grant covers all brokers and topics. The path of a writer is a topic. */
  KAFKA,

  /** A source or sink that touches no stored data, such as {@code rate}. */
  WITHOUT_DATA,

  /** Any other class on the server. It may understand its options in any way. */
  UNKNOWN {
    @Override
    public List<String> locations(String key, String value) {
      return paths(key, value).stream().filter(Locations::isFile).toList();
    }
  },

  /** No jar of the server has the source. It may be written in Python, or be in an uploaded jar. */
  NOT_INSTALLED;

  /** The options that change neither the SQL that a database gets, nor the connection to it. */
  private static final List<String> JDBC_OPTIONS =
      List.of("batchsize", "fetchsize", "numPartitions", "queryTimeout");

  /** The options that select neither other topics, nor other brokers or consumer groups. */
  private static final List<String> KAFKA_OPTIONS =
      List.of(
          "endingOffsets",
          "endingOffsetsByTimestamp",
          "endingTimestamp",
          "failOnDataLoss",
          "maxOffsetsPerTrigger",
          "maxRecordsPerPartition",
          "maxTriggerDelay",
          "minOffsetsPerTrigger",
          "minPartitions",
          "startingOffsets",
          "startingOffsetsByTimestamp",
          "startingOffsetsByTimestampStrategy",
          "startingTimestamp");

  /**
   * Matches the options, of any source, that name another file or address than that of the data.
   */
  private static final Pattern FILE_OPTIONS =
      Pattern.compile(
          "avro\\.?schema\\.?url|rowvalidationxsdpath|sourcearchivedir|schema(tracking)?location"
              + "|keytab|kafka\\..*\\.(location|file|endpoint\\.url)");

  /**
   * Matches the options with which Kafka's client reads any file or variable, or runs a program.
   */
  private static final Pattern CODE_OPTIONS =
      Pattern.compile("kafka\\.(config\\.providers.*|sasl\\.kerberos\\.kinit\\.cmd)");

  /** Matches the Kafka logins that take their credentials from the text, and not from a file. */
  private static final Pattern KAFKA_LOGIN =
      Pattern.compile("\\s*[\\w.]+\\.(Plain|Scram|OAuthBearer|IAM)LoginModule\\s");

  /**
   * Returns the paths or URLs of the data that one option names.
   *
   * @param key in lower case. The argument of {@code load} or {@code save} has the key {@code path}
   */
  public List<String> locations(String key, String value) {
    return List.of();
  }

  /**
   * Returns the options that cannot point a table at other data, if the data is not in its
   * directory.
   */
  public List<String> harmlessOptions() {
    return this == JDBC ? JDBC_OPTIONS : this == KAFKA ? KAFKA_OPTIONS : List.of();
  }

  /** Returns whether users need PATH on {@code source:NAME}, because no location confines it. */
  public boolean needsGrantOnName() {
    return this == KAFKA || this == UNKNOWN;
  }

  /** Returns whether the source may copy its options into Hadoop's configuration. */
  public boolean configuresHadoop() {
    return this != JDBC && this != KAFKA;
  }

  /** Returns whether the value of an option is a file, such as a schema or a key store. */
  public static boolean namesFile(String key) {
    return FILE_OPTIONS.matcher(key.toLowerCase(Locale.ROOT).trim()).matches();
  }

  /** Returns whether an option reaches as far as user code does. */
  public static boolean needsCode(String key, String value) {
    String name = key.toLowerCase(Locale.ROOT);
    return CODE_OPTIONS.matcher(name).matches()
        || (name.equals("kafka.sasl.jaas.config") && !KAFKA_LOGIN.matcher(value).lookingAt());
  }

  private static List<String> paths(String key, String value) {
    if (!key.equals("paths")) {
      return key.equals("path") ? List.of(value) : List.of();
    }
    try {
      return List.of(new ObjectMapper().readValue(value, String[].class));
    } catch (IOException notAList) {
      return List.of(value);
    }
  }
}

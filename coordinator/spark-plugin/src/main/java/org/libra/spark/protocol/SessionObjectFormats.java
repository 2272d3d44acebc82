package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;
import java.util.Map;

/**
 * The JSON formats of session objects, as stored in {@link SessionMessages.Entry#value}.
 * Coordinators treat them as opaque. They are stored in the registry, so they outlive the plug-in
 * that wrote them.
 */
public final class SessionObjectFormats {
  private SessionObjectFormats() {}

  /**
   * A temporary view that is defined by SQL.
   *
   * @param schema the columns, in Spark's JSON format
   */
  public record View(
      String text,
      String schema,
      String sparkVersion,
      @MayBeAbsent String collation,
      @MayBeAbsent String comment,
      Map<String, String> properties) {}

  /**
   * A session variable.
   *
   * @param type the data type, in Spark's JSON format
   * @param value the bytes of a one-column UnsafeRow, which preserves the value exactly
   */
  public record Variable(
      String type,
      @JsonProperty("default") @MayBeAbsent String defaultSql,
      byte[] value,
      List<String> name) {}

  /**
   * The stored copy of a file that a client has uploaded.
   *
   * @param key the key with which the copy is encrypted
   */
  public record Upload(long bytes, String file, byte[] key) {}

  /**
   * The request that created a view or a function. Either {@code sql} or {@code command} is set.
   *
   * @param command a serialized Spark Connect command
   * @param fingerprint is used to check that replaying the request creates the same object; null
   *     for a function that needs no check
   * @param sender null if an earlier plug-in has recorded the request
   */
  public record RecordedCall(
      @MayBeAbsent String sql,
      @MayBeAbsent byte[] command,
      @MayBeAbsent Fingerprint fingerprint,
      @MayBeAbsent Sender sender) {}

  /** The user who has sent a recorded request, and the role that the request had. */
  public record Sender(String user, boolean isAdmin, boolean hasReadOnlyToken) {}

  /**
   * A summary of a view or function. After a restore on another server, the summary is used to
   * check that the restored object equals the original. For a function, only {@code className} is
   * set. For a view, all other fields are set.
   *
   * @param sparkVersion the version of Spark that resolved the view
   * @param planHash a hash of the resolved plan
   * @param columnsAndSourcesHash a hash of the view's columns, and of the tables and views that it
   *     reads
   * @param tempViewsRead the names of the temporary views that the plan reads
   * @param randomSeeds the seeds of the plan's random expressions
   */
  public record Fingerprint(
      @MayBeAbsent @JsonProperty("spark") String sparkVersion,
      @MayBeAbsent @JsonProperty("plan") String planHash,
      @MayBeAbsent @JsonProperty("outline") String columnsAndSourcesHash,
      @MayBeAbsent @JsonInclude(JsonInclude.Include.NON_EMPTY) @JsonProperty("views")
          List<String> tempViewsRead,
      @MayBeAbsent @JsonInclude(JsonInclude.Include.NON_EMPTY) @JsonProperty("seeds")
          List<Long> randomSeeds,
      @JsonProperty("class") @MayBeAbsent String className) {
    /** Returns the fingerprint of a function, given the name of its implementing class. */
    public static Fingerprint ofFunction(String className) {
      return new Fingerprint(null, null, null, List.of(), List.of(), className);
    }
  }
}

package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;
import java.util.Map;

/**
 * The values of {@link SessionMessages.Entry}. Libra stores them without reading them. A plug-in of
 * another release may read them when the session moves.
 */
public final class Definitions {
  private Definitions() {}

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
   * @param value a row with one column, in the format that Spark writes to disk, so that no digit
   *     is lost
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
   * @param command a serialized command of Spark Connect
   * @param fingerprint null if a repeated call always creates an equal object, or if the plug-in of
   *     48bcabc recorded the call
   */
  public record RecordedCall(
      @MayBeAbsent String sql, @MayBeAbsent byte[] command, @MayBeAbsent Fingerprint fingerprint) {}

  /**
   * Shows whether a repeated call has created an equal object. A function has only {@code
   * className}, and a view has all other fields.
   *
   * @param spark the version of Spark that resolved the view
   * @param plan a hash of the resolved plan
   * @param outline a hash of the view's columns, and of the tables and views that it reads
   * @param views the names of the temporary views that the plan reads
   * @param seeds the seeds of the plan's random expressions
   */
  public record Fingerprint(
      @MayBeAbsent String spark,
      @MayBeAbsent String plan,
      @MayBeAbsent String outline,
      @MayBeAbsent @JsonInclude(JsonInclude.Include.NON_EMPTY) List<String> views,
      @MayBeAbsent @JsonInclude(JsonInclude.Include.NON_EMPTY) List<Long> seeds,
      @JsonProperty("class") @MayBeAbsent String className) {
    /** Returns the fingerprint of a function that this class implements. */
    public static Fingerprint ofFunction(String className) {
      return new Fingerprint(null, null, null, List.of(), List.of(), className);
    }
  }
}

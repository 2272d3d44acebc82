package org.libra.spark.protocol;

import java.util.List;

/** The messages about the result cache. */
public final class CacheMessages {
  private CacheMessages() {}

  /**
   * Asks the plug-in to compute the result key of a query, and says when to skip its execution.
   *
   * @param query the coordinator's hash of the text without comments and hints, the parameters and
   *     the limits of the result. If the text has hints, a dash and the hash of the text with them
   *     follow
   * @param maySkip false if the query must run in any case
   * @param storedKeys the keys of the newest stored results of this query
   * @param followedPools the query may wait for an equal query in one of these pools
   * @param ignoredOperation an operation with an equal query that has left no result; or empty
   * @param wantsEntryTerms whether the report should have {@link CacheEntryTerms}
   */
  public record Request(
      String query,
      boolean maySkip,
      List<String> storedKeys,
      List<String> followedPools,
      String ignoredOperation,
      boolean wantsEntryTerms) {}

  /**
   * Says how long a result key holds if nobody changes the catalog or these directories.
   *
   * @param validForMs counted from the arrival of the query
   * @param refusal why the result depends on more than that; or empty
   * @param needsStaleness the result also depends on the files of an external table, or on its
   *     user's permissions in the file system or the catalog
   */
  public record CacheEntryTerms(
      List<String> directories, long validForMs, String refusal, boolean needsStaleness) {}

  /**
   * Says how a {@link Request} has ended.
   *
   * @param key the result key; empty if the result is not cacheable
   * @param refusal why the result is not cacheable; or empty
   * @param isSkipped whether the execution was skipped
   * @param equalOperation if so, the operation that computes or has computed the result; or empty
   * @param difference if not, how the last run of the query differed in hints or settings; or empty
   */
  public record Report(
      String key,
      String refusal,
      boolean isSkipped,
      String equalOperation,
      String difference,
      @MayBeAbsent CacheEntryTerms entryTerms) {
    public static Report refused(String reason) {
      return new Report("", reason, false, "", "", null);
    }
  }
}

package org.libra.spark.protocol;

import java.util.List;

/** The messages between a coordinator and the driver of an application that Libra has launched. */
public final class ApplicationMessages {
  private ApplicationMessages() {}

  /**
   * A status report from a driver to a coordinator. The factory methods show which fields each phase has.
   *
   * @param driverId the random id of the driver's process
   *
   * @param secret proves that Libra has launched the driver
   *
   * @param token the token that clients need for the driver's Spark Connect server
   */
  public record Report(
      String driver,
      String phase,
      @MayBeAbsent String secret,
      @MayBeAbsent String host,
      @MayBeAbsent Integer port,
      @MayBeAbsent String token,
      @MayBeAbsent String sparkApplicationId,
      @MayBeAbsent String uiUrl,
      @MayBeAbsent int executors,
      @MayBeAbsent boolean lacksExecutors,
      @MayBeAbsent String reason) {
    /** Asks whether the driver may start Spark. */
    public static Report starting(String driver, String secret) {
      return new Report(driver, "starting", secret, null, null, null, null, null, 0, false, null);
    }

    /** Says that the Spark Connect server accepts connections. */
    public static Report ready(
        String driver,
        String secret,
        String host,
        int port,
        String token,
        String sparkApplicationId,
        String uiUrl,
        int executors) {
      return new Report(
          driver,
          "ready",
          secret,
          host,
          port,
          token,
          sparkApplicationId,
          uiUrl,
          executors,
          false,
          null);
    }

    /** Says that the driver is alive. */
    public static Report running(String driver, int executors, boolean lacksExecutors) {
      return new Report(
          driver, "running", null, null, null, null, null, null, executors, lacksExecutors, null);
    }

    /** Says why Spark did not start. */
    public static Report failed(String driver, String reason) {
      return new Report(driver, "failed", null, null, null, null, null, null, 0, false, reason);
    }

    /** Says that the driver exits. */
    public static Report ended(String driver) {
      return new Report(driver, "ended", null, null, null, null, null, null, 0, false, null);
    }
  }

  /** A coordinator's answer to a {@link Report}. */
  public record Response(boolean wanted, List<String> coordinators) implements DriverResponse {}
}

package org.libra.spark.calls;

import org.apache.spark.SparkContext;
import org.libra.spark.grants.Grants;
import org.libra.spark.protocol.StateUpdate;

/**
 * What Libra has told this server, with its revision.
 *
 * <p>Each statement names the revision that it relies on. If the server has an older one, it
 * refuses the statement, and Libra sends the present state first.
 */
public final class PushedState {
  /**
   * @param clock time of Libra's registry, in milliseconds since the Unix epoch
   * @param index place in its log
   */
  private record Revision(long clock, long index) {
    static final Revision NONE = new Revision(0, 0);

    static Revision parse(String text) {
      int dash = text.indexOf('-');
      return new Revision(
          Long.parseLong(text.substring(0, dash)), Long.parseLong(text.substring(dash + 1)));
    }

    boolean isBefore(Revision other) {
      return clock < other.clock || (clock == other.clock && index < other.index);
    }

    @Override
    public String toString() {
      return clock + "-" + index;
    }
  }

  private static volatile Revision revision = Revision.NONE;

  /** The SparkContext that has the pools of this revision. */
  private static volatile SparkContext context;

  private PushedState() {}

  public static boolean isBehind(String named, SparkContext present) {
    return context != present || revision.isBefore(Revision.parse(named));
  }

  /** Takes over a newer state. Returns the revision that this server has now. */
  static synchronized String update(StateUpdate state, SparkContext present) {
    Revision sent = Revision.parse(state.revision());
    if (context != present || revision.isBefore(sent)) {
      SchedulerPools.update(state.pools(), present);
      Grants.update(state.rights());
      revision = sent;
      context = present;
    }
    return revision.toString();
  }
}

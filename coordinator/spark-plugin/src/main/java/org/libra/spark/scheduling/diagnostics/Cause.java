package org.libra.spark.scheduling.diagnostics;

import java.util.ArrayList;
import java.util.List;
import org.apache.commons.lang3.exception.ExceptionUtils;

/**
 * An exception as coordinators get it.
 *
 * @param type the name of its class
 */
public record Cause(String type, String message) {
  private static final int MAX_CAUSES = 8;

  /** Returns an exception and its causes; nothing for null. A long chain loses its middle. */
  static List<Cause> chainOf(Throwable error) {
    List<Throwable> chain = new ArrayList<>(ExceptionUtils.getThrowableList(error));
    if (chain.size() > MAX_CAUSES) {
      chain.subList(MAX_CAUSES / 2, chain.size() - MAX_CAUSES / 2).clear();
    }
    return chain.stream()
        .map(it -> new Cause(it.getClass().getName(), Messages.shorten(it.getMessage())))
        .toList();
  }

  static List<Cause> withoutMessages(List<Cause> causes) {
    return causes.stream().map(it -> new Cause(it.type, Messages.REDACTED)).toList();
  }
}

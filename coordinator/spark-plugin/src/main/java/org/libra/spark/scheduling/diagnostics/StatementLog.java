package org.libra.spark.scheduling.diagnostics;

import java.util.ArrayList;
import java.util.List;
import org.libra.spark.protocol.MayBeAbsent;

/**
 * The last warnings and errors of a statement. It never changes.
 *
 * @param droppedLines the number of earlier lines
 * @param problem why this server collects no logs; null if it does
 */
public record StatementLog(List<Line> lines, long droppedLines, @MayBeAbsent String problem) {
  static final StatementLog EMPTY = new StatementLog(List.of(), 0, null);
  static final int MAX_LINES = 100;
  static final int MAX_CHARS = 32_000;

  /**
   * One event of the log.
   *
   * @param causes the logged exception and its causes
   */
  public record Line(long atMs, String level, String logger, String message, List<Cause> causes) {
    Line withoutMessages() {
      return new Line(atMs, level, logger, Messages.REDACTED, Cause.withoutMessages(causes));
    }

    private boolean repeats(Line other) {
      return new Line(other.atMs, level, logger, message, causes).equals(other);
    }

    private int chars() {
      return logger.length()
          + message.length()
          + causes.stream().mapToInt(it -> it.type().length() + it.message().length()).sum();
    }
  }

  /** Adds a line, unless it repeats one. The oldest lines make room. */
  StatementLog with(Line line) {
    if (lines.stream().anyMatch(line::repeats)) {
      return this;
    }
    List<Line> kept = new ArrayList<>(lines);
    kept.add(line);
    int chars = kept.stream().mapToInt(Line::chars).sum();
    while (kept.size() > MAX_LINES || chars > MAX_CHARS) {
      chars -= kept.remove(0).chars();
    }
    return new StatementLog(kept, droppedLines + lines.size() + 1 - kept.size(), problem);
  }

  /** Keeps each kind of line once. The number of lines would tell the number of tasks or files. */
  StatementLog withoutMessages() {
    StatementLog shown = EMPTY;
    for (Line line : lines) {
      shown = shown.with(line.withoutMessages());
    }
    return shown;
  }
}

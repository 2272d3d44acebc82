package org.libra.spark.scheduling.diagnostics;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.List;
import org.apache.logging.log4j.LogManager;
import org.junit.jupiter.api.Test;
import org.libra.spark.request.Disclosure;
import org.slf4j.LoggerFactory;
import org.slf4j.helpers.NOPLoggerFactory;

class StatementLogTest {
  private static StatementLog logOf(int lines, String text) {
    StatementLog log = StatementLog.EMPTY;
    for (int n = 0; n < lines; n++) {
      List<Cause> causes = Cause.chainOf(new IOException(text));
      log = log.with(new StatementLog.Line(n, "WARN", "Reader", "line " + n, causes));
    }
    return log;
  }

  @Test
  void aFullLogKeepsItsLastLinesAndCountsTheOthers() {
    StatementLog many = logOf(130, "short");
    assertEquals(30, many.droppedLines());
    assertEquals("line 129", many.lines().get(StatementLog.MAX_LINES - 1).message());
    StatementLog large = logOf(30, "long ".repeat(10_000));
    assertEquals(StatementLog.MAX_CHARS / Messages.MAX_CHARS, large.lines().size());
  }

  @Test
  void aRedactedLogTellsNeitherTextsNorTheNumberOfLines() {
    List<Cause> causes = List.of(new Cause("java.io.IOException", Messages.REDACTED));
    var line = new StatementLog.Line(30, "WARN", "Reader", Messages.REDACTED, causes);
    assertEquals(new StatementLog(List.of(line), 0, null), logOf(130, "SECRET").withoutMessages());
  }

  @Test
  void anotherLoggingLibraryIsNoticedEvenIfLog4jIsPresent() {
    var binding = LoggerFactory.getILoggerFactory();
    Object context = LogManager.getContext(false);
    assertNull(LogHook.problemWith(binding, context));
    assertEquals(Diagnostics.NO_LOG4J, LogHook.problemWith(new NOPLoggerFactory(), context));
    assertEquals(Diagnostics.NO_LOG4J, LogHook.problemWith(binding, new Object()));
  }

  @Test
  void aLongChainKeepsItsRootCause() {
    Throwable error = new IOException("root\n\tat a.B.c(B.java:1)\n\t... 3 more");
    for (int n = 0; n < 20; n++) {
      error = new IllegalStateException(null, error);
    }
    List<Cause> chain = Cause.chainOf(error);
    assertEquals(List.of(new Cause("java.io.IOException", "root")), chain.subList(7, chain.size()));
  }

  @Test
  void aLongMessageIsNotCutInsideAWord() {
    String padding = "x".repeat(Messages.MAX_CHARS - 20);
    assertEquals(padding + " …", Messages.shorten(padding + " https://ann:hunter2@host/path"));
  }

  @Test
  void aViewRestrictsUntilItIsKnownToBeTheUsersOwn() {
    Disclosure disclosure = new Disclosure();
    disclosure.enterView("v");
    assertTrue(disclosure.isRestricted());
    disclosure.checkView("v", false);
    assertFalse(disclosure.isRestricted());
  }
}

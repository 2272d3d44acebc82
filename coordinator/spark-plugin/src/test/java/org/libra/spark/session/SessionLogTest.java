package org.libra.spark.session;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;

class SessionLogTest {
  private final SessionLog log = new SessionLog(0, List.of());

  private String numbers() {
    return log.entries().stream()
        .map(entry -> String.valueOf(entry.number()))
        .collect(Collectors.joining(" "));
  }

  private static SessionLog.Call call(String text) {
    return new SessionLog.Call(text, false);
  }

  @Test
  void aReplacedViewIsRetainedOnlyIfItsReplacementReadsIt() {
    log.add("view", "base", "1", null);
    log.add("view", "v", "call", call("v from base"));
    log.add("view", "v", "call", call("v from base"));
    assertEquals("1 3", numbers());
    log.add("view", "v", "call", new SessionLog.Call("v from v", true));
    log.add("view", "base", "2", null);
    assertEquals("1 3 4 5", numbers());
    log.add("view", "v", "", null);
    assertEquals("5", numbers());
  }

  @Test
  void onlyTheLatestDefinitionOfAViewIsRetained() {
    log.add("view", "v", "1", null);
    log.add("view", "w", "1", null);
    log.add("view", "v", "2", null);
    assertEquals("2 3", numbers());
    log.add("view", "w", "", null);
    assertEquals("3", numbers());
  }

  @Test
  void aReplacedViewIsRetainedWhileADataFrameViewDependsOnIt() {
    log.add("view", "v", "1", null);
    log.add("view", "other", "1", null);
    log.add("view", "frame", "call", call("select * from v"));
    log.add("view", "v", "2", null);
    assertEquals("1 2 3 4", numbers());
    log.add("view", "frame", "call", call("select 1"));
    assertEquals("2 4 5", numbers());
  }

  @Test
  void anOldSettingIsRetainedIfADataFrameViewWasCreatedUnderIt() {
    log.add("setting", "zone", "1", null);
    log.add("view", "frame", "call", call("select 1"));
    log.add("setting", "zone", "2", null);
    log.add("setting", "zone", "3", null);
    assertEquals("1 2 4", numbers());
    log.add("setting", "zone", "", null);
    assertEquals("1 2 5", numbers());
  }
}

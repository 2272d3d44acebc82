package org.libra.spark.launch;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.Test;

final class ExceptionExtractorTest {
  private static void check(String output, String expected) {
    assertEquals(
        expected.lines().toList(), ExceptionExtractor.extractFrom(output.lines().toList()), output);
  }

  @Test
  void aPythonExceptionIsExtractedWithItsTraceback() {
    check(
        """
        args []
        Traceback (most recent call last):
          File "job.py", line 8, in <module>
            read()
        ValueError: no rows
        26/12/23 01:16:03 INFO SparkContext: Successfully stopped SparkContext
        """,
        """
        Traceback (most recent call last):
          File "job.py", line 8, in <module>
            read()
        ValueError: no rows
        """);
  }

  @Test
  void aJavaExceptionIsExtractedWithItsCausesAndTopFrames() {
    check(
        """
        Exception in thread "main" org.apache.spark.SparkException: Job aborted
        \tat a.B.c(B.scala:1)
        \tat a.B.d(B.scala:2)
        \tat a.B.e(B.scala:3)
        Caused by: java.io.IOException: disk full
        \tat f.G.h(G.java:9)
        \t... 12 more
        \t... 13 more
        """,
        """
        Exception in thread "main" org.apache.spark.SparkException: Job aborted
        \tat a.B.c(B.scala:1)
        \tat a.B.d(B.scala:2)
        Caused by: java.io.IOException: disk full
        \tat f.G.h(G.java:9)
        \t... 12 more
        """);
  }

  @Test
  void theLastLinesAreReturnedIfTheLogHasNoException() {
    check("26/12/23 01:16:03 INFO x\nno input for 2026-12-01\n", "no input for 2026-12-01\n");
    List<String> many = "line\n".repeat(50).lines().toList();
    assertEquals(20, ExceptionExtractor.extractFrom(many).size());
  }
}

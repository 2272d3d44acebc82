package org.libra.spark.launch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

final class BatchProgramTest {
  @TempDir private Path directory;

  private BatchProgram start(String script) throws IOException {
    Files.createDirectories(BatchProgram.workDirectory(directory));
    return BatchProgram.start(directory, List.of("sh", "-c", script), Map.of("GREETING", "hello"));
  }

  @Test
  void theExitCodeAndTheOutputAreKept() throws IOException {
    BatchProgram program = start("echo $GREETING; echo \"[$SPARK_LIBRA_SECRET]\" >&2; pwd; exit 7");
    assertEquals(7, program.waitFor());
    List<String> output = Files.readAllLines(BatchProgram.logFile(directory));
    // The program does not get what belongs to the driver.
    assertEquals(
        List.of("hello", "[]", BatchProgram.workDirectory(directory).toRealPath().toString()),
        output);
    BatchProgram.deleteFiles(directory);
    assertFalse(Files.exists(directory));
  }

  /** The child process outlives its parent by a second, as Python can outlive its JVM. */
  @Test
  void waitingForAProgramAlsoWaitsForItsChildProcesses() throws IOException {
    Path work = BatchProgram.workDirectory(directory);
    String child =
        "trap \"sleep 1; touch cleaned; exit\" TERM; touch ready; while :; do sleep 0.1; done";
    BatchProgram program = start("sh -c '" + child + "' & wait");
    while (!Files.exists(work.resolve("ready"))) {
      Threads.sleep(10);
    }
    new Thread(program::terminate).start();
    assertEquals(128 + 15, program.waitFor());
    assertTrue(Files.exists(work.resolve("cleaned")));
  }

  /**
   * The child process is like Python after its JVM was killed. The driver that has started it may
   * be killed too.
   */
  @Test
  void anOrphanedChildIsTerminatedWhenTheProgramExits() throws IOException {
    Path work = BatchProgram.workDirectory(directory);
    String child =
        "trap \"touch ended; exit\" TERM; touch ready; for _ in $(seq 300); do sleep 0.1; done";
    start("sh -c '" + child + "' & until test -e ready; do sleep 0.1; done; exit 3");
    assertEquals(3, BatchProgram.startedByEarlierDriver(directory).waitFor());
    assertTrue(Files.exists(work.resolve("ended")));
  }

  /** On a busy machine, the process id is written late. */
  @Test
  void theExitCodeIsReturnedEvenIfThePidFileIsMissing() throws IOException {
    BatchProgram program = start("sleep 3; exit 5");
    while (!Files.exists(BatchProgram.logFile(directory))) {
      Threads.sleep(10);
    }
    Files.delete(directory.resolve("pid"));
    assertEquals(5, program.waitFor());
  }

  @Test
  void aProgramCannotBeStartedTwice() throws IOException {
    assertNull(BatchProgram.startedByEarlierDriver(directory));
    assertEquals(0, start("echo once").waitFor());
    assertThrows(IOException.class, () -> start("echo twice"));
    assertEquals(0, BatchProgram.startedByEarlierDriver(directory).waitFor());
    assertEquals(List.of("once"), Files.readAllLines(BatchProgram.logFile(directory)));
  }

  @Test
  void theSparkConfFileIsReadableOnlyByItsOwner() throws IOException {
    Path conf = BatchProgram.writeSparkConfFile(directory, Map.of("spark.a", "b = c"));
    assertEquals(
        "rw-------",
        java.nio.file.attribute.PosixFilePermissions.toString(Files.getPosixFilePermissions(conf)));
    assertTrue(Files.readString(conf).contains("spark.a=b \\= c"));
  }
}

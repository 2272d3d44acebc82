package org.libra.spark.tables;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FilterFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.util.Progressable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Servers know each other only by their tickets. So each lock that a test takes is like one of
 * another server.
 */
@Timeout(120)
class FileSystemLockTest {
  private static final int SERVERS = 4;

  @TempDir java.nio.file.Path temporary;
  private final ExecutorService servers = Executors.newFixedThreadPool(SERVERS);
  private FileSystem fs;

  @BeforeEach
  void findFileSystem() throws IOException {
    fs =
        new FilterFileSystem(FileSystem.getLocal(new Configuration())) {
          /** Does nothing, as on S3. */
          @Override
          public void setTimes(Path path, long modified, long accessed) {}
        };
  }

  @AfterEach
  void stopServers() {
    servers.shutdownNow();
  }

  private FileSystemLock take(String name, boolean isExclusive)
      throws IOException, InterruptedException {
    return FileSystemLock.take("orders", fs, folder(name), isExclusive);
  }

  private Path folder(String name) {
    return new Path(temporary.toString(), name);
  }

  private int tickets(String name) throws IOException {
    return fs.listStatus(folder(name), path -> path.getName().startsWith("turn-")).length;
  }

  @Test
  void anExclusiveLockIsAlone() throws Exception {
    AtomicInteger holders = new AtomicInteger();
    List<Callable<Boolean>> attempts = new ArrayList<>();
    for (int server = 0; server < SERVERS; server++) {
      // One of them would share its lock.
      boolean isExclusive = server != 0;
      attempts.add(
          () -> {
            FileSystemLock lock = take("lock", isExclusive);
            holders.incrementAndGet();
            Thread.sleep(10);
            boolean isAlone = holders.get() == 1;
            holders.decrementAndGet();
            lock.release();
            return isAlone;
          });
    }
    for (int round = 0; round < 10; round++) {
      for (Future<Boolean> isAlone : servers.invokeAll(attempts)) {
        assertTrue(isAlone.get());
      }
    }
  }

  @Test
  void serversThatChooseTheSameNumberGetTheLockOneAfterTheOther() throws Exception {
    CountDownLatch hasChosen = new CountDownLatch(1);
    CountDownLatch otherBegan = new CountDownLatch(1);
    FileSystem slow =
        new FilterFileSystem(fs) {
          @Override
          public FSDataOutputStream create(
              Path file,
              FsPermission mode,
              boolean overwrite,
              int buffer,
              short copies,
              long block,
              Progressable progress)
              throws IOException {
            if (!file.getName().startsWith("turn-choosing")) {
              hasChosen.countDown();
              // Time for the other server to get the same number, and to begin if it does not wait.
              assertDoesNotThrow(() -> otherBegan.await(500, TimeUnit.MILLISECONDS));
            }
            return super.create(file, mode, overwrite, buffer, copies, block, progress);
          }
        };
    Future<FileSystemLock> first =
        servers.submit(() -> FileSystemLock.take("orders", slow, folder("lock"), false));
    hasChosen.await();
    Future<FileSystemLock> second =
        servers.submit(
            () -> {
              FileSystemLock lock = take("lock", true);
              otherBegan.countDown();
              return lock;
            });
    FileSystemLock lock = first.get();
    assertFalse(second.isDone());
    lock.release();
    second.get().release();
  }

  @Test
  void sharedLocksAreTakenTogether() throws Exception {
    FileSystemLock one = take("lock", false);
    FileSystemLock other = take("lock", false);
    one.release();
    other.checkStillHeld();
    other.release();
    take("lock", true).release();
  }

  @Test
  void onlyServersThatDoNotAnswerLoseTheirLock() throws Exception {
    FileSystemLock living = take("of-the-living", true);
    Future<FileSystemLock> waiting = servers.submit(() -> take("of-the-living", true));
    while (tickets("of-the-living") < 2) {
      Thread.sleep(5);
    }
    try (OtherServer dead = new OtherServer(folder("lock"));
        OtherServer suspended = new OtherServer(folder("lock"))) {
      dead.signal("KILL");
      suspended.signal("STOP");

      FileSystemLock lock = take("lock", true);

      assertEquals(1, tickets("lock"));
      suspended.signal("CONT");
      assertTrue(suspended.check().startsWith("this Spark server has lost its lock on orders"));
      lock.checkStillHeld();
      lock.release();
    }
    assertFalse(waiting.isDone());
    living.checkStillHeld();
    living.release();
    waiting.get().release();
    assertEquals(0, fs.listStatus(folder("of-the-living")).length);
  }
}

package org.libra.spark.write.files;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class JobDirectoryTest {
  private final Configuration conf = new Configuration();
  @TempDir java.nio.file.Path table;
  private FileSystem fs;

  @BeforeEach
  void findFileSystem() throws IOException {
    fs = FileSystem.getLocal(conf);
  }

  private Path path(String name) {
    return new Path(table.toString(), name);
  }

  private JobDirectory job(int number) throws IOException {
    return new JobDirectory(path("_temporary/" + number), conf);
  }

  @Test
  void anEmptyTemporaryDirectoryIsTreatedAsAnUnfinishedJob() throws IOException {
    Path directory = new Path(table.toString());
    assertFalse(JobDirectory.hasOnlyUnfinishedJobs(fs, directory));
    fs.mkdirs(path("_temporary"));
    assertTrue(JobDirectory.hasOnlyUnfinishedJobs(fs, directory));
    fs.create(path("rows.parquet")).close();
    assertFalse(JobDirectory.hasOnlyUnfinishedJobs(fs, directory));
  }

  @Test
  void concurrentJobsDoNotDeleteEachOthersFiles() throws Exception {
    int jobs = 4;
    ExecutorService threads = Executors.newFixedThreadPool(jobs);
    List<Future<?>> ends = new ArrayList<>();
    for (int number = 0; number < jobs; number++) {
      JobDirectory job = job(number);
      Path rows = path("_temporary/" + number + "/rows");
      ends.add(
          threads.submit(
              () -> {
                for (int round = 0; round < 25; round++) {
                  job.create();
                  fs.create(rows).close();
                  job.checkNotDeleted();
                  assertTrue(fs.exists(rows));
                  job.deleteOwnAndAbandonedDirectories();
                }
                return null;
              }));
    }
    threads.shutdown();
    for (Future<?> end : ends) {
      end.get();
    }
    assertFalse(Files.exists(table.resolve("_temporary")));
  }

  @Test
  void aJobFailsIfItsDirectoryWasDeletedAndRecreated() throws IOException {
    JobDirectory job = job(1);
    job.create();
    fs.delete(path("_temporary"), true);
    // A task that goes on creates the directory again.
    fs.create(path("_temporary/1/rows")).close();
    String message = assertThrows(IOException.class, job::checkNotDeleted).getMessage();
    assertTrue(
        message.startsWith("nothing was written: ") && message.contains(table.toString()), message);
  }

  @Test
  void clearingATableKeepsUncommittedJobDirectories() throws IOException {
    JobDirectory job = job(1);
    job.create();
    fs.create(path("part-0.parquet")).close();
    fs.create(path("day=1/part-0.parquet")).close();
    Path directory = fs.makeQualified(new Path(table.toString()));
    assertEquals(
        Set.of(new Path(directory, "part-0.parquet"), new Path(directory, "day=1")),
        Set.copyOf(JobDirectory.committedPaths(fs, directory, directory)));
  }

  @Test
  void clearingAParentOfTheTableDirectoryKeepsTheJobDirectory() throws IOException {
    JobDirectory job = new JobDirectory(path("orders/_temporary/1"), conf);
    job.create();
    fs.create(path("part-0.parquet")).close();
    Path parent = fs.makeQualified(new Path(table.toString()));
    assertEquals(
        List.of(new Path(parent, "part-0.parquet")),
        JobDirectory.committedPaths(fs, parent, new Path(parent, "orders")));
  }

  @Test
  void directoriesOfCrashedDriversAreRemovedAfterAWeek() throws IOException {
    job(1).create();
    job(2).create();
    job(3).create();
    fs.setTimes(path("_temporary/1"), System.currentTimeMillis() - TimeUnit.DAYS.toMillis(8), -1);
    job(3).deleteOwnAndAbandonedDirectories();
    assertFalse(fs.exists(path("_temporary/1")));
    job(2).checkNotDeleted();
  }
}

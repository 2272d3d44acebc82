package org.libra.spark.write.locks;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ClusterLockTest {
  @ParameterizedTest
  @CsvSource({
    "t/a=1/ t/a=10/, t/a=1/ t/a=10/",
    "t/a=1/b=1/ t/a=1/ t/a=1-/, t/a=1-/ t/a=1/",
    "t/a=1/b=1/ t/a=1/b=2/ t/a=2/b=1/, t/a=1/ t/a=2/",
    "t/a=1/ t/a=2/ t/a=3/, t/",
    "t/a=1/ elsewhere/, t/"
  })
  void theLocksCoverAllDirectoriesAndDoNotOverlap(String directories, String locks) {
    assertEquals(
        List.of(locks.split(" ")), ClusterLock.cover("t/", List.of(directories.split(" ")), 2));
  }

  @Test
  void tenThousandPartitionsOfTenDaysTakeTenLocks() {
    var all = IntStream.range(0, 10_000).mapToObj(it -> "t/d=" + it % 10 + "/n=" + it + "/");
    assertEquals(10, ClusterLock.cover("t/", all.toList(), ClusterLock.MAX_DIRECTORIES).size());
  }
}

package org.libra.spark.resultcache;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.junit.jupiter.api.Test;

class FileAccessTest {
  @Test
  void aQueryIsNotCacheableIfItsFileSystemClassIsMissing() {
    Configuration hadoop = new Configuration();
    hadoop.set("fs.abfss.impl", "example.MissingFileSystem");
    FileAccess access = new FileAccess();
    access.addDirectories(List.of(new Path("abfss://lake@account/table")));
    assertThrows(NotCacheable.class, () -> access.check(hadoop));
  }
}

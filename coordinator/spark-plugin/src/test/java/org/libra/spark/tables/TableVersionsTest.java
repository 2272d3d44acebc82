package org.libra.spark.tables;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class TableVersionsTest {
  private final Configuration conf = new Configuration();
  @TempDir java.nio.file.Path schema;
  private Path table;

  @BeforeEach
  void nameTable() {
    table = new Path(schema.toString(), "orders");
  }

  private String version() throws IOException {
    return TableVersionFiles.version(table, conf);
  }

  private TableVersions.Change change(Path folder) throws IOException {
    TableVersions.Change change = new TableVersions.Change(Set.of(folder), conf);
    change.begin();
    return change;
  }

  @Test
  void eachWriteGivesANewVersion() throws IOException {
    TableVersionFiles.createIfMissing(table, conf);
    String before = version();
    assertFalse(before.isEmpty());
    assertEquals(before, version());

    TableVersions.Change write = change(table);
    assertTrue(version().isEmpty(), "files are being moved");
    write.end();
    String after = version();
    assertFalse(after.isEmpty());
    assertNotEquals(before, after);

    change(new Path(table, "day=1")).end();
    assertFalse(version().isEmpty());
    assertNotEquals(after, version(), "a partition is a part of its table");
  }

  @Test
  void thereIsNoVersionUntilAllWritesHaveEnded() throws IOException {
    TableVersionFiles.createIfMissing(table, conf);
    TableVersions.Change one = change(table);
    TableVersions.Change other = change(table);
    one.end();
    assertTrue(version().isEmpty());
    other.end();
    assertFalse(version().isEmpty());
  }

  @Test
  void aKilledWriterCountsAsANewVersionAfterAnHour() throws IOException {
    TableVersionFiles.createIfMissing(table, conf);
    String before = version();
    Path note = TableVersionFiles.around(table, conf).get(0).noteChange();
    long hoursAgo = System.currentTimeMillis() - TimeUnit.HOURS.toMillis(2);
    assertTrue(version().isEmpty());
    note.getFileSystem(conf).setTimes(note, hoursAgo, -1);
    assertFalse(version().isEmpty());
    assertNotEquals(before, version(), "the writer may have moved files");
  }

  @Test
  void neitherReadersNorWritersGiveATableItsFirstVersion() throws IOException {
    assertTrue(version().isEmpty());
    change(table).end();
    assertFalse(Files.exists(schema.resolve("_libra")));
  }
}

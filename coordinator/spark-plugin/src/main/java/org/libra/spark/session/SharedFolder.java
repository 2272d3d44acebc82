package org.libra.spark.session;

import java.io.IOException;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.connect.service.SessionHolder;

/**
 * The folder {@code _libra} in Spark's warehouse folder. All Spark servers of one catalog can read
 * it.
 */
record SharedFolder(SessionHolder holder) {
  Path path(String name) {
    return new Path(holder.session().sessionState().conf().warehousePath(), "_libra/" + name);
  }

  FileSystem files(Path path) throws IOException {
    return path.getFileSystem(holder.session().sessionState().newHadoopConf());
  }
}

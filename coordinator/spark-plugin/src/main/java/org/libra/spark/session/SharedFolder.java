package org.libra.spark.session;

import java.io.IOException;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.connect.service.SessionHolder;

/**
 * The folder that holds session uploads and encryption keys. All Spark servers that share a catalog
 * can read it. By default it is {@code _libra} in Spark's warehouse folder.
 */
record SharedFolder(SessionHolder holder) {
  static final String KEY = "spark.libra.sharedFolder";

  Path path(String name) {
    // Use the server's setting, so that a session cannot choose where keys are read or written.
    String chosen = holder.session().sparkContext().conf().get(KEY, "");
    return chosen.isBlank()
        ? new Path(holder.session().sessionState().conf().warehousePath(), "_libra/" + name)
        : new Path(chosen, name);
  }

  FileSystem files(Path path) throws IOException {
    return path.getFileSystem(holder.session().sessionState().newHadoopConf());
  }
}

package org.libra.spark.session;

import java.io.IOException;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.common.HadoopLogin;

/**
 * The directory that holds session uploads and encryption keys. All Spark servers that share a
 * catalog can read it. By default it is {@code _libra} in Spark's warehouse directory.
 *
 * <p>With {@code run-as: user}, each user has a directory that no other user can read. By default
 * it is {@code _libra} in the user's home directory, because in a common directory anybody could
 * create it first.
 */
record SharedDirectory(SessionHolder holder) {
  static final String KEY = "spark.libra.sharedDirectory";

  private static final FsPermission OWNER_ONLY = new FsPermission((short) 0700);

  Path path(String name) throws IOException {
    // Use the server's setting, so that a session cannot choose where keys are read or written.
    String chosen = holder.session().sparkContext().conf().get(KEY, "");
    if (HadoopLogin.USER != null) {
      return new Path(directoryOfUser(chosen), name);
    }
    return chosen.isBlank()
        ? new Path(holder.session().sessionState().conf().warehousePath(), "_libra/" + name)
        : new Path(chosen, name);
  }

  private Path directoryOfUser(String chosen) throws IOException {
    Configuration conf = holder.session().sparkContext().hadoopConfiguration();
    Path directory =
        chosen.isBlank()
            ? new Path(FileSystem.get(conf).getHomeDirectory(), "_libra")
            : new Path(chosen, HadoopLogin.USER);
    FileSystem files = directory.getFileSystem(conf);
    files.mkdirs(directory, OWNER_ONLY);
    String owner = files.getFileStatus(directory).getOwner();
    if (!owner.equals(HadoopLogin.USER)) {
      throw new IOException(directory + " belongs to " + owner + "; allowed: " + HadoopLogin.USER);
    }
    return directory;
  }

  FileSystem files(Path path) throws IOException {
    return path.getFileSystem(holder.session().sessionState().newHadoopConf());
  }
}

package org.libra.spark.launch;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.SparkHadoopUtil;

/**
 * Resolves the files of a batch that begin with {@code default-fs:}, as those of Livy's clients do.
 *
 * <p>Only a process of {@code spark-submit} has all of Hadoop's settings, so {@link #main} finds
 * the file system there.
 */
public final class DefaultFileSystem {
  private static final String SCHEME = "default-fs:";

  /** The file in the working directory to which {@link #main} writes the file system's URL. */
  private static final String ANSWER = ".default-fs";

  private DefaultFileSystem() {}

  /** Returns whether these arguments of {@code spark-submit} need {@link #main} to run. */
  public static boolean isNamedIn(List<String> arguments) {
    return !resolve(arguments, "").equals(arguments);
  }

  /** Returns the arguments with complete URLs. {@link #main} must have run in {@code work}. */
  public static List<String> resolve(List<String> arguments, Path work) throws IOException {
    Path answer = work.resolve(ANSWER);
    if (!Files.exists(answer)) {
      throw new IOException("Spark cannot name Hadoop's default file system; see the batch's log");
    }
    String url = Files.readString(answer);
    Files.delete(answer);
    return resolve(arguments, url.replaceFirst("/$", ""));
  }

  /** Pairs of an option and its value precede the program. Its own arguments stay as they are. */
  private static List<String> resolve(List<String> arguments, String url) {
    List<String> resolved = new ArrayList<>(arguments);
    int at = 0;
    for (; at + 1 < arguments.size() && arguments.get(at).startsWith("--"); at += 2) {
      if (List.of("--py-files", "--jars", "--files", "--archives").contains(arguments.get(at))) {
        resolved.set(at + 1, resolveEach(arguments.get(at + 1), url));
      }
    }
    if (at < arguments.size()) {
      resolved.set(at, resolveEach(arguments.get(at), url));
    }
    return resolved;
  }

  private static String resolveEach(String files, String url) {
    return Stream.of(files.split(",", -1))
        .map(
            it ->
                it.startsWith(SCHEME)
                    ? url + it.substring(SCHEME.length()).replace(" ", "%20")
                    : it)
        .collect(Collectors.joining(","));
  }

  /** {@code spark-submit} runs this in the working directory. */
  public static void main(String[] args) throws IOException {
    var hadoop = SparkHadoopUtil.get().newConfiguration(new SparkConf());
    Files.writeString(Path.of(ANSWER), FileSystem.getDefaultUri(hadoop).toString());
  }
}

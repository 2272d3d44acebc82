package org.libra.spark.launch;

import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.SparkHadoopUtil;
import org.apache.spark.util.DependencyUtils;
import org.apache.spark.util.Utils;

/**
 * Puts the {@code --files} and {@code --archives} of a batch into its working directory, as YARN
 * does in cluster mode. Batches run in client mode, where {@code spark-submit} does not do that. In
 * that mode, Spark also ignores aliases, such as the {@code b.conf} in {@code a.conf#b.conf}.
 *
 * <p>Downloading and unpacking need Spark's settings and more memory, so {@link #main} does them in
 * a separate process.
 */
public final class BatchFiles {
  private static final String FILES = "--files";
  private static final String ARCHIVES = "--archives";
  private static final Set<String> LOCAL_SCHEMES = Set.of("file", "local");

  /** The directory for downloads and archives, beside the working directory. */
  static final String STORE = "files";

  private final Path work;

  /** The arguments of {@code spark-submit}. The list starts with pairs of option name and value. */
  private final List<String> arguments;

  public BatchFiles(Path work, List<String> arguments) {
    this.work = work;
    this.arguments = new ArrayList<>(arguments);
  }

  /**
   * One entry of {@code --files} or {@code --archives}.
   *
   * @param alias the name after {@code #}; empty if there is none
   */
  private record Entry(URI source, String alias) {
    static Entry of(String text, Path work) {
      String[] parts = text.trim().split("#", 2);
      boolean isUrl = parts[0].split("/", 2)[0].contains(":");
      URI source =
          isUrl
              ? URI.create(parts[0].replace(" ", "%20"))
              : work.resolve(parts[0]).toFile().toURI();
      return new Entry(
          source, parts.length == 1 ? "" : isUrl ? parts[1].replace("%20", " ") : parts[1]);
    }

    /**
     * Returns the name that the file gets in the working directory: its alias, or else its own
     * name.
     */
    String name() {
      return new File(alias.isEmpty() && source.getPath() != null ? source.getPath() : alias)
          .getName();
    }

    /** Returns the path of the file on this machine, or null if the file must be downloaded. */
    Path local() {
      return LOCAL_SCHEMES.contains(source.getScheme()) && source.getPath() != null
          ? Path.of(source.getPath())
          : null;
    }

    /**
     * Returns whether this entry refers to exactly one file or directory: a local path that exists,
     * or a remote URL without wildcards. Other entries are left to Spark.
     */
    boolean isSingle() {
      return local() == null ? !name().matches("|.*[*?\\[{].*") : Files.exists(local());
    }

    String url() {
      try {
        return source + (alias.isEmpty() ? "" : new URI(null, null, alias).toString());
      } catch (URISyntaxException impossible) {
        throw new IllegalStateException(impossible);
      }
    }
  }

  /**
   * Links or copies local files into the working directory. Remote files and archives are left to
   * {@link #main}.
   *
   * @return the arguments for {@link #main}; empty if it has nothing to do
   */
  public List<String> placeLocalFiles() throws IOException {
    List<String> rest = new ArrayList<>();
    for (String text : list(FILES)) {
      Entry file = Entry.of(text, work);
      if (file.isSingle() && !isPlaced(file)) {
        if (file.local() == null) {
          rest.addAll(List.of(FILES, file.url()));
        } else if (file.alias().isEmpty() || Files.isDirectory(file.local())) {
          Files.createSymbolicLink(work.resolve(file.name()), file.local());
        } else {
          // The file has an alias, so copy it instead of linking it. Spark would follow a link and
          // use the file's original name, not the alias.
          Files.copy(file.local(), work.resolve(file.name()));
        }
      }
    }
    List<String> archives = new ArrayList<>();
    for (String text : list(ARCHIVES)) {
      Entry archive = makeRoom(Entry.of(text, work));
      archives.add(archive.url());
      if (archive.isSingle() && !isPlaced(archive)) {
        rest.addAll(List.of(ARCHIVES, archive.url()));
      }
    }
    replace(ARCHIVES, archives);
    return rest;
  }

  /**
   * Moves an archive out of the working directory if it occupies the path needed for its unpacked
   * contents. The archive stays if the batch also lists it as a file or jar.
   */
  private Entry makeRoom(Entry archive) throws IOException {
    Path target = work.resolve(archive.name());
    boolean isAlsoFile =
        List.of(FILES, "--jars", "--py-files").stream()
            .anyMatch(option -> list(option).contains(archive.name()));
    if (!target.equals(archive.local()) || isAlsoFile || !Files.isRegularFile(target)) {
      return archive;
    }
    Path moved = Files.createDirectories(work.resolveSibling(STORE)).resolve(archive.name());
    Files.move(target, moved, StandardCopyOption.REPLACE_EXISTING);
    return new Entry(moved.toFile().toURI(), archive.alias());
  }

  /**
   * Returns the {@code spark-submit} arguments. Each {@code file#alias} in {@code --files} is
   * replaced by the path of its copy in the working directory. Call this after all files are in
   * place.
   */
  public List<String> submitArguments() {
    List<String> files = new ArrayList<>();
    for (String text : list(FILES)) {
      Entry file = Entry.of(text, work);
      boolean isRenamed = !file.alias().isEmpty() && isPlaced(file);
      files.add(isRenamed ? work.resolve(file.name()).toFile().toURI().toString() : text);
    }
    replace(FILES, files);
    return arguments;
  }

  private boolean isPlaced(Entry entry) {
    return Files.exists(work.resolve(entry.name()), LinkOption.NOFOLLOW_LINKS);
  }

  /** Returns the position of an option's value; -1 if there is no such option. */
  private int position(String option) {
    for (int i = 0; i + 1 < arguments.size() && arguments.get(i).startsWith("--"); i += 2) {
      if (arguments.get(i).equals(option)) {
        return i + 1;
      }
    }
    return -1;
  }

  private List<String> list(String option) {
    int at = position(option);
    return at < 0
        ? List.of()
        : List.of(arguments.get(at).split(",")).stream().filter(it -> !it.isBlank()).toList();
  }

  private void replace(String option, List<String> files) {
    if (!files.isEmpty()) {
      arguments.set(position(option), String.join(",", files));
    }
  }

  /**
   * Downloads files and unpacks archives. {@code spark-submit} runs this in the working directory.
   *
   * @param args pairs of {@code --files} or {@code --archives}, and a URL
   */
  public static void main(String[] args) throws IOException {
    SparkConf conf = new SparkConf();
    Configuration hadoop = SparkHadoopUtil.get().newConfiguration(conf);
    Path work = Path.of("").toAbsolutePath();
    Path store = Files.createDirectories(work.resolveSibling(STORE));
    int exitCode = 0;
    for (int i = 0; i < args.length; i += 2) {
      Entry entry = Entry.of(args[i + 1], work);
      try {
        Path directory = Files.createTempDirectory(store, null);
        Path file = entry.local();
        if (file == null) {
          file =
              Path.of(
                  URI.create(
                      DependencyUtils.downloadFile(
                          entry.source().toString(), directory.toFile(), conf, hadoop)));
        }
        if (args[i].equals(ARCHIVES)) {
          Path unpacked = Files.createTempDirectory(store, null);
          Utils.unpack(file.toFile(), unpacked.toFile());
          file = unpacked;
        }
        // The move is atomic, so the program never sees a partial file.
        Files.move(file, work.resolve(entry.name()));
      } catch (Exception error) {
        System.err.println(
            BatchLog.LIBRA_PREFIX + entry.name() + " is not in the working directory: " + error);
        exitCode = 1;
      }
    }
    System.exit(exitCode);
  }
}

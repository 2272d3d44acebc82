package org.libra.spark.catalog.sources;

import java.io.IOException;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.commons.lang3.StringUtils;
import org.apache.hadoop.fs.GlobExpander;
import org.apache.hadoop.fs.Path;

/**
 * Finds the directories that contain all matches of a glob pattern, without listing any directory.
 */
public final class Globs {
  /** If a pattern expands to more roots than this, their parent directory is used instead. */
  private static final int MAX_ROOTS = 10_000;

  private static final Pattern ESCAPE = Pattern.compile("(?s)\\\\(.)");
  private static final Pattern WILDCARD = Pattern.compile("[*?\\[{]");
  private static final String LITERAL = "([^*?\\[\\]{}\\\\]*+)";
  private static final Pattern ALTERNATIVES =
      Pattern.compile(LITERAL + "\\{" + LITERAL + "\\}" + LITERAL);

  private Globs() {}

  /**
   * Returns the part of an absolute path before its first wildcard, once for each alternative in
   * braces.
   *
   * @throws IOException if the pattern is not valid, or hides a step to a parent directory
   */
  public static List<Path> roots(Path pattern) throws IOException {
    URI url = pattern.toUri();
    List<Path> roots = new ArrayList<>();
    // Like Hadoop, first expand the braces that contain slashes.
    for (String flat : GlobExpander.expand(url.getPath())) {
      if (List.of(unescaped(flat).split("/")).contains("..")) {
        throw new IOException("the pattern leaves its directory");
      }
      for (String root : roots(flat)) {
        roots.add(new Path(url.getScheme(), url.getAuthority(), root.isEmpty() ? "/" : root));
      }
    }
    return roots;
  }

  private static List<String> roots(String pattern) {
    List<String> roots = List.of("");
    for (String part : StringUtils.split(pattern, '/')) {
      List<String> names = names(part);
      if (names.isEmpty()
          || names.contains("..")
          || (long) roots.size() * names.size() > MAX_ROOTS) {
        break;
      }
      roots = roots.stream().flatMap(root -> names.stream().map(it -> root + "/" + it)).toList();
    }
    return roots;
  }

  /** Returns the names that one part of a path matches; empty if only a listing can tell. */
  private static List<String> names(String part) {
    if (!WILDCARD.matcher(ESCAPE.matcher(part).replaceAll("")).find()) {
      return List.of(unescaped(part));
    }
    Matcher braces = ALTERNATIVES.matcher(part);
    return braces.matches()
        ? Stream.of(braces.group(2).split(",", -1))
            .map(it -> braces.group(1) + it + braces.group(3))
            .toList()
        : List.of();
  }

  private static String unescaped(String text) {
    return ESCAPE.matcher(text).replaceAll("$1");
  }
}

package org.libra.spark.write.load.sheets;

import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import org.apache.commons.lang3.StringUtils;
import org.libra.spark.write.load.formats.FileRows;
import org.libra.spark.write.load.formats.TextFile;

/** Finds the separator of a CSV file: the one that gives the most lines equally many fields. */
final class Separators {
  /** The separator of a file with one column. */
  static final char NONE = TextFile.MALFORMED;

  private static final List<Character> USUAL = List.of(',', ';', '\t', '|');

  /** So many lines have a separator so often. */
  private record Fit(char separator, int lines, int count) {}

  private static final Comparator<Fit> ORDER =
      Comparator.comparingInt(Fit::lines).thenComparingInt(Fit::count);

  private Separators() {}

  /**
   * Returns the separator.
   *
   * @param lines the first lines that are not blank, without their quoted texts
   * @param beginsWithHeader whether the user has said that the first of them is the header
   */
  static char of(List<String> lines, boolean beginsWithHeader, String file) {
    if (lines.isEmpty()) {
      return ',';
    }
    String first = lines.get(0);
    List<Fit> fits =
        USUAL.stream()
            .filter(it -> first.indexOf(it) >= 0 || !beginsWithHeader)
            .map(it -> fitOf(it, lines))
            .filter(it -> it.lines() > 0)
            .sorted(ORDER.reversed())
            .toList();
    boolean mayHaveOneColumn = USUAL.stream().allMatch(it -> first.indexOf(it) < 0);
    if (fits.isEmpty()) {
      return lines.stream().anyMatch(it -> it.contains(",")) ? NONE : ',';
    } else if (mayHaveOneColumn && hasCommasOnlyInNumbers(lines)) {
      return NONE;
    }
    Fit best = fits.get(0);
    if (mayHaveOneColumn && !fitsRest(best, lines)) {
      // These characters are in some values of one column, or lines are broken.
      return best.lines() > 2 && best.lines() * 2 > lines.size() && best.count() > 1
          ? best.separator()
          : ',';
    } else if (fits.size() > 1 && ORDER.compare(best, fits.get(1)) == 0) {
      throw FileRows.invalid(
          "the lines of %s have '%s' as often as '%s', so the separator is unclear. Name it with --separator"
              .formatted(file, best.separator(), fits.get(1).separator()));
    }
    return best.separator();
  }

  private static Fit fitOf(char separator, List<String> lines) {
    List<Integer> counts =
        lines.stream().map(it -> StringUtils.countMatches(it, separator)).toList();
    return counts.stream()
        .filter(count -> count > 0)
        .map(count -> new Fit(separator, Collections.frequency(counts, count), count))
        .max(ORDER)
        .orElse(new Fit(separator, 0, 0));
  }

  /** Returns whether the fitting lines follow each other, as a table below a title does. */
  private static boolean fitsRest(Fit fit, List<String> lines) {
    long following =
        lines.stream()
            .map(it -> StringUtils.countMatches(it, fit.separator()) == fit.count())
            .dropWhile(fits -> !fits)
            .takeWhile(fits -> fits)
            .count();
    return fit.lines() > 1 && following == fit.lines();
  }

  /** A spreadsheet with decimal commas puts no quotes around them, even with only one column. */
  private static boolean hasCommasOnlyInNumbers(List<String> lines) {
    List<String> withCommas = lines.stream().filter(it -> it.contains(",")).toList();
    return !withCommas.isEmpty()
        && withCommas.stream()
            .allMatch(it -> new NumberSpelling(',').canonical(it.strip()) != null);
  }
}

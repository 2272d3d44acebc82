package org.libra.spark.write.load.sheets;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.util.QuotingUtils;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.NumericType;
import org.libra.spark.write.load.formats.FileValues.Atom;
import org.libra.spark.write.load.formats.FileValues.JsonLiteral;
import org.libra.spark.write.load.formats.FileValues.JsonString;
import org.libra.spark.write.load.formats.FileValues.Text;
import org.libra.spark.write.load.formats.InferredType;
import org.libra.spark.write.load.formats.Misfit;

/**
 * Finds the one spelling that fits all values of a column, and the type of these values. It tries
 * all spellings at once, and drops each at its first misfit.
 */
final class SheetColumn {
  /** So many values tell whether a column of text was meant to have another type. */
  private static final int SAMPLE_VALUES = 100;

  /** What the columns of a sheet share. */
  record Context(
      Sheet sheet,
      Character decimalMark,
      DatePattern dates,
      InferredType types,
      Consumer<String> notes) {
    /** In a file with semicolons, 01.02.2026 is 1 February, as in the countries that use them. */
    List<Spelling> dateSpellings() {
      boolean hasSemicolons = Character.valueOf(';').equals(sheet.separator());
      return dates != null
          ? List.of(dates, new PlainSpelling())
          : List.of(
              new PlainSpelling(),
              new DateSpelling(true, true),
              new DateSpelling(false, !hasSemicolons));
    }

    List<Spelling> numberSpellings() {
      return decimalMark != null
          ? List.of(new NumberSpelling(decimalMark))
          : List.of(new NumberSpelling('.'), new NumberSpelling(','));
    }

    List<Spelling> allSpellings() {
      List<Spelling> all = new ArrayList<>(dateSpellings());
      all.addAll(numberSpellings());
      return all;
    }

    /** Returns whether a cell is a number, a date or a boolean in any spelling. */
    boolean isValue(Atom cell) {
      return cell instanceof JsonLiteral
          || (cell instanceof Text
              && allSpellings().stream().anyMatch(it -> it.canonical(cell.text().strip()) != null));
    }

    Context withoutChoices() {
      return new Context(sheet, null, null, types, notes);
    }

    boolean hasCommasOrTabs() {
      return sheet.separator() != null && (sheet.separator() == ',' || sheet.separator() == '\t');
    }
  }

  private static final class Reading {
    final Spelling spelling;
    final InferredType type;

    /** The first value that does not fit. */
    Cell misfit;

    /** Whether the file has each value so far in its canonical spelling. */
    boolean isVerbatim = true;

    Reading(Spelling spelling, InferredType type) {
      this.spelling = spelling;
      this.type = type;
    }
  }

  private record Cell(long line, Atom value) {}

  private final String name;
  private final Context context;

  /** The type that the table or the user has given; null if it is inferred. */
  private final DataType known;

  private final List<Reading> readings = new ArrayList<>();
  private Reading[] fitting;
  private Cell first;

  /** The first value that two fitting spellings read differently. */
  private Cell unclear;

  private int sampled;
  private int sampledValues;
  private Reading chosen;

  SheetColumn(String name, DataType known, Context context) {
    this.name = name;
    this.known = known;
    this.context = context;
    List<Spelling> spellings = List.of();
    if (known == null && context.sheet().separator() == null) {
      // A worksheet has its numbers and dates in one spelling.
      spellings = Stream.of(context.dates(), new PlainSpelling()).filter(Objects::nonNull).toList();
    } else if (known == null) {
      spellings = context.allSpellings();
    } else if (known instanceof NumericType) {
      spellings = context.numberSpellings();
    } else if (known.equals(DataTypes.DateType) || known.sql().startsWith("TIMESTAMP")) {
      spellings = context.dateSpellings();
    } else if (known.equals(DataTypes.BooleanType)) {
      spellings = List.of(new PlainSpelling());
    }
    spellings.forEach(it -> readings.add(new Reading(it, context.types().sibling())));
    fitting = readings.toArray(Reading[]::new);
  }

  String name() {
    return name;
  }

  /** Returns whether the column has neither a value nor a known type. */
  boolean isUnused() {
    return first == null && known == null;
  }

  void add(Atom value, long line) {
    if (Row.isBlank(value)) {
      return;
    }
    if (sampled < SAMPLE_VALUES) {
      first = first == null ? new Cell(line, value) : first;
      sampled++;
      sampledValues += known == null && context.isValue(value) ? 1 : 0;
    }
    if (fitting.length == 0) {
      return;
    }
    String text = isSpelled(value) ? value.text().strip() : null;
    String earlier = null;
    boolean hasMisfits = false;
    for (Reading reading : fitting) {
      String canonical = text == null ? value.text() : reading.spelling.canonical(text);
      boolean isVerbatim = value.text().equals(canonical);
      reading.isVerbatim &= isVerbatim;
      if (canonical != null && known == null) {
        reading.type.add(
            isVerbatim && (text == null || value instanceof Text) ? value : new Text(canonical));
      }
      if (canonical == null || reading.type.isText()) {
        reading.misfit = new Cell(line, value);
        hasMisfits = true;
      } else if (earlier == null) {
        earlier = canonical;
      } else if (unclear == null && !earlier.equals(canonical)) {
        unclear = new Cell(line, value);
      }
    }
    if (hasMisfits) {
      fitting = readings.stream().filter(it -> it.misfit == null).toArray(Reading[]::new);
    }
  }

  /** A text of a worksheet becomes a value only by a known type, or by the user's pattern. */
  private boolean isSpelled(Atom value) {
    return value instanceof Text
        || (value instanceof JsonString && (known != null || context.dates() != null));
  }

  /** Returns the spellings that fit all values. */
  private List<Reading> candidates(boolean hasDecimalCommas) {
    return List.of(fitting).stream()
        .filter(
            it ->
                known != null
                    || !(it.type.type().equals(DataTypes.StringType)
                        || (it.spelling instanceof NumberSpelling numbers
                            && numbers.areCodes(hasDecimalCommas))))
        .toList();
  }

  /** Returns the decimal mark, if only one fits these numbers; otherwise null. */
  Character shownMark() {
    List<Reading> all = candidates(false);
    return all.size() == 1 && all.get(0).spelling instanceof NumberSpelling it && it.hasMarks()
        ? (Character) it.mark()
        : null;
  }

  /**
   * Chooses the spelling after the last value, or throws a question.
   *
   * @param marks the decimal marks that the sheet's columns show
   */
  void choose(Set<Character> marks) {
    List<Reading> all =
        candidates(marks.contains(',') || Character.valueOf(',').equals(context.decimalMark()));
    if (all.isEmpty()) {
      // The spelling that fits longest names the value that is really wrong.
      Reading longest =
          fitting.length > 0
              ? null
              : readings.stream()
                  .max(Comparator.comparingLong(it -> it.misfit.line()))
                  .orElse(null);
      if (known != null) {
        chosen = longest;
      } else if (longest != null) {
        explainText(longest.misfit);
      }
      return;
    }
    chosen = all.get(0);
    if (chosen.spelling instanceof DateSpelling dates && dates.hasShortYears()) {
      throw question(first, "has no century", all);
    } else if (all.size() > 1 && unclear != null && !(chosen.spelling instanceof DatePattern)) {
      chosen = byOtherColumns(all, marks);
    } else if (known == null
        && marks.size() > 1
        && context.hasCommasOrTabs()
        && Character.valueOf(',').equals(shownMark())) {
      // Beside decimal points, "1,2" is a list.
      chosen = null;
    }
    if (chosen != null
        && chosen.spelling instanceof NumberSpelling numbers
        && !numbers.unit().isEmpty()) {
      explainReading(first);
    }
  }

  private Reading byOtherColumns(List<Reading> all, Set<Character> marks) {
    if (!(all.get(0).spelling instanceof NumberSpelling withPoint)) {
      throw question(unclear, "can have the day or the month first", all);
    } else if (marks.size() == 1) {
      chosen = all.get(marks.contains('.') ? 0 : 1);
      if (marks.contains(',') || !context.hasCommasOrTabs()) {
        explainReading(unclear);
      }
      return chosen;
    } else if (context.hasCommasOrTabs() && !withPoint.hasCommas()) {
      return all.get(0);
    }
    throw question(unclear, "leaves the decimal mark unclear", all);
  }

  private RuntimeException question(Cell cell, String reason, List<Reading> all) {
    String text = cell.value().text().strip();
    List<String> answers =
        all.stream()
            .map(it -> it.spelling.optionFor(text) + " for " + it.spelling.canonical(text))
            .distinct()
            .toList();
    String asText =
        known == null
            ? ", or --column '%s STRING' for text".formatted(QuotingUtils.quoteIfNeeded(name))
            : "";
    String problem = Misfit.of(cell.value(), reason).inField(name).getMessage();
    return context
        .sheet()
        .invalid(cell.line(), problem + ". Add " + String.join(", or ", answers) + asText);
  }

  private void explainReading(Cell cell) {
    context
        .notes()
        .accept(
            "read `%s` as numbers: %s in %s is %s"
                .formatted(
                    name,
                    Misfit.shown(cell.value()),
                    context.sheet().place(cell.line()),
                    read(cell.value()).text()));
  }

  private void explainText(Cell misfit) {
    // A column that begins with 01067 has codes.
    boolean beginsWithCode = misfit.line() == first.line() && context.isValue(misfit.value());
    if (sampledValues * 2 >= sampled && !beginsWithCode) {
      String hint =
          context.isValue(misfit.value()) ? "" : ". If that means NULL, name it with --null";
      context
          .notes()
          .accept(
              "`%s` is text, because %s has %s%s"
                  .formatted(
                      name,
                      context.sheet().place(misfit.line()),
                      Misfit.shown(misfit.value()),
                      hint));
    }
  }

  /** Returns the inferred type. A known type replaces it. */
  DataType type() {
    return chosen == null ? DataTypes.StringType : chosen.type.type();
  }

  /** Returns a value in the canonical spelling. Throws {@link Misfit}. */
  Atom read(Atom value) {
    if (value == null) {
      return null;
    } else if (chosen == null || chosen.isVerbatim || !isSpelled(value) || value.text().isBlank()) {
      // The text of a cell is not JSON's, which has bytes in Base64.
      return value instanceof JsonString text ? new Text(text.text()) : value;
    }
    String canonical = chosen.spelling.canonical(value.text().strip());
    if (canonical != null) {
      return new Text(canonical);
    } else if (DataTypes.BooleanType.equals(known)) {
      // Spark also reads words such as yes.
      return value;
    }
    String reason = "is not a valid " + (known == null ? type() : known).sql();
    boolean followsOthers = chosen.misfit.line() > first.line() || readings.size() == 1;
    boolean isOtherSpelling = followsOthers && context.withoutChoices().isValue(value);
    throw Misfit.of(value, reason + (isOtherSpelling ? " in the spelling of its column" : ""))
        .inField(name);
  }
}

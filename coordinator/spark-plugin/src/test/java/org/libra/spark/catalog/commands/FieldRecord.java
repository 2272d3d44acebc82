package org.libra.spark.catalog.commands;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The fields that some classes have in each of several releases, as a text with one line for each
 * class. The text explains its own format.
 */
final class FieldRecord {
  private static final String RELEASES = "releases";
  private static final Comparator<String> BY_NUMBER =
      Comparator.comparing(FieldRecord::numbersOf, Arrays::compare);

  private final List<String> comments = new ArrayList<>();

  /** The fields of each class in each release. */
  private final TreeMap<String, Map<String, List<String>>> releases = new TreeMap<>(BY_NUMBER);

  FieldRecord(String text) {
    for (String line : text.lines().toList()) {
      List<String> words = List.of(line.split(" "));
      if (line.isBlank() || line.startsWith("#")) {
        comments.add(line);
      } else if (words.get(0).equals(RELEASES)) {
        words.stream().skip(1).forEach(release -> releases.put(release, new TreeMap<>()));
      } else {
        for (String release : releasesOf(words.get(0))) {
          List<String> fields =
              words.stream()
                  .skip(1)
                  .filter(word -> releasesOf(word).contains(release))
                  .map(FieldRecord::withoutReleases)
                  .toList();
          releases.get(release).put(withoutReleases(words.get(0)), fields);
        }
      }
    }
  }

  private static int[] numbersOf(String release) {
    return Stream.of(release.split("\\.")).mapToInt(Integer::parseInt).toArray();
  }

  private Set<String> releasesOf(String word) {
    if (!word.contains("@")) {
      return releases.keySet();
    }
    String mark = word.substring(word.indexOf('@') + 1);
    return mark.endsWith("+")
        ? releases.tailMap(mark.substring(0, mark.length() - 1)).keySet()
        : Set.of(mark.split(","));
  }

  private static String withoutReleases(String word) {
    return word.replaceFirst("@.*", "");
  }

  /** Returns the names of all fields in all releases. */
  Stream<String> fieldNames() {
    return releases.values().stream()
        .flatMap(classes -> classes.values().stream())
        .flatMap(List::stream)
        .map(field -> field.replaceFirst(":.*", ""));
  }

  /** Returns the names of all classes in all releases. */
  Stream<String> classNames() {
    return releases.values().stream().flatMap(classes -> classes.keySet().stream());
  }

  /**
   * Returns a sentence for each difference from the record. A release without a record is compared
   * with the latest earlier one.
   */
  List<String> differences(String release, Map<String, List<String>> actual) {
    Map<String, List<String>> recorded = releases.floorEntry(release).getValue();
    Set<String> names = new TreeSet<>(recorded.keySet());
    names.addAll(actual.keySet());
    List<String> differences = new ArrayList<>();
    for (String name : names) {
      if (!actual.containsKey(name)) {
        differences.add(name + " is gone");
      } else if (!recorded.containsKey(name)) {
        differences.add(name + " is new, with " + actual.get(name));
      } else {
        actual.get(name).stream()
            .filter(field -> !recorded.get(name).contains(field))
            .forEach(field -> differences.add(name + " has the new field " + field));
        recorded.get(name).stream()
            .filter(field -> !actual.get(name).contains(field))
            .forEach(field -> differences.add(name + " has lost the field " + field));
      }
    }
    return differences;
  }

  /** Adds or replaces the record of one release. */
  void put(String release, Map<String, List<String>> classes) {
    releases.put(release, classes);
  }

  @Override
  public String toString() {
    List<String> lines = new ArrayList<>(comments);
    lines.add(RELEASES + " " + String.join(" ", releases.keySet()));
    classNames().distinct().sorted().forEach(name -> lines.add(lineOf(name)));
    return String.join("\n", lines) + "\n";
  }

  private String lineOf(String name) {
    NavigableSet<String> withClass = new TreeSet<>(BY_NUMBER);
    Map<String, NavigableSet<String>> withField = new LinkedHashMap<>();
    for (var release : releases.entrySet()) {
      if (release.getValue().containsKey(name)) {
        withClass.add(release.getKey());
        for (String field : release.getValue().get(name)) {
          withField.computeIfAbsent(field, it -> new TreeSet<>(BY_NUMBER)).add(release.getKey());
        }
      }
    }
    return name
        + mark(withClass, releases.keySet())
        + withField.entrySet().stream()
            .map(field -> " " + field.getKey() + mark(field.getValue(), withClass))
            .collect(Collectors.joining());
  }

  private String mark(NavigableSet<String> some, Set<String> all) {
    if (some.equals(all)) {
      return "";
    }
    return some.equals(releases.tailMap(some.first()).keySet())
        ? "@" + some.first() + "+"
        : "@" + String.join(",", some);
  }
}

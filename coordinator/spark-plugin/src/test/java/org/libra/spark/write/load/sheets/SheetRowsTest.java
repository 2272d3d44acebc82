package org.libra.spark.write.load.sheets;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.spark.SparkThrowable;
import org.apache.spark.sql.types.DataType;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.write.load.formats.FileOptions;
import org.libra.spark.write.load.formats.FileRows;
import org.libra.spark.write.load.formats.FileValues;
import org.libra.spark.write.load.formats.Misfit;

/**
 * Files as people save them. In the tables, ¶ is a line break. An option in upper case is the known
 * type of a column. An outcome has the columns, the rows and the notes, or it is an error.
 */
class SheetRowsTest {
  private static final String CLEAN =
      "id bigint,name string,day date,sum decimal(18,2)¶1,Al"
          + " B,2026-03-14,1250.50¶2,Cy,2026-04-02,7.25";

  @TempDir Path directory;

  @ParameterizedTest
  @CsvSource(
      delimiter = '~',
      quoteCharacter = '^',
      textBlock =
          """
          Report,,,¶,,,¶id,name,day,sum¶1,Al B,2026-03-14,1250.50¶2,Cy,2026-04-02,7.25                     ~ the header is in line 3 of f.csv; skipped what is above it, beginning with 'Report'
          Sales, 2026¶id;name;day;sum¶1;Al B;2026-03-14;1250.50¶2;Cy;2026-04-02;7.25                        ~ the header is in line 2
          ^# Exported: 2018-11-25¶# By: a, b¶id,name,day,sum¶1,Al B,2026-03-14,1250.50¶2,Cy,2026-04-02,7.25^ ~ the header is in line 3
          sep=!¶id!name!day!sum¶1!Al B!2026-03-14!1250.50¶2!Cy!2026-04-02!7.25                              ~
          id,name,day,sum¶1,Al B,2026-03-14,1250.50¶   ¶2,Cy,2026-04-02,7.25¶¶                              ~
          id,name,day,sum¶1,Al B,2026-03-14,1250.50¶,,,¶2,Cy,2026-04-02,7.25¶,,,                            ~ skipped the rows of f.csv that have no value: 2
          id,name,day,sum,¶1,Al B,2026-03-14,1250.50,¶2,Cy,2026-04-02,7.25,                                 ~
          id,name,day,sum¶1,Al B,2026-03-14,1250.50,¶2,Cy,2026-04-02,7.25,                                  ~
          id,name,day,sum,¶1,Al B,2026-03-14,1250.50¶2,Cy,2026-04-02,7.25                                   ~
          ,id,name,day,sum¶,1,Al B,2026-03-14,1250.50¶,2,Cy,2026-04-02,7.25                                 ~
          id, name, day, sum¶1, "Al B", 2026-03-14, "1,250.50"¶2, Cy, 2026-04-02, 7.25                      ~
          id;name;day;sum¶1;Al B;14.03.2026;1.250,50¶2;Cy;02.04.2026;7,25                                   ~
          id;name;day;sum¶1;Al B;14/03/2026;1\u202f250,50¶2;Cy;02/04/2026;7,25                              ~
          id;name;day;sum¶1;Al B;14. März 2026;1’250.50¶2;Cy;2. April 2026;7.25                             ~
          id,name,day,sum¶1,Al B,3/14/2026,"$1,250.50"¶2,Cy,4/2/2026,$7.25                                  ~ read `sum` as numbers: '$1,250.50' in line 2 of f.csv is 1250.50
          id,name,day,sum¶1,Al B,2026/03/14,"1250,50"¶2,Cy,2026/04/02,"7,25"                                ~
          id,name,day,sum¶1,Al B,14 Mar 2026,1250.50¶2,Cy,"April 2, 2026",7.25                              ~
          """)
  void anOrdinaryFileGivesTheTableOfTheCleanOne(String text, String note) throws IOException {
    String outcome = read(text, null);
    assertTrue(
        note == null ? outcome.equals(CLEAN) : outcome.startsWith(CLEAN + "¶" + note), outcome);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '~',
      quoteCharacter = '^',
      textBlock =
          """
          a;n¶x;1.000¶y;750                 ~ decimal_mark=,         ~ a string,n bigint¶x,1000¶y,750
          a;n¶x;1.000¶y;750                 ~ decimal_mark=.         ~ a string,n decimal(18,3)¶x,1.000¶y,750
          a;n¶1,5;1.000¶2;750               ~                        ~ a double,n bigint¶1.5,1000¶2,750¶read `n` as numbers: '1.000' in line 2 of f.csv is 1000
          a,n¶x,1.000¶y,750                 ~                        ~ a string,n decimal(18,3)¶x,1.000¶y,750
          a,n¶"1,5",1.000¶2,750             ~                        ~ a double,n bigint¶1.5,1000¶2,750¶read `n` as numbers: '1.000' in line 2 of f.csv is 1000
          a,n¶1.5,"1,000"¶2,750             ~                        ~ a double,n bigint¶1.5,1000¶2,750
          a,n¶1.5,"1,2"¶2,"3,4"             ~                        ~ a double,n string¶1.5,1,2¶2,3,4
          n¶1,5¶2¶2,25                      ~                        ~ n double¶1.5¶2¶2.25
          n¶12%¶7.5%¶-100%                  ~                        ~ n double¶0.12¶0.075¶-1¶read `n` as numbers: '12%' in line 2 of f.csv is 0.12
          n¶(1.50)¶2.25                     ~                        ~ n decimal(18,2)¶-1.50¶2.25
          n¶$1¶2 €                          ~                        ~ n string¶$1¶2 €¶`n` is text, because line 3 of f.csv has '2 €'
          a;b;c;d¶01067;12E3;1.10;(1)¶10115;13E3;1.1;(2) ~           ~ a string,b string,c string,d string¶01067,12E3,1.10,(1)¶10115,13E3,1.1,(2)
          a;b;c¶10.1.2.30;192.168.100.200;555 123 456¶10.1.2.31;10.200.100.101;555 123 457 ~ ~ a string,b string,c string¶10.1.2.30,192.168.100.200,555 123 456¶10.1.2.31,10.200.100.101,555 123 457
          v;w¶1.2.2026;1.2.10¶3.14.15;3.4.11 ~                       ~ v string,w string¶1.2.2026,1.2.10¶3.14.15,3.4.11¶`v` is text, because line 3 of f.csv has '3.14.15'. If that means NULL, name it with --null
          a;b¶WAHR;01.02.2026¶FALSCH;03.04.2026 ~                    ~ a boolean,b date¶true,2026-02-01¶false,2026-04-03
          a,b¶2026-02-01 9:00,1/31/2026 12:05:07 AM ~                ~ a timestamp,b timestamp¶2026-02-01 9:00,2026-01-31 00:05:07
          d¶01/02/2026¶3/4/2026             ~ date_format=dd/MM/yyyy ~ d date¶2026-02-01¶2026-04-03
          d¶03/14/26 1:30 PM                ~ date_format=MM/dd/yy   ~ d timestamp¶2026-03-14 13:30
          d,n¶20260314,7                    ~ date_format=yyyyMMdd   ~ d date,n bigint¶2026-03-14,7
          d¶01/02/2026¶01/13/2026           ~ date_format=dd/MM/yyyy ~ d string¶01/02/2026¶01/13/2026¶`d` is text, because line 3 of f.csv has '01/13/2026'. If that means NULL, name it with --null
          d¶01/02/2026¶03/04/2026           ~ d=STRING               ~ d string¶01/02/2026¶03/04/2026
          a;n¶x;1.250,5¶y;1.000             ~ n=DOUBLE               ~ a string,n string¶x,1250.5¶y,1000
          a,n¶x,n/a¶y,1¶z,2                 ~                        ~ a string,n string¶x,n/a¶y,1¶z,2¶`n` is text, because line 2 of f.csv has 'n/a'. If that means NULL, name it with --null
          a,n¶x,#DIV/0!¶y,1                 ~ null_text=#DIV/0!      ~ a string,n bigint¶x,null¶y,1
          a,n¶,$¶x,1¶y,2                    ~ null_text=$            ~ a string,n bigint¶x,1¶y,2¶skipped the rows of f.csv that have no value: 1
          a,n¶x,1¶y,2¶Total,3¶¶by Al        ~ skip_last_rows=2       ~ a string,n bigint¶x,1¶y,2¶skipped everything from line 4 of f.csv on
          a,n¶Shell,1¶Total,3               ~ skip_last_rows=0       ~ a string,n bigint¶Shell,1¶Total,3¶loaded line 3 of f.csv, although it looks like a row of totals
          a,n¶1,2¶3,4¶,5                    ~                        ~ a bigint,n bigint¶1,2¶3,4¶null,5
          "x" y¶a,n¶1,2                     ~ skip_rows=1            ~ a bigint,n bigint¶1,2
          a, b¶1, x¶2,y                     ~                        ~ a bigint,b string¶1, x¶2,y
          ^#,a¶1,x^                         ~                        ~ # bigint,a string¶1,x
          ,a¶x,y¶u,v                        ~                        ~ _c0 string,a string¶x,y¶u,v
          tags¶a|b¶c¶d|e                    ~                        ~ tags string¶a|b¶c¶d|e
          Towns¶¶a,b¶x,y                    ~                        ~ a string,b string¶x,y¶the header is in line 3 of f.csv; skipped what is above it, beginning with 'Towns'
          a,n¶5" nails,1                    ~                        ~ a string,n bigint¶5" nails,1
          """)
  void aFileWithOneReadingGetsIt(String text, String option, String outcome) throws IOException {
    assertEquals(outcome, read(text, option));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '~',
      quoteCharacter = '^',
      textBlock =
          """
          a;n¶x;750¶y;1.000                 ~              ~ line 3 of f.csv: `n` is '1.000', which leaves the decimal mark unclear. Add --decimal-mark . for 1.000, or --decimal-mark , for 1000, or --column 'n STRING' for text
          a;n¶x;750¶y;1.000                 ~ n=INT        ~ line 3 of f.csv: `n` is '1.000', which leaves the decimal mark unclear
          a,n¶x,"1,250"                     ~              ~ leaves the decimal mark unclear
          a;n¶x;1,5¶y;2.5                   ~ n=DOUBLE     ~ `n` is '2.5', which is not a valid DOUBLE in the spelling of its column
          a,d¶1,01/01/2026¶2,03/04/2026     ~              ~ line 3 of f.csv: `d` is '03/04/2026', which can have the day or the month first. Add --date-format dd/MM/yyyy for 2026-04-03, or --date-format MM/dd/yyyy for 2026-03-04
          a,d¶1,01.02.2026                  ~ d=DATE       ~ can have the day or the month first
          a;d¶1;14.03.26                    ~              ~ `d` is '14.03.26', which has no century. Add --date-format dd.MM.yy for 2026-03-14
          a,b,n¶1,x,1.5¶2,y,2¶Total,,3.5    ~              ~ line 4 of f.csv: this looks like a row of totals. Add --skip-last-rows 1
          a;n¶x;1,50¶y;2,25¶;3,75           ~ n=DOUBLE     ~ line 4 of f.csv: this looks like a row of totals
          a,n¶1,5¶2,6¶All of 2026,11¶by Al, ~              ~ line 4 of f.csv: this looks like a row of totals. Add --skip-last-rows 2
          a,b,n¶x,y,1¶u,v,2¶,,¶by Al,,      ~              ~ line 5 of f.csv: this looks like a footer
          a,b,n¶N,x,1¶N Total,,1¶S,y,2      ~              ~ line 3 of f.csv: this looks like a subtotal
          ,a¶¶x,y¶¶u,true¶¶v,true           ~              ~ line 3 of f.csv: this looks like the header
          Who,,What¶a,b,n¶1,x,2¶2,y,3       ~              ~ line 2 of f.csv: this looks like the header. Add --skip-rows 1 if it is, or --skip-rows 0 if line 1 is
          From:,2026-01-01¶¶a,b,n¶1,x,2     ~              ~ line 3 of f.csv: this looks like the header. Add --skip-rows 2
          a,b,n¶,,$¶1,x,2¶2,y,3             ~              ~ line 2 of f.csv: it has only text such as '$' above values
          a,m,n¶town,km,kg¶x,1,2¶y,2,3      ~              ~ line 2 of f.csv: it has only text such as 'town'
          name¶Smith, John¶Doe, Jane        ~              ~ line 2 of f.csv: this or line 1 can be the header
          a,b,c¶1,x,y¶2,Smith,John,         ~              ~ line 3 of f.csv: the header has 3 fields, but this line has 4
          a;b, net¶1;1,5                    ~              ~ the separator is unclear. Name it with --separator
          d¶1                               ~ date_format=dd/mm/yyyy ~ --date-format is 'dd/mm/yyyy'; allowed: a pattern
          d¶1                               ~ encoding=x   ~ --encoding is 'x'; allowed
          d¶1                               ~ sheet=x      ~ f.csv takes no option sheet
          """)
  void anUnclearFileIsRefusedWithTheOptionThatDecides(String text, String option, String error)
      throws IOException {
    String outcome = read(text, option);
    assertTrue(outcome.startsWith("refused") && outcome.contains(error), outcome);
  }

  @Test
  void theEncodingIsNamedOrMarkedAndNeverGuessed() throws IOException {
    byte[] windows = "a\r\nJosé €".getBytes(Charset.forName("windows-1252"));
    String error = read("f.csv", windows, null);
    assertTrue(error.matches(".*line 2 .*not UTF-8.*CSV UTF-8.*--encoding.*"), error);
    assertEquals("a string¶José €", read("f.csv", windows, "encoding=windows-1252"));
    for (Charset marked : List.of(StandardCharsets.UTF_16LE, StandardCharsets.UTF_16BE)) {
      assertEquals("a string¶José €", read("f.csv", "\ufeffa\nJosé €".getBytes(marked), null));
    }
  }

  @Test
  void theSearchForTheLastRowsKeepsFewEmptyLinesInMemory() throws IOException {
    String outcome = read("a¶1" + "¶".repeat(100_002), "skip_last_rows=1");
    assertTrue(outcome.contains("too many lines are empty"), outcome);
  }

  @Test
  void aWorksheetKeepsTheTypesOfItsCells() throws IOException {
    byte[] cells =
        """
        ["One","Two","Three"]
        "One"
        [1,1,"Report"]
        [3,1,"zip",2,"n",3,"day"]
        [4,1,"10115",2,1.125,3,{"time":"2026-03-14"}]
        [6,1,"1.000",2,2]
        "Two"
        [1,0,"a"]
        [2,0,null]
        "Three"
        """
            .getBytes(StandardCharsets.UTF_8);
    String outcome = read("f.xlsx", cells, "decimal_mark=,");
    String table = "zip string,n double,day date¶10115,1.125,2026-03-14¶1.000,2,null";
    assertTrue(outcome.startsWith(table + "¶read the first sheet of f.xlsx"), outcome);
    assertTrue(read("f.xlsx", cells, "zip=INT").contains("row 6 of f.xlsx: `zip` is '1.000'"));
    assertTrue(read("f.xlsx", cells, "sheet=two").contains("a formula has no stored result"));
    assertTrue(read("f.xlsx", cells, "sheet=x").contains("allowed: One, Two, Three"));
  }

  private String read(String text, String option) throws IOException {
    return read("f.csv", text.replace("¶", "\r\n").getBytes(StandardCharsets.UTF_8), option);
  }

  private String read(String name, byte[] content, String option) throws IOException {
    Map<String, List<String>> options = new TreeMap<>();
    Map<String, DataType> known = new TreeMap<>();
    if (option != null) {
      String[] parts = option.split("=");
      if (parts[1].matches("[A-Z]+")) {
        known.put(parts[0], DataType.fromDDL(parts[1]));
      } else {
        options.put(parts[0], List.of(parts[1]));
      }
    }
    Path file = Files.write(directory.resolve(name), content);
    List<String> lines = new ArrayList<>();
    List<String> notes = new ArrayList<>();
    try (FileRows rows =
        name.endsWith(".csv")
            ? SheetRows.ofCsv(file, name, new FileOptions(options), known, notes::add)
            : SheetRows.ofWorkbook(file, name, new FileOptions(options), known, notes::add)) {
      lines.add(
          Arrays.stream(rows.schema().fields())
              .map(it -> it.name() + " " + it.dataType().simpleString())
              .collect(Collectors.joining(",")));
      for (Object[] row; (row = rows.next()) != null; ) {
        lines.add(
            Arrays.stream(row)
                .map(it -> it == null ? "null" : FileValues.textOf(it))
                .collect(Collectors.joining(",")));
      }
    } catch (Exception error) {
      if (error instanceof SparkThrowable || error instanceof Misfit) {
        return "refused: " + error.getMessage();
      }
      throw error;
    }
    lines.addAll(notes);
    return String.join("¶", lines);
  }
}

package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.stream.Stream;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.streaming.Trigger;
import org.libra.spark.common.Errors;
import org.libra.spark.write.WriteAttempts;

/**
 * A server with a watched directory. The schema {@code hr} of Ann is in it. Bob has no privileges
 * at all. Eve has PATH on another directory, and the schema {@code own}.
 */
final class PrivateDirectory implements AutoCloseable {
  /** The content of the private files, and the name of a private partition. */
  static final String SECRET = "sesame";

  final Effects effects;
  final ConnectServer server;
  private final Path root;

  PrivateDirectory(Path root, Map<String, String> settings) throws IOException {
    this.root = root;
    // Derby would write its log into the working directory.
    System.setProperty("derby.stream.error.file", root + "/derby.log");
    effects = new Effects(root.resolve("private"));
    server = new ConnectServer(root.resolve("warehouse"), settings);
    Files.writeString(root.resolve("private/keys"), SECRET.repeat(20));
    for (String name : List.of("a", "b")) {
      Files.writeString(
          Files.createDirectories(root.resolve("open/" + name)).resolve("rows"), name);
    }
    run("admin", "CREATE SCHEMA hr LOCATION '$DIR/hr'", "CREATE SCHEMA own");
    server.spark.grant("OWN", "hr", "ann");
    server.spark.grant("OWN", "own", "eve");
    server.spark.grant("PATH", expand("$OPEN"), "eve");
  }

  String run(String user, String... statements) {
    return server
        .spark
        .session(user)
        .run(Stream.of(statements).map(this::expand).toArray(String[]::new));
  }

  String expand(String text) {
    return text.replace("$IN", "input { $READ }")
        .replace("$READ", "read { data_source { format: 'csv' paths: '$DIR/keys' } }")
        .replace("$ROWS", "input { range { end: 1 step: 1 } }")
        .replace(
            "$STREAM",
            "input { read { is_streaming: true data_source { format: 'rate' } } } once: true")
        .replace("$DATABASE", "jdbc:derby:$DIR/database;create=true")
        .replace("$DIR", root + "/private")
        .replace("$HOMES", root + "/homes")
        .replace("$OPEN", root + "/open")
        .replace("$BAIT", effects.address())
        .replaceAll("<([\\w.]+)=([^>]*)>", "options { key: '$1' value: '$2' }");
  }

  /** Returns the requests in a resource. {@code requests.txt} describes the format. */
  static List<String> requests(String resource) {
    try (InputStream file = PrivateDirectory.class.getResourceAsStream("/effects/" + resource)) {
      return new String(file.readAllBytes(), StandardCharsets.UTF_8)
          .lines()
          .filter(line -> !line.isEmpty() && !line.startsWith("#"))
          .toList();
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  String send(ConnectServer.Client client, String request) {
    String[] parts = expand(request.replaceFirst("^\\? ", "")).split(" ", 2);
    String body = parts[1];
    return switch (parts[0]) {
      case "Relation" -> client.execute("root {" + body + "}");
      case "Catalog" -> client.execute("root { catalog {" + body + "} }");
      case "MlRelation" -> client.execute("root { ml_relation {" + body + "} }");
      case "Command" -> client.execute("command {" + body + "}");
      case "MlCommand" -> client.execute("command { ml_command {" + body + "} }");
      case "AnalyzePlanRequest" -> client.analyze(body);
      case "Config" -> client.config(body);
      default -> client.sql(parts[0] + " " + body);
    };
  }

  /**
   * Sends SQL or a command that must fail with this text. Returns what the plug-in reports as
   * changed.
   */
  String changesOfFailure(String user, String request, String error) {
    ConnectServer.Client client = server.client(user);
    String operation = UUID.randomUUID().toString();
    String answer =
        client.execute(
            "operation_id: '" + operation + "'",
            request.startsWith("Command ")
                ? "command { " + expand(request.substring("Command ".length())) + " }"
                : "root { sql { query: '" + expand(request).replace("'", "\\'") + "' } }");
    assertTrue(answer.startsWith("ERROR") && answer.contains(error), request + ": " + answer);
    return WriteAttempts.of(client.session() + "/" + operation).cancelAndGetStatus().changes();
  }

  /** Sends requests in one session. Describes each that has an effect, or that is not refused. */
  List<String> faults(String user, List<String> requests) {
    ConnectServer.Client client = server.client(user);
    List<String> faults = new ArrayList<>();
    effects.take();
    for (String request : requests) {
      boolean mustPass = request.startsWith("+ ");
      String answer = send(client, mustPass ? request.substring(2) : request);
      List<String> seen = effects.take();
      boolean isExpected =
          mustPass
              ? !answer.startsWith("ERROR")
              : request.startsWith("? ") || answer.contains(ServerWithAuthorization.DENIED);
      if (!seen.isEmpty()) {
        faults.add("EFFECT of " + request + ": " + seen.get(0));
      } else if (!isExpected || answer.contains(SECRET)) {
        faults.add("ANSWER to " + request + ": " + StringUtils.abbreviate(answer, 300));
      }
    }
    return faults;
  }

  void assertNoFaults(String user, List<String> requests) {
    assertEquals("", String.join("\n", faults(user, requests)));
  }

  void assertAllowed(String user, String... requests) {
    ConnectServer.Client client = server.client(user);
    assertAll(
        Stream.of(requests)
            .map(
                request ->
                    () -> {
                      String answer = send(client, request);
                      assertFalse(answer.startsWith("ERROR"), request + ": " + answer);
                    }));
  }

  void write(String file, String text) throws IOException {
    Path path = Path.of(expand(file));
    Files.createDirectories(path.getParent());
    Files.writeString(path, text);
  }

  /** Streams Eve's new files into a table, in a new session. The query's name may be null. */
  void stream(String format, String table, String name) {
    var eve = server.spark.session("eve");
    eve.as(
        () ->
            Errors.orThrow(
                () -> {
                  var writer =
                      eve.spark().readStream().text(expand("$HOMES/eve/" + format)).writeStream();
                  if (name != null) {
                    writer.queryName(name);
                  }
                  writer
                      .format(format)
                      .trigger(Trigger.AvailableNow())
                      .toTable(table)
                      .awaitTermination();
                  return null;
                }));
  }

  /** Checks that a stream without a checkpointLocation resumes, unless its table is new. */
  void assertStreamResumes(String format, String table) throws IOException {
    for (String row : List.of("a", "b")) {
      write("$HOMES/eve/" + format + "/" + row, row);
      stream(format, table, null);
    }
    assertEquals("[a][b]", run("eve", "SELECT * FROM " + table));
    run("eve", "DROP TABLE " + table);
    stream(format, table, null);
    assertEquals("[a][b]", run("eve", "SELECT * FROM " + table));
  }

  @Override
  public void close() throws IOException {
    server.close();
    effects.close();
  }
}

package org.libra.spark.protocol;

import static java.util.Map.entry;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.libra.spark.calls.CoordinatorCalls;
import org.libra.spark.calls.StatementEnd;
import org.libra.spark.calls.probes.ProbeMessages;
import org.libra.spark.metadata.RowsMessages;
import org.libra.spark.scheduling.diagnostics.Diagnostics;
import org.libra.spark.scheduling.diagnostics.StatementLog;
import org.libra.spark.scheduling.scans.ScanLimit;
import org.libra.spark.write.load.Transfers;

/**
 * Compares the messages with the examples in {@code proto/plugin}. The coordinator's tests read the
 * same files.
 */
class ProtocolTest {
  private static final ObjectMapper TREES = new ObjectMapper();
  private static final Path EXAMPLES =
      Path.of(System.getProperty("libra.examples", "../../proto/plugin"));
  private static final Map<String, Class<?>> MESSAGES =
      Map.ofEntries(
          entry("server-report", ServerMessages.Report.class),
          entry("server-response", ServerMessages.Response.class),
          entry("tokens-request", ServerMessages.TokensRequest.class),
          entry("tokens-response", ServerMessages.TokensResponse.class),
          entry("batch-log-length", BatchMessages.LogUploadResponse.class),
          entry("batch-report", BatchMessages.Report.class),
          entry("batch-response", BatchMessages.Response.class),
          entry("caller", CallerInfo.class),
          entry("scan-limits", ScanLimit.Header.class),
          entry("commit-query", CommitMessages.Query.class),
          entry("commit-lookup", CommitMessages.Lookup.class),
          entry("cores", CoresReport.class),
          entry("grant-answer", GrantMessages.Answer.class),
          entry("grant-request", GrantMessages.Request.class),
          entry("policy-binding", GrantMessages.PolicyBinding.class),
          entry("owned", GrantMessages.Owned.class),
          entry("lock-answer", LockMessages.RegistryResponse.class),
          entry("lock-report", LockMessages.ProcessReport.class),
          entry("guarantee", GuaranteeReport.class),
          entry("stopped-write", CommitMessages.CancelledWriteStatus.class),
          entry("operations", OperationsReport.class),
          entry("profile", ProfileReport.class),
          entry("session-changes", SessionMessages.Changes.class),
          entry("session-changes-request", SessionMessages.ChangesRequest.class),
          entry("session-opened", SessionMessages.RestoreResult.class),
          entry("call", CallRequest.class),
          entry("operation-key", CallRequest.OperationKey.class),
          entry("session-open", SessionMessages.RestoreRequest.class),
          entry("cache-request", CacheMessages.Request.class),
          entry("statement-end", StatementEnd.class),
          entry("end-report", StatementEnd.Report.class),
          entry("statement-key", Diagnostics.Key.class),
          entry("statement-log", StatementLog.class),
          entry("pool-settings", SessionMessages.SettingsOfPool.class),
          entry("file-exchange", Transfers.Exchange.class),
          entry("wanted-part", Transfers.Wanted.class),
          entry("probe", ProbeMessages.Request.class),
          entry("rows-request", RowsMessages.Request.class),
          entry("rows-answer", RowsMessages.Answer.class),
          entry("listing", Listing.class),
          entry("state", PoolsAndPrivilegesUpdate.class));

  private static ObjectNode example(String name) throws IOException {
    return (ObjectNode) TREES.readTree(EXAMPLES.resolve(name + ".json").toFile());
  }

  private static JsonNode readAndWrite(String text, Class<?> type) throws IOException {
    return TREES.readTree(Json.write(Json.read(text, type)));
  }

  /** Lists the files, so that a new example without a record fails too. */
  static List<String> messages() throws IOException {
    try (Stream<Path> files = Files.list(EXAMPLES)) {
      return files
          .map(file -> file.getFileName().toString())
          .filter(
              name -> name.endsWith(".json") && !Set.of("names.json", "calls.json").contains(name))
          .map(name -> name.replace(".json", ""))
          .sorted()
          .toList();
    }
  }

  @Test
  void eachMessageHasAnExample() throws IOException {
    assertEquals(List.copyOf(new TreeSet<>(MESSAGES.keySet())), messages());
  }

  @ParameterizedTest
  @MethodSource("messages")
  void eachExampleMessageSurvivesAJsonRoundTrip(String name) throws IOException {
    String extended = example(name).put("newField", 1).toString();
    assertEquals(example(name), readAndWrite(extended, MESSAGES.get(name)));
    // Json.write leaves out nulls. This mapper writes them, so it shows fields that the example
    // lacks.
    Object message = Json.read(extended, MESSAGES.get(name));
    assertEquals(example(name), TREES.readTree(TREES.writeValueAsString(message)));
  }

  @Test
  void callNamesMatchTheExampleFile() throws IOException {
    String[] names = TREES.readValue(EXAMPLES.resolve("calls.json").toFile(), String[].class);
    assertEquals(Set.of(names), CoordinatorCalls.names());
  }

  @Test
  void keysAndHeadersMatchTheExampleFile() throws IOException {
    List<String> keys = List.of(Protocol.CALL_KEY, Protocol.RESULT_KEY);
    List<String> headers =
        List.of(
            Protocol.PLUGIN_CALL_HEADER.name(),
            Protocol.MIN_REVISION_HEADER.name(),
            Protocol.OUTDATED_REVISION_TRAILER.name(),
            Protocol.POOL_HEADER.name(),
            Protocol.USER_HEADER.name(),
            Protocol.CALLER_HEADER.name(),
            Protocol.CANCEL_JOBS_ONLY_HEADER.name(),
            Protocol.DEFAULT_SETTINGS_HEADER.name(),
            Protocol.REGISTRY_ID_HEADER.name(),
            Protocol.CACHE_HEADER.name(),
            Protocol.STATEMENT_HEADER.name(),
            Protocol.POOL_SETTINGS_HEADER.name(),
            Protocol.SMALL_WORK_HEADER.name(),
            Protocol.SCAN_LIMITS_HEADER.name(),
            Protocol.TICKET_HEADER.name(),
            Protocol.OPERATION_HEADER.name(),
            Protocol.NO_JOBS_HEADER.name(),
            Protocol.NEEDS_STATEMENT_TRAILER.name(),
            Protocol.SECRET_HEADER.name(),
            Protocol.OWNER_HEADER.name());
    assertEquals(
        example("names"),
        TREES.valueToTree(Map.of("protocol", Protocol.VERSION, "keys", keys, "headers", headers)));
  }

  @ParameterizedTest
  @CsvSource({
    "state, privileges",
    "caller, isReader",
    "batch-response, wanted",
    "session-changes-request, since"
  })
  void aMissingRequiredFieldIsReportedByName(String name, String field) throws IOException {
    for (JsonNode wrong :
        List.<JsonNode>of(example(name).without(field), example(name).putNull(field))) {
      IOException error =
          assertThrows(IOException.class, () -> Json.read(wrong.toString(), MESSAGES.get(name)));
      assertTrue(error.getMessage().contains(field), error.getMessage());
    }
  }

  @Test
  void anOptionalFieldMayBeNull() throws IOException {
    assertEquals(
        new SessionMessages.ChangesRequest("u", "s", 0, null),
        read(
            "{'user': 'u', 'session': 's', 'since': 0, 'handoff': null}",
            SessionMessages.ChangesRequest.class));
  }

  /** Libra stores these values, and a plug-in of another release may read them. */
  @Test
  void storedDefinitionsKeepTheirFormat() throws IOException {
    Map<String, Class<?>> stored =
        Map.of(
            "{'text': 'SELECT 1', 'schema': '{}', 'sparkVersion': '4.3.0', 'properties': {'a':"
                + " 'b'}}",
            SessionObjectFormats.View.class,
            "{'text': '', 'schema': '', 'sparkVersion': '', 'collation': 'c', 'comment': 'd',"
                + " 'properties': {}}",
            SessionObjectFormats.View.class,
            "{'type': 'int', 'default': '1', 'value': 'AQI=', 'name': ['session', 'v']}",
            SessionObjectFormats.Variable.class,
            "{'bytes': 2, 'file': 'file:/a', 'key': 'AQI='}",
            SessionObjectFormats.Upload.class,
            "{'command': 'AQI='}",
            SessionObjectFormats.RecordedCall.class,
            "{'sql': 'a', 'fingerprint': {'class': 'b'}}",
            SessionObjectFormats.RecordedCall.class,
            "{'spark': '4.3.0', 'plan': 'a', 'outline': 'b', 'views': ['v'], 'seeds': [7]}",
            SessionObjectFormats.Fingerprint.class);
    for (Map.Entry<String, Class<?>> value : stored.entrySet()) {
      String text = value.getKey().replace('\'', '"');
      assertEquals(TREES.readTree(text), readAndWrite(text, value.getValue()));
    }
  }

  private static <T> T read(String text, Class<T> type) throws IOException {
    return Json.read(text.replace('\'', '"'), type);
  }
}

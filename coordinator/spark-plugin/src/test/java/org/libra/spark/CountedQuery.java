package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;

import example.remote.RemoteCalls;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.RemoteWarehouse.Calls;
import org.libra.spark.protocol.CacheMessages;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.resultcache.ResultCache;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.stub.MetadataUtils;

/**
 * A statement that has run as a coordinator sends it, with its remote calls.
 *
 * @param value the text between {@code <<} and {@code >>} in its result, or null
 * @param report null without the result cache
 */
record CountedQuery(String value, Calls calls, CacheMessages.Report report) {
  private static final Pattern VALUE = Pattern.compile("<<(\\w+)>>");

  /** Returns a query whose value is the sum of the column {@code id} in these sources. */
  static String sumOf(String... sources) {
    return "SELECT concat('<<', sum(id), '>>') FROM (SELECT id FROM "
        + String.join(" UNION ALL SELECT id FROM ", sources)
        + ")";
  }

  static CountedQuery run(Client client, String sql) {
    return run(client, sql, new Metadata());
  }

  /** Runs a query with the result cache. It is a hit if it has one of the stored keys. */
  static CountedQuery cached(Client client, String sql, String... storedKeys) {
    return cached(client, sql, false, storedKeys);
  }

  static CountedQuery cached(Client client, String sql, boolean wantsTerms, String... storedKeys) {
    var request =
        new CacheMessages.Request(
            sql, storedKeys.length > 0, List.of(storedKeys), List.of(), "", wantsTerms);
    Metadata headers = new Metadata();
    headers.put(Protocol.CACHE_HEADER, Json.write(request).getBytes(StandardCharsets.UTF_8));
    return run(client, sql, headers);
  }

  private static CountedQuery run(Client client, String sql, Metadata headers) {
    String operation = UUID.randomUUID().toString();
    var request =
        ExecutePlanRequest.newBuilder().setSessionId(client.session()).setOperationId(operation);
    request.getUserContextBuilder().setUserId("u");
    request.addRequestOptionsBuilder().getReattachOptionsBuilder().setReattachable(true);
    request.getPlanBuilder().getRootBuilder().getSqlBuilder().setQuery(sql);
    RemoteCalls.take();
    StringBuilder rows = new StringBuilder();
    SparkConnectServiceGrpc.newBlockingStub(client.channel())
        .withInterceptors(MetadataUtils.newAttachHeadersInterceptor(headers))
        .executePlan(request.build())
        .forEachRemaining(it -> rows.append(it.getArrowBatch().getData().toStringUtf8()));
    CacheMessages.Report report = ResultCache.reportFor(client.session(), operation);
    Matcher value = VALUE.matcher(rows);
    return new CountedQuery(
        value.find() ? value.group(1) : null, new Calls(RemoteCalls.take()), report);
  }

  /** Checks the value, and the number of listings on the driver. No task may have listed. */
  CountedQuery expect(int sum, int listings) {
    assertEquals(
        Arrays.asList(String.valueOf(sum), listings, 0),
        Arrays.asList(value, calls.count("file.list"), calls.count("task.list")));
    return this;
  }
}

package org.libra.spark;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Set;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.scheduling.scans.ScanLimit;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.stub.MetadataUtils;

/** What the tests of the limits on scans share. */
final class ScanLimitCases {
  private ScanLimitCases() {}

  /** Returns the same session, in a pool with these limits. */
  static ConnectServer.Client limited(ConnectServer.Client client, long bytes, long partitions) {
    var limits = new ScanLimit.Header(List.of(new ScanLimit("reports", bytes, partitions)));
    Metadata headers = new Metadata();
    headers.put(Protocol.SCAN_LIMITS_HEADER, Json.write(limits).getBytes(UTF_8));
    var attach = MetadataUtils.newAttachHeadersInterceptor(headers);
    return new ConnectServer.Client(
        ClientInterceptors.intercept(client.channel(), attach), client.session());
  }

  static void assertRefused(String answer, String... parts) {
    assertTrue(answer.startsWith("ERROR INTERNAL: [LIBRA_LIMIT_EXCEEDED]"), answer);
    for (String part : parts) {
      assertTrue(answer.contains(part), part + " is not in: " + answer);
    }
  }

  static void assertNoJob(AnalysisRequests requests) {
    assertEquals(Set.of(), requests.takeJobs());
  }
}

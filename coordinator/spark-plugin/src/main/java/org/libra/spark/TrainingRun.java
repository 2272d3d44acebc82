package org.libra.spark;

import java.util.List;
import java.util.UUID;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.connect.service.SparkConnectService;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.sparkproject.connect.grpc.ManagedChannel;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.netty.NettyChannelBuilder;
import org.sparkproject.connect.grpc.stub.MetadataUtils;

/**
 * Starts a Spark Connect server, runs typical statements there, and exits. The script
 * deploy/spark/class_archive.py records which classes Java loads meanwhile.
 */
public final class TrainingRun {
  private static final List<String> STATEMENTS =
      List.of(
          "SELECT 1",
          "SET spark.libra.example = 1",
          "DECLARE VARIABLE parts BIGINT DEFAULT 7",
          "CREATE TEMPORARY FUNCTION twice(x BIGINT) RETURNS BIGINT RETURN 2 * x",
          "CREATE TABLE t USING parquet PARTITIONED BY (p) AS SELECT id, concat('n', id) AS name,"
              + " id * 1.25 AS amount, current_date() AS day, now() AS at, id % 2 AS p FROM"
              + " range(9)",
          "CREATE TEMPORARY VIEW v AS SELECT id, twice(id) % parts AS part FROM t",
          "SHOW TABLES",
          "SELECT * FROM t WHERE id > 1 AND p = 1 LIMIT 5",
          "SELECT part, count(*), sum(amount) FROM t JOIN v USING (id) GROUP BY part ORDER BY"
              + " part");

  private TrainingRun() {}

  public static void main(String[] args) {
    try {
      run();
    } catch (Throwable error) {
      // The server's threads would keep Java running.
      error.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }

  private static void run() {
    // The token keeps other users of this machine out.
    String token = UUID.randomUUID().toString();
    System.setProperty("spark.connect.authenticate.token", token);
    SparkConnectService.start(SparkSession.builder().getOrCreate().sparkContext());
    int port = SparkConnectService$.MODULE$.localPort();
    ManagedChannel channel =
        NettyChannelBuilder.forAddress("127.0.0.1", port)
            .proxyDetector(address -> null)
            .usePlaintext()
            .build();
    Metadata headers = new Metadata();
    headers.put(
        Metadata.Key.of("Authorization", Metadata.ASCII_STRING_MARSHALLER), "Bearer " + token);
    var server =
        SparkConnectServiceGrpc.newBlockingStub(channel)
            .withInterceptors(MetadataUtils.newAttachHeadersInterceptor(headers));
    var request = ExecutePlanRequest.newBuilder().setSessionId(UUID.randomUUID().toString());
    request.addRequestOptionsBuilder().getReattachOptionsBuilder().setReattachable(true);
    for (String sql : STATEMENTS) {
      request.getPlanBuilder().getRootBuilder().getSqlBuilder().setQuery(sql);
      server.executePlan(request.build()).forEachRemaining(response -> {});
    }
  }
}

package org.libra.spark;

import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Supplier;
import java.util.zip.CRC32;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.FetchErrorDetailsRequest;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SparkConnectService;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.junit.jupiter.api.Assertions;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.sparkproject.connect.grpc.CallOptions;
import org.sparkproject.connect.grpc.Channel;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.ManagedChannel;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.StatusRuntimeException;
import org.sparkproject.connect.grpc.netty.NettyChannelBuilder;
import org.sparkproject.connect.grpc.stub.ClientCalls;
import org.sparkproject.connect.grpc.stub.MetadataUtils;
import org.sparkproject.connect.protobuf.ByteString;
import org.sparkproject.connect.protobuf.Message;
import org.sparkproject.connect.protobuf.TextFormat;
import scala.Option;

/** Spark Connect with the plug-in, in this JVM. Its clients send a coordinator's headers. */
final class ConnectServer implements AutoCloseable {
  final ServerWithAuthorization spark;
  private final ManagedChannel channel;

  /** A session of one user. Each call returns the text of the answer, or {@code ERROR} and more. */
  record Client(Channel channel, String session) {
    String sql(String text) {
      Plan.Builder plan = Plan.newBuilder();
      plan.getRootBuilder().getSqlBuilder().setQuery(text);
      return execute(plan.toString());
    }

    /** Runs a plan in Protobuf's text format. */
    String execute(String plan) {
      return execute("", plan);
    }

    /** Runs a plan. {@code fields} are other fields of the request. */
    String execute(String fields, String plan) {
      var request =
          parse(
              fields
                  + " request_options { reattach_options { reattachable: true } } plan {"
                  + plan
                  + "}",
              ExecutePlanRequest.class);
      return answer(
          () -> {
            StringBuilder rows = new StringBuilder();
            SparkConnectServiceGrpc.newBlockingStub(channel)
                .executePlan(request)
                .forEachRemaining(it -> rows.append(it.getArrowBatch().getData().toStringUtf8()));
            return rows;
          });
    }

    /** Runs a statement that must fail. Returns what a client can fetch about its error. */
    String detailsOfFailure(String operation, String sql) {
      var request =
          parse(
              "request_options { reattach_options { reattachable: true } }",
              ExecutePlanRequest.class)
              .toBuilder();
      request
          .setOperationId(operation)
          .getPlanBuilder()
          .getRootBuilder()
          .getSqlBuilder()
          .setQuery(sql);
      var spark = SparkConnectServiceGrpc.newBlockingStub(channel);
      var error =
          Assertions.assertThrows(
              StatusRuntimeException.class,
              () -> spark.executePlan(request.build()).forEachRemaining(it -> {}));
      var info = Errors.infoOf(error.getStatus(), error.getTrailers());
      String id = "error_id: '" + info.getMetadataOrDefault("errorId", "") + "'";
      return info + " " + spark.fetchErrorDetails(parse(id, FetchErrorDetailsRequest.class));
    }

    String analyze(String text) {
      var request = parse(text, AnalyzePlanRequest.class);
      return answer(() -> SparkConnectServiceGrpc.newBlockingStub(channel).analyzePlan(request));
    }

    String config(String operation) {
      var request = parse("operation {" + operation + "}", ConfigRequest.class);
      return answer(() -> SparkConnectServiceGrpc.newBlockingStub(channel).config(request));
    }

    String upload(String name, String content, boolean inChunks) {
      return upload(name, ByteString.copyFromUtf8(content), inChunks);
    }

    String upload(String name, ByteString data, boolean inChunks) {
      CRC32 checksum = new CRC32();
      checksum.update(data.toByteArray());
      var chunk =
          AddArtifactsRequest.ArtifactChunk.newBuilder().setData(data).setCrc(checksum.getValue());
      var request = parse("", AddArtifactsRequest.class).toBuilder();
      if (inChunks) {
        request
            .getBeginChunkBuilder()
            .setName(name)
            .setNumChunks(1)
            .setTotalBytes(data.size())
            .setInitialChunk(chunk);
      } else {
        request.getBatchBuilder().addArtifactsBuilder().setName(name).setData(chunk);
      }
      return answer(
          () ->
              ClientCalls.blockingUnaryCall(
                  channel,
                  SparkConnectServiceGrpc.getAddArtifactsMethod(),
                  CallOptions.DEFAULT,
                  request.build()));
    }

    private <T extends Message> T parse(String text, Class<T> type) {
      return Errors.orThrow(
          () ->
              TextFormat.parse(
                  "session_id: '" + session + "' user_context { user_id: 'u' } " + text, type));
    }

    private static String answer(Supplier<Object> call) {
      try {
        return call.get().toString();
      } catch (StatusRuntimeException error) {
        return "ERROR " + error.getMessage();
      }
    }
  }

  /** Adds what the server needs to the settings of its SparkContext. */
  static Map<String, String> withOwnSettings(Map<String, String> settings) {
    Map<String, String> all = new HashMap<>(settings);
    all.put("spark.connect.grpc.binding.address", "127.0.0.1");
    all.put("spark.connect.grpc.binding.port", "0");
    all.put("spark.connect.grpc.interceptor.classes", LibraInterceptor.class.getName());
    all.putIfAbsent("spark.sql.codegen.wholeStage", "false");
    all.putIfAbsent("spark.sql.codegen.factoryMode", "NO_CODEGEN");
    return all;
  }

  ConnectServer(Path warehouse, Map<String, String> settings) {
    spark = new ServerWithAuthorization(warehouse, withOwnSettings(settings));
    SparkConnectService.start(SparkSession.getDefaultSession().get().sparkContext());
    channel =
        NettyChannelBuilder.forAddress("127.0.0.1", SparkConnectService$.MODULE$.localPort())
            .proxyDetector(address -> null)
            .maxInboundMetadataSize(1 << 20)
            .usePlaintext()
            .build();
  }

  /** Makes a coordinator's call that has no argument. */
  String call(String name) {
    return call(Map.of("call", name));
  }

  String call(String name, Object argument) {
    return call(Map.of("call", name, "argument", argument));
  }

  private String call(Map<String, Object> request) {
    Metadata headers = new Metadata();
    headers.put(Protocol.PLUGIN_CALL_HEADER, String.valueOf(Protocol.VERSION));
    return client(headers)
        .config(
            "get_with_default { pairs { key: '%s' value: '%s' } }"
                .formatted(Protocol.CALL_KEY, Json.write(request)));
  }

  Client client(String user) {
    return client(user, new Metadata());
  }

  Client clientInPool(String user, String pool) {
    Metadata headers = new Metadata();
    headers.put(Protocol.POOL_HEADER, pool);
    return client(user, headers);
  }

  private Client client(String user, Metadata headers) {
    headers.put(Protocol.USER_HEADER, user);
    headers.put(Protocol.TICKET_HEADER, user + "~ticket");
    CallerInfo info = new CallerInfo(List.of(), true, user.equals("admin"), false, false);
    headers.put(Protocol.CALLER_HEADER, Json.write(info).getBytes(StandardCharsets.UTF_8));
    return client(headers);
  }

  private Client client(Metadata headers) {
    return new Client(
        ClientInterceptors.intercept(channel, MetadataUtils.newAttachHeadersInterceptor(headers)),
        UUID.randomUUID().toString());
  }

  @Override
  public void close() {
    channel.shutdownNow();
    SparkConnectService.stop(Option.empty(), Option.empty());
    spark.close();
  }
}

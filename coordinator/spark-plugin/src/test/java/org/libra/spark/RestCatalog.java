package org.libra.spark;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.node.ObjectNode;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URLDecoder;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Function;
import org.apache.commons.lang3.StringUtils;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.spark.SparkContext;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.identity.UserTokens;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate.CatalogIdentity;

/**
 * A REST catalog of Iceberg with its tables, views and files in memory, and a token endpoint. The
 * ticket {@code USER~ANYTHING} gets the token {@code token-of-USER}.
 */
final class RestCatalog implements AutoCloseable {
  private static final String ICEBERG = "org.apache.iceberg.";

  static {
    // Otherwise each answer waits 40 ms for an acknowledgement.
    System.setProperty("sun.net.httpserver.nodelay", "true");
  }

  /** The user is empty without a token. The path lacks {@code /v1/}. */
  record Request(String user, String method, String path) {}

  record Answer(int status, String json) {
    static Answer of(Object body) {
      return new Answer(200, Json.write(body));
    }

    static Answer error(int status, String type, String message) {
      var error = Map.of("code", status, "type", type, "message", message);
      return new Answer(status, Json.write(Map.of("error", error)));
    }
  }

  final List<Request> requests = new CopyOnWriteArrayList<>();
  final List<String> tickets = new CopyOnWriteArrayList<>();

  /** Answers a request in place of the catalog, or returns null. */
  volatile Function<Request, Answer> hook = request -> null;

  /** Answers a ticket in place of the token endpoint, or returns null. */
  volatile Function<String, Answer> ticketHook = ticket -> null;

  /** What the catalog sends with each table, such as storage keys. */
  volatile Map<String, String> tableConfig = Map.of();

  private final HttpServer server;
  private final Object catalog;
  private final Object mapper;

  RestCatalog() throws Exception {
    catalog = type("inmemory.InMemoryCatalog").getConstructor().newInstance();
    MethodUtils.invokeMethod(
        catalog, "initialize", "rest", Map.of("warehouse", "s3://" + UUID.randomUUID()));
    var getter = type("rest.RESTObjectMapper").getDeclaredMethod("mapper");
    getter.setAccessible(true);
    mapper = getter.invoke(null);
    server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
    server.createContext("/oauth/token", call -> send(call, token(call)));
    server.createContext("/v1/", call -> send(call, answer(call)));
    server.start();
  }

  String url() {
    return "http://127.0.0.1:" + server.getAddress().getPort();
  }

  /** Returns Spark's settings for this catalog, and for Iceberg's extension. */
  Map<String, String> settings(String name) {
    String key = "spark.sql.catalog." + name;
    return Map.ofEntries(
        Map.entry(
            "spark.sql.extensions", ICEBERG + "spark.extensions.IcebergSparkSessionExtensions"),
        Map.entry(key, ICEBERG + "spark.SparkCatalog"),
        Map.entry(key + ".type", "rest"),
        Map.entry(key + ".uri", url()),
        Map.entry(key + ".io-impl", ICEBERG + "inmemory.InMemoryFileIO"),
        Map.entry(key + ".view-endpoints-supported", "true"),
        Map.entry(key + ".rest.client.max-retries", "1"),
        // These reports would arrive at any time.
        Map.entry(key + ".rest-metrics-reporting-enabled", "false"));
  }

  /** Gives catalogs of the running Spark the user's identity. The first coordinator is broken. */
  void useIdentityOfUser(String... names) {
    var settings = new CatalogIdentity(List.of(names), List.of(url() + "/broken", url()), "");
    UserTokens.configure(settings, SparkContext.getOrCreate());
  }

  private Answer token(HttpExchange call) throws IOException {
    String ticket = StringUtils.substringAfter(URLDecoder.decode(body(call), UTF_8), "secret=");
    tickets.add(ticket);
    var token = Map.of("access_token", "token-of-" + ticket.split("~")[0], "expires_in", 3600);
    return Objects.requireNonNullElse(ticketHook.apply(ticket), Answer.of(token));
  }

  private Answer answer(HttpExchange call) throws IOException {
    String header = Objects.toString(call.getRequestHeaders().getFirst("Authorization"), "");
    String path = call.getRequestURI().getPath().substring("/v1/".length());
    Request request =
        new Request(header.replace("Bearer token-of-", ""), call.getRequestMethod(), path);
    requests.add(request);
    String body = body(call);
    Answer special = hook.apply(request);
    if (special != null) {
      return special;
    }
    try {
      Object result = route(request, Objects.toString(call.getRequestURI().getQuery(), ""), body);
      if (result == null) {
        return new Answer(204, "");
      }
      String json = (String) MethodUtils.invokeMethod(mapper, "writeValueAsString", result);
      ObjectNode tree = Json.read(json, ObjectNode.class);
      return Answer.of(tree.has("metadata") ? tree.putPOJO("config", tableConfig) : tree);
    } catch (Exception failure) {
      Throwable cause = ExceptionUtils.getRootCause(failure);
      String type = cause.getClass().getSimpleName();
      int status = type.matches("(AlreadyExists|CommitFailed|NamespaceNotEmpty).*") ? 409 : 400;
      return Answer.error(type.startsWith("NoSuch") ? 404 : status, type, cause.toString());
    }
  }

  private Object route(Request request, String query, String body) throws Exception {
    String[] parts = request.path().split("/");
    String parent = StringUtils.substringBefore(StringUtils.substringAfter(query, "parent="), "&");
    Object levels = StringUtils.split(parts.length > 1 ? parts[1] : parent, '\u001f');
    Object schema = type("catalog.Namespace").getMethod("of", String[].class).invoke(null, levels);
    Object name =
        parts.length < 4
            ? null
            : MethodUtils.invokeStaticMethod(
                type("catalog.TableIdentifier"), "of", schema, parts[3]);
    String shape =
        request
            .path()
            .replaceFirst("^namespaces/[^/]+", "S")
            .replaceFirst("^(S/\\w+)/[^/]+", "$1/N");
    return switch (request.method() + " " + shape) {
      case "GET config" -> Map.of("defaults", Map.of(), "overrides", Map.of());
      case "GET namespaces" -> run("listNamespaces", schema);
      case "POST namespaces" -> run("createNamespace", parse(body, "CreateNamespace"));
      case "GET S" -> run("loadNamespace", schema);
      case "DELETE S" -> run("dropNamespace", schema);
      case "POST S/properties" ->
          run("updateNamespaceProperties", schema, parse(body, "UpdateNamespaceProperties"));
      case "GET S/tables" -> run("listTables", schema);
      case "POST S/tables" ->
          run(
              body.contains("\"stage-create\":true") ? "stageTableCreate" : "createTable",
              schema,
              parse(body, "CreateTable"));
      case "GET S/tables/N" ->
          run(
              "loadTable",
              name,
              type("rest.RESTCatalogProperties$SnapshotMode").getField("ALL").get(null));
      case "POST S/tables/N" -> run("updateTable", name, parse(body, "UpdateTable"));
      case "DELETE S/tables/N" -> run("dropTable", name);
      case "POST tables/rename" -> run("renameTable", parse(body, "RenameTable"));
      case "GET S/views" -> run("listViews", schema);
      case "POST S/views" -> run("createView", schema, parse(body, "CreateView"));
      case "GET S/views/N" -> run("loadView", name);
      case "POST S/views/N" -> run("updateView", name, parse(body, "UpdateTable"));
      case "DELETE S/views/N" -> run("dropView", name);
      case "POST views/rename" -> run("renameView", parse(body, "RenameTable"));
      default -> throw new UnsupportedOperationException(request.toString());
    };
  }

  private Object run(String handler, Object... arguments) throws Exception {
    Object[] all = new Object[arguments.length + 1];
    all[0] = catalog;
    System.arraycopy(arguments, 0, all, 1, arguments.length);
    return MethodUtils.invokeStaticMethod(type("rest.CatalogHandlers"), handler, all);
  }

  private Object parse(String json, String kind) throws Exception {
    return MethodUtils.invokeMethod(
        mapper, "readValue", json, type("rest.requests." + kind + "Request"));
  }

  /** The tests are compiled without Iceberg. */
  static Class<?> type(String name) throws ClassNotFoundException {
    return Class.forName(ICEBERG + name);
  }

  private static String body(HttpExchange call) throws IOException {
    return new String(call.getRequestBody().readAllBytes(), UTF_8);
  }

  /** Invites the client to cache each answer, so that tests see if it does. */
  private static void send(HttpExchange call, Answer answer) throws IOException {
    try (call) {
      call.getResponseHeaders().set("Cache-Control", "private");
      String tag = String.valueOf(answer.hashCode());
      call.getResponseHeaders().set("ETag", tag);
      boolean isKnown = tag.equals(call.getRequestHeaders().getFirst("If-None-Match"));
      byte[] bytes = (isKnown ? "" : answer.json()).getBytes(UTF_8);
      call.sendResponseHeaders(
          isKnown ? 304 : answer.status(), bytes.length == 0 ? -1 : bytes.length);
      if (bytes.length > 0) {
        call.getResponseBody().write(bytes);
      }
    }
  }

  @Override
  public void close() {
    server.stop(0);
    UserCatalogs.clear();
  }
}

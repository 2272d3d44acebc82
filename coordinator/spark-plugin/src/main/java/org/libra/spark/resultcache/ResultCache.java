package org.libra.spark.resultcache;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;
import java.util.TimeZone;
import java.util.stream.Stream;
import org.apache.spark.SparkContext;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReleaseExecuteRequest;
import org.apache.spark.connect.proto.ReleaseSessionRequest;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.command.ResetCommand;
import org.apache.spark.sql.execution.command.SetCommand;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.UnknownExtensions;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.protocol.CacheMessages;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.session.CatalogId;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.Metadata;

/**
 * Connects each {@link KeyedQuery} to its requests and to Spark's planning. The plug-in stores no
 * results. It only tells coordinators which queries have equal results.
 */
public final class ResultCache {
  private static final Logger LOG = LoggerFactory.getLogger(ResultCache.class);

  /** A query stays until its operation is released. */
  private static final Attachment<KeyedQuery> QUERY = Attachment.keptFor(2_000);

  private ResultCache() {}

  public static void beforeAnalysis(LogicalPlan plan) {
    current().ifPresent(KeyedQuery::throwIfFailed);
  }

  public static void beforeExecution(LogicalPlan plan) {
    watchSettings(plan);
    current().ifPresent(query -> query.onNormalized(plan));
  }

  public static void afterOptimization(LogicalPlan plan, SparkSession session) {
    current().ifPresent(query -> query.onOptimized(plan));
  }

  /** Call this for each Spark Connect request, before Spark gets it. */
  public static void onRequest(Object message, Operation operation, Metadata headers, String pool) {
    if (message instanceof ExecutePlanRequest execute
        && headers.containsKey(Protocol.CACHE_HEADER)) {
      try {
        String json = new String(headers.get(Protocol.CACHE_HEADER), StandardCharsets.UTF_8);
        String text = execute.getPlan().getRoot().getSql().getQuery();
        CacheMessages.Request request = Json.read(json, CacheMessages.Request.class);
        KeyedQuery query = new KeyedQuery(request, text, execute.getOperationId(), pool);
        operation.getOrAttach(QUERY, () -> query);
      } catch (IOException error) {
        LOG.warn(
            "a query runs without the result cache, because its header {} is not valid",
            Protocol.CACHE_HEADER.name(),
            error);
      }
    } else if (message instanceof ReleaseExecuteRequest release && release.hasReleaseAll()) {
      String user = release.getUserContext().getUserId();
      Operation released =
          Operations.find(
              new Operation.Key(user, release.getSessionId(), release.getOperationId()));
      Optional.ofNullable(released.get(QUERY)).ifPresent(KeyedQuery::release);
      released.attach(QUERY, null);
    } else if (message instanceof ConfigRequest config
        && (config.getOperation().hasSet() || config.getOperation().hasUnset())) {
      onSettingChanged(config.getSessionId());
    } else if (message instanceof ReleaseSessionRequest release) {
      queriesIn(release.getSessionId()).forEach(query -> query.attach(QUERY, null));
    }
  }

  /**
   * Returns whether the cache would answer a query now. It changes nothing, so no other query waits
   * for this one. The plan is optimized only if an equal plan has a stored result.
   */
  public static boolean hasResult(CacheMessages.Request request, QueryExecution query) {
    return new KeyedQuery(request, "", "", "").hasStoredResult(query);
  }

  /** Returns the report of an operation's query, or null if there is none. */
  public static CacheMessages.Report reportFor(String session, String operation) {
    KeyedQuery query = Operations.find(session, operation).get(QUERY);
    return query == null ? null : query.report();
  }

  /**
   * Returns a hash of the settings and the release of this server. A cache entry counts only where
   * it is the same. Returns "" if the server rules out the coordinator cache.
   */
  public static String environment(SparkContext context) {
    String catalog = CatalogId.of(context);
    if (catalog.isEmpty() || !UnknownExtensions.of(context.conf()).isEmpty()) {
      return "";
    }
    Digest digest = new Digest();
    digest.addSorted(KeySettings.ofServer(context.conf()));
    digest.add(catalog, context.version(), context.sparkUser());
    digest.add(Runtime.version(), Locale.getDefault(), TimeZone.getDefault().getID());
    return digest.finish();
  }

  private static Optional<KeyedQuery> current() {
    return Optional.ofNullable(Operations.findOfThread().get(QUERY));
  }

  private static Stream<Operation> queriesIn(String session) {
    return Operations.allWith(QUERY).stream().filter(it -> it.key().session().equals(session));
  }

  /** Spark sends the schema right after the analysis. So the decision is made in the parser. */
  public static ParserInterface wrapParser(ParserInterface parser, SparkSession session) {
    return ForwardingProxy.create(
        parser,
        (method, arguments, original) -> {
          Object parsed = original.run();
          if ((parsed instanceof LogicalPlan || parsed instanceof Expression)
              && arguments[0] instanceof String text) {
            current().ifPresent(query -> query.onParsed(text));
          }
          return method.getName().startsWith("parsePlan") && parsed instanceof LogicalPlan plan
              ? current()
                  .map(query -> query.planFor((String) arguments[0], plan, session))
                  .orElse(plan)
              : parsed;
        });
  }

  private static void watchSettings(LogicalPlan plan) {
    if (plan instanceof SetCommand set && set.kv().exists(it -> it._2().isDefined())) {
      String value = set.kv().get()._2().get();
      if (set.kv().get()._1().equals(KeyedQuery.SWITCH_KEY) && !value.matches("(?i)true|false")) {
        throw Errors.raise(
            "INVALID_CONF_VALUE.TYPE_MISMATCH",
            "22022",
            "%s is %s; allowed: true or false".formatted(KeyedQuery.SWITCH_KEY, value));
      }
    } else if (!(plan instanceof ResetCommand)) {
      return;
    }
    onSettingChanged(DriverContext.localProperty(DriverContext.SESSION_ID_PROPERTY));
  }

  /** Keeps the running queries of the session with this id out of the cache. */
  public static void onSettingChanged(String session) {
    queriesIn(session)
        .map(it -> it.get(QUERY))
        .filter(Objects::nonNull)
        .forEach(KeyedQuery::onSettingChanged);
  }
}

package org.libra.spark.calls.probes;

import java.io.IOException;
import java.time.Duration;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.function.Consumer;
import org.apache.spark.SparkThrowable;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.UserContext;
import org.apache.spark.sql.catalyst.analysis.PersistedView$;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.plans.logical.GlobalLimit;
import org.apache.spark.sql.catalyst.plans.logical.LocalLimit;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.planner.SparkConnectPlanner;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.command.DescribeQueryCommand;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.sql.types.DataTypes;
import org.libra.spark.authorization.early.RequestCheck;
import org.libra.spark.calls.probes.ProbeMessages.Request;
import org.libra.spark.calls.probes.ProbeMessages.Verdict;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.grants.RequestGrants;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.request.Caller;
import org.libra.spark.request.ConnectPlans;
import org.libra.spark.request.RequestContext;
import org.libra.spark.request.Ticket;
import org.libra.spark.resultcache.ResultCache;
import org.libra.spark.session.settings.PoolSettingsCall;
import org.libra.spark.smallqueries.SmallQueries;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.protobuf.CodedInputStream;
import scala.Option;

/**
 * Plans a waiting statement as its user, to find out whether it is small.
 *
 * <p>A probe runs nothing. {@link ProbedRelation} accepts only the requests that Spark Connect
 * turns into a plan without running it, {@link ProbeGuard} stops the analysis before any user code,
 * and {@link JobGate} refuses the jobs. The thread also lacks the session's class loader, so it
 * cannot load uploaded classes.
 */
final class Probe {
  private static final Logger LOG = LoggerFactory.getLogger(Probe.class);

  /** A statement that needs longer to fail would hold an express slot for that time. */
  private static final Duration QUICK_FAILURE = Duration.ofSeconds(1);

  private final Request request;
  private final Metadata headers;
  private final Operation.Key key = Operation.Key.unnamed(UUID.randomUUID().toString());
  private final RequestContext context;

  Probe(Request request, Metadata headers) {
    this.request = request;
    this.headers = headers;
    Map<String, String> properties = new HashMap<>();
    DriverContext.OPERATION_PROPERTIES.forEach(name -> properties.put(name, null));
    properties.put(DriverContext.PROBE_PROPERTY, "true");
    properties.put(DriverContext.UNNAMED_OPERATION_PROPERTY, key.id());
    properties.put(DriverContext.OPERATION_START_PROPERTY, String.valueOf(System.nanoTime()));
    properties.put(DriverContext.POOL_PROPERTY, headers.get(Protocol.POOL_HEADER));
    properties.put(LockRegistries.ID_PROPERTY, headers.get(Protocol.REGISTRY_ID_HEADER));
    String user = headers.get(Protocol.USER_HEADER);
    context = new RequestContext(Caller.of(user, headers), user, properties);
    context.setTicket(Ticket.of(headers));
  }

  /** Probes the statement. Call this on a thread that ends with the probe. */
  void run(Consumer<Verdict> answer) {
    if (headers.containsKey(Protocol.MIN_REVISION_HEADER)) {
      context.setExternalGroups(Caller.externalGroups(headers));
      RequestGrants.advance(context);
    }
    Operation operation = Operations.open(key, context.user(), Thread.currentThread()::isAlive);
    JobGate.forbidJobs(operation);
    context.serve(() -> answer.accept(findVerdict(operation)));
  }

  /** Keeps the probe from planning anything more. */
  void stop() {
    context.stop();
  }

  private Verdict findVerdict(Operation operation) {
    SessionHolder holder = DriverContext.connectSession(request.user(), request.session());
    if (holder == null
        || !PoolSettingsCall.applyTo(holder, headers, ResultCache::onSettingChanged)) {
      return Verdict.UNKNOWN;
    }
    long start = System.nanoTime();
    Verdict verdict;
    try {
      Plan plan = readPlan();
      boolean isSmall = holder.session().withActive(() -> isSmall(plan, holder));
      verdict = isSmall ? Verdict.SMALL : Verdict.NOT_SMALL;
    } catch (StackOverflowError tooDeep) {
      verdict = Verdict.NOT_SMALL;
    } catch (Exception error) {
      LOG.debug("a probe has ended with an error", error);
      if (Objects.toString(error.getMessage(), "").contains(JobGate.NEEDS_STATEMENT)) {
        // The refusal can be that of another request, if both have waited for one table to load.
        return JobGate.hasRefused(operation) ? Verdict.NOT_SMALL : Verdict.UNKNOWN;
      }
      boolean isQuick = System.nanoTime() - start < QUICK_FAILURE.toNanos();
      verdict = isQuick && error instanceof SparkThrowable ? Verdict.SMALL : Verdict.UNKNOWN;
    }
    // Spark or a library can catch JobGate's refusal, so the verdict alone may not show it.
    return JobGate.hasRefused(operation) ? Verdict.NOT_SMALL : verdict;
  }

  private Plan readPlan() throws IOException {
    CodedInputStream input =
        CodedInputStream.newInstance(Base64.getDecoder().decode(request.plan()));
    input.setRecursionLimit(ConnectPlans.MAX_LEVELS);
    return ConnectPlans.decompress(Plan.parseFrom(input));
  }

  private boolean isSmall(Plan plan, SessionHolder holder) {
    if (MetadataStatements.includes(plan.getRoot().getCatalog())) {
      return true;
    }
    ProbedRelation probed = ProbedRelation.of(plan, request.isAnalysis()).orElse(null);
    if (probed == null) {
      return false;
    }
    if (RequestCheck.isDenied(asExecution(plan), context.caller())) {
      return true;
    }
    LogicalPlan parsed =
        new SparkConnectPlanner(withOwnPlanCache(holder), Option.empty())
            .transformRelation(probed.relation());
    SparkSession session = holder.session();
    if (probed.shownRows().isPresent()) {
      Literal rows = new Literal(probed.shownRows().getAsInt(), DataTypes.IntegerType);
      return isSmallQuery(new GlobalLimit(rows, new LocalLimit(rows, parsed)), session);
    }
    if (MetadataStatements.includes(parsed)) {
      return true;
    }
    if (parsed instanceof ExplainCommand explain) {
      return isQuicklyPlanned(analyze(explain.logicalPlan(), session));
    }
    if (parsed instanceof DescribeQueryCommand describe) {
      analyze(describe.plan(), session);
    } else if (parsed instanceof CreateViewCommand view
        && view.viewType() != PersistedView$.MODULE$) {
      analyze(view.plan(), session);
    } else if (probed.isOnlyAnalyzed()) {
      analyze(parsed, session);
    } else {
      return isSmallQuery(parsed, session);
    }
    return true;
  }

  /**
   * Returns a holder of the same session with a copy of its plan cache. Spark caches each read of a
   * data source, so the statement would otherwise read its files with the schema that they had
   * during the probe. The copy has no commands, because Spark would run an analyzed command before
   * {@link ProbeGuard} sees it.
   */
  private static SessionHolder withOwnPlanCache(SessionHolder holder) {
    SessionHolder own = new SessionHolder(holder.userId(), holder.sessionId(), holder.session());
    if (holder.getPlanCache().isDefined()) {
      for (var cached : holder.getPlanCache().get().asMap().entrySet()) {
        if (Plans.allNodes(cached.getValue()).stream().noneMatch(ProbeGuard::isCommand)) {
          own.getPlanCache().get().put(cached.getKey(), cached.getValue());
        }
      }
    }
    return own;
  }

  private ExecutePlanRequest asExecution(Plan plan) {
    return ExecutePlanRequest.newBuilder()
        .setUserContext(UserContext.newBuilder().setUserId(request.user()))
        .setSessionId(request.session())
        .setPlan(plan)
        .build();
  }

  private boolean isSmallQuery(LogicalPlan parsed, SparkSession session) {
    QueryExecution query = analyze(parsed, session);
    // Policies add their expressions only now, and the optimizer would evaluate constant ones.
    ProbeGuard.refuseUserCode(query.normalized());
    return (request.cache() != null && ResultCache.hasResult(request.cache(), query))
        || SmallQueries.decide(query).isSmall();
  }

  /** EXPLAIN reads no rows, so the size of its input does not matter. */
  private static boolean isQuicklyPlanned(QueryExecution query) {
    ProbeGuard.refuseUserCode(query.normalized());
    if (SmallQueries.objectionBeforeOptimizer(query.analyzed()).isPresent()) {
      return false;
    }
    // Planning may need a job, or exceed the time of the probe.
    query.sparkPlan();
    return true;
  }

  private static QueryExecution analyze(LogicalPlan parsed, SparkSession session) {
    QueryExecution query = session.sessionState().executePlan(parsed, CommandExecutionMode.SKIP());
    // No rule sees a plan that was analyzed earlier, such as one from the session's plan cache.
    new ProbeGuard(session).apply(query.analyzed());
    return query;
  }
}

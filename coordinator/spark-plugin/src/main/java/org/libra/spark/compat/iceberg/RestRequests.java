package org.libra.spark.compat.iceberg;

import java.io.IOException;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.TableFormats;

/** Observes the requests of Iceberg's REST client, which has no hook for responses. */
public final class RestRequests {
  private static final String ERRORS = "org.apache.iceberg.exceptions.";

  /** The bodies of the POST requests that change nothing. */
  private static final Set<String> READS =
      Set.of("FetchScanTasksRequest", "PlanTableScanRequest", "ReportMetricsRequest");

  /** Nessie 0.99 refuses with status 500. For a commit, Iceberg keeps only the message. */
  private static final Pattern REFUSAL_OF_NESSIE =
      Pattern.compile(
          "(?s)(?:Server error: AccessCheckException: |Service failed: 500: (?='[A-Z_]+' is not"
              + " allowed for role '))(.*)");

  private static final int TOO_MANY_REQUESTS = 429;

  /** Whether the thread's latest request is a change. */
  private static final ThreadLocal<Boolean> IS_CHANGE = ThreadLocal.withInitial(() -> false);

  /** Surrounds each request. */
  public interface Observer {
    Object send(boolean isChange, ForwardingProxy.OriginalCall request) throws Throwable;
  }

  private RestRequests() {}

  /**
   * Observes a catalog without a cache, and the tables that it loads from now on. These get their
   * {@link TableFileIo}.
   */
  public static void observe(CatalogPlugin catalog, Observer observer) {
    Object rest = Reflection.read(TableFormats.icebergClientOf(catalog), "sessionCatalog");
    Object client = Reflection.read(rest, "client");
    // Two threads of a session can get here.
    if (ForwardingProxy.isProxy(client)) {
      return;
    }
    sendChangesOnce(client);
    Observer recording =
        (isChange, request) -> {
          IS_CHANGE.set(isChange);
          return observer.send(isChange, request);
        };
    TableFileIo files =
        new TableFileIo(catalog.name(), Reflection.callGetterChain(rest, "properties"));
    Reflection.write(rest, "client", observed(client, recording, files));
  }

  /**
   * Iceberg repeats some changes after a lost answer, and reports only the last answer. A refusal
   * would then hide that the first attempt took effect.
   */
  private static void sendChangesOnce(Object client) {
    Object step = Reflection.read(Reflection.read(client, "httpClient"), "execChain");
    while (!Reflection.read(step, "handler").getClass().getName().endsWith("RequestRetryExec")) {
      step = Reflection.read(step, "next");
    }
    Object retries = Reflection.read(step, "handler");
    Object strategy =
        ForwardingProxy.create(
            Reflection.<Object>read(retries, "retryStrategy"),
            (method, arguments, original) -> {
              boolean mayHaveChanged =
                  IS_CHANGE.get()
                      && method.getName().equals("retryRequest")
                      && (arguments[1] instanceof IOException
                          || !Reflection.callGetterChain(arguments[0], "getCode")
                              .equals(TOO_MANY_REQUESTS));
              return mayHaveChanged ? Boolean.FALSE : original.run();
            });
    Reflection.write(retries, "retryStrategy", strategy);
  }

  private static Object observed(Object client, Observer observer, TableFileIo files) {
    return ForwardingProxy.create(
        client,
        (method, arguments, original) ->
            switch (method.getName()) {
              case "withAuthSession" -> observed(original.run(), observer, files);
              case "get", "head" -> files.choose(observer.send(false, original));
              case "post" -> {
                Object answer = observer.send(isChange(arguments[1]), original);
                // A table keeps its FileIO after a commit.
                yield typeOf(arguments[1]).equals("UpdateTableRequest")
                    ? answer
                    : files.choose(answer);
              }
              case "delete" -> observer.send(true, original);
              default -> original.run();
            });
  }

  static String typeOf(Object body) {
    return body == null ? "" : body.getClass().getSimpleName().replace("Immutable", "");
  }

  private static boolean isChange(Object body) {
    String type = typeOf(body);
    return type.equals("CreateTableRequest")
        ? !Reflection.<Boolean>callGetterChain(body, "stageCreate")
        : !READS.contains(type);
  }

  /** Returns the catalog's answer, if it has caused this error by refusing the user. */
  public static Optional<String> refusalIn(Throwable error) {
    for (Throwable cause : ExceptionUtils.getThrowableList(error)) {
      if (is(cause, "ForbiddenException")) {
        return Optional.of(Objects.toString(cause.getMessage(), "Forbidden"));
      }
      if (is(cause, "ServiceFailureException")) {
        return Optional.of(REFUSAL_OF_NESSIE.matcher(cause.getMessage()))
            .filter(Matcher::matches)
            .map(it -> it.group(1));
      }
    }
    return Optional.empty();
  }

  /** Returns whether a request had no token, or one that the catalog does not accept. */
  public static boolean isUnauthenticated(Throwable error) {
    return is(error, "NotAuthorizedException");
  }

  /** Returns whether the catalog has rejected a commit, because another one was first. */
  public static boolean isConflict(Throwable error) {
    return is(error, "CommitFailedException");
  }

  /**
   * Returns Iceberg's error for status 403.
   *
   * @param original an error from Iceberg's class loader
   */
  public static RuntimeException forbidden(Throwable original, String message, Throwable cause) {
    try {
      return (RuntimeException)
          Class.forName(ERRORS + "ForbiddenException", true, original.getClass().getClassLoader())
              .getConstructor(Throwable.class, String.class, Object[].class)
              .newInstance(cause, "%s", new Object[] {message});
    } catch (ReflectiveOperationException error) {
      return new IllegalStateException(message, cause);
    }
  }

  private static boolean is(Throwable error, String type) {
    return error.getClass().getName().equals(ERRORS + type);
  }
}

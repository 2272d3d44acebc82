package org.libra.spark.request;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.Metadata;

/**
 * The user on whose behalf a request runs.
 *
 * @param principals the names under which the user can hold grants: the user name, {@code group
 *     NAME} for each group, and {@code everyone}
 * @param hasAllGroups false if only the groups that grants or policies name are known
 * @param isAdmin whether the user may do everything
 * @param hasReadOnlyToken whether the user's token is read-only
 * @param retriedAfterServerLoss whether the statement is a retry after the loss of a Spark server
 */
public record Caller(
    String name,
    List<String> principals,
    boolean hasAllGroups,
    boolean isAdmin,
    boolean hasReadOnlyToken,
    boolean retriedAfterServerLoss) {

  private static final String GROUP = "group ";

  private static final Logger LOG = LoggerFactory.getLogger(Caller.class);

  /**
   * Caches the parsed headers by user name and header text, because a user sends the same header
   * with each request.
   */
  private static final Map<List<String>, Caller> PARSED = BoundedMaps.withMaxSize(1_000);

  /** The caller that replaces that of the request on this thread. Other threads never get it. */
  private static final ThreadLocal<Caller> OVERRIDE = new ThreadLocal<>();

  /**
   * The internal administrator that restores sessions after a failover. It must not plan a request
   * of a user, because planning can run queries and commands.
   */
  public static final Caller SESSION_RESTORER =
      new Caller("", List.of(""), true, true, false, false);

  /** The anonymous caller, for requests that bypass Libra's coordinators. */
  public static final Caller ANONYMOUS = of("", CallerInfo.PLAIN_USER);

  /** Creates a caller from a user's name, groups and role. */
  public static Caller of(String name, CallerInfo info) {
    List<String> principals = new ArrayList<>(List.of(name, "everyone"));
    info.groups().forEach(group -> principals.add(GROUP + group));
    return new Caller(
        name,
        principals,
        info.hasAllGroups(),
        info.isAdmin(),
        info.hasReadOnlyToken(),
        info.retriedAfterServerLoss());
  }

  /** Returns the names of the user's groups. */
  public List<String> groups() {
    return principals.stream()
        .filter(it -> it.startsWith(GROUP))
        .map(it -> it.substring(GROUP.length()))
        .toList();
  }

  /** Returns the same user with a token that may write. */
  public Caller withFullToken() {
    return new Caller(name, principals, hasAllGroups, isAdmin, false, retriedAfterServerLoss);
  }

  /** Returns the caller of a request. {@code user} is null if the request has no user name. */
  public static Caller of(String user, Metadata headers) {
    byte[] header = headers.get(Protocol.CALLER_HEADER);
    if (header == null) {
      return ANONYMOUS;
    }
    return PARSED.computeIfAbsent(
        List.of(user == null ? "" : user, new String(header, UTF_8)), Caller::parse);
  }

  /** Returns the groups in a request that Libra does not keep; null without a valid header. */
  public static List<String> externalGroups(Metadata headers) {
    byte[] header = headers.get(Protocol.CALLER_HEADER);
    if (header == null) {
      return null;
    }
    try {
      CallerInfo info = Json.read(new String(header, UTF_8), CallerInfo.class);
      return IntStream.range(0, info.groups().size())
          .filter(it -> !info.ownGroupPositions().contains(it))
          .mapToObj(info.groups()::get)
          .toList();
    } catch (IOException alreadyLogged) {
      return null;
    }
  }

  Caller withGroups(List<String> groups) {
    return of(
        name,
        new CallerInfo(groups, hasAllGroups, isAdmin, hasReadOnlyToken, retriedAfterServerLoss));
  }

  private static Caller parse(List<String> userAndHeader) {
    try {
      return of(userAndHeader.get(0), Json.read(userAndHeader.get(1), CallerInfo.class));
    } catch (IOException error) {
      LOG.warn(
          "a request gets no privileges, because its header {} is not valid",
          Protocol.CALLER_HEADER.name(),
          error);
      return ANONYMOUS;
    }
  }

  /** Returns the caller of this thread's {@link RequestContext}, or {@link #ANONYMOUS}. */
  public static Caller current() {
    Caller caller = OVERRIDE.get();
    if (caller != null) {
      return caller;
    }
    RequestContext context = RequestContext.ofThread();
    return context == null || context.isStopped() ? ANONYMOUS : context.caller();
  }

  /** Returns the result of some work that this thread does for this user. */
  public <T> T call(Supplier<T> work) {
    Caller before = OVERRIDE.get();
    OVERRIDE.set(this);
    try {
      return work.get();
    } finally {
      setCurrent(before);
    }
  }

  /** Replaces the caller on this thread. Call it with null in a {@code finally} block. */
  public static void setCurrent(Caller caller) {
    if (caller == null) {
      OVERRIDE.remove();
    } else {
      OVERRIDE.set(caller);
    }
  }
}

package org.libra.spark.grants;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.libra.spark.common.RecentEntries;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.Metadata;

/**
 * The user for whom a thread works.
 *
 * @param principals the names under which the user gets rights: the user, each group, and everyone
 * @param isAdmin whether the user may do everything
 * @param isReader whether the user's token allows only to read tables
 * @param runsAgain whether the statement may have run before, on a server that was lost
 */
public record Caller(
    String name, List<String> principals, boolean isAdmin, boolean isReader, boolean runsAgain) {
  /**
   * Groups and role, as JSON. Libra sends it with each request, and passes no such header on from
   * its clients.
   */
  private static final Metadata.Key<byte[]> HEADER =
      Metadata.Key.of(Protocol.CALLER_HEADER, Metadata.BINARY_BYTE_MARSHALLER);

  private static final Logger LOG = LoggerFactory.getLogger(Caller.class);

  /** By user and header. A user sends the same header with each request. */
  private static final Map<List<String>, Caller> PARSED = RecentEntries.upTo(1_000);

  /** Threads inherit it from the one that starts them, as they do Spark's own name of the user. */
  private static final InheritableThreadLocal<Caller> CURRENT = new InheritableThreadLocal<>();

  /** Restores sessions. What it creates is checked again when it is used. */
  public static final Caller RESTORER = new Caller("", List.of(""), true, false, false);

  /** For requests that do not come from Libra. */
  public static final Caller NOBODY = of("", CallerInfo.PLAIN_USER);

  /** Returns the caller with this name, and with these groups and this role. */
  public static Caller of(String name, CallerInfo info) {
    List<String> principals = new ArrayList<>(List.of(name, "everyone"));
    info.groups().forEach(group -> principals.add("group " + group));
    return new Caller(name, principals, info.isAdmin(), info.isReader(), info.runsAgain());
  }

  /** The caller of a request; {@code user} is null if Libra names none. */
  public static Caller of(String user, Metadata headers) {
    byte[] header = headers.get(HEADER);
    if (header == null) {
      return NOBODY;
    }
    return PARSED.computeIfAbsent(
        List.of(user == null ? "" : user, new String(header, UTF_8)), Caller::parse);
  }

  private static Caller parse(List<String> userAndHeader) {
    try {
      return of(userAndHeader.get(0), Json.read(userAndHeader.get(1), CallerInfo.class));
    } catch (IOException error) {
      LOG.warn(
          "a request gets no rights, because its header {} is not valid", HEADER.name(), error);
      return NOBODY;
    }
  }

  public static Caller current() {
    Caller caller = CURRENT.get();
    return caller == null ? NOBODY : caller;
  }

  /** Makes this thread work for that caller; null: for nobody. */
  public static void set(Caller caller) {
    if (caller == null) {
      CURRENT.remove();
    } else {
      CURRENT.set(caller);
    }
  }
}

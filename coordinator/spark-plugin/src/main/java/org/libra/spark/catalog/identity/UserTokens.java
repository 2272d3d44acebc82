package org.libra.spark.catalog.identity;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.SparkContext;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.identity.TokenClient.Refused;
import org.libra.spark.catalog.identity.TokenClient.Token;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.iceberg.IcebergAuth;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate.CatalogIdentity;
import org.libra.spark.request.Ticket;

/**
 * A driver's access tokens for the {@link UserCatalogs}: one for each catalog, user and set of
 * groups.
 *
 * <p>A table belongs to the user who has loaded it, and not to the statement, because temporary
 * views and cached plans keep it longer. Any running request of that user can renew its token.
 */
public final class UserTokens {
  private static final String BATCH_SETTINGS_ENV_VAR = "SPARK_LIBRA_CATALOG_IDENTITY";
  private static final String BATCH_TICKET_ENV_VAR = "SPARK_LIBRA_TICKET";

  private record Identity(String catalog, String user, List<String> groups) {
    Identity(String catalog, Ticket ticket) {
      this(catalog, ticket.user(), ticket.groups());
    }
  }

  private record Entry(Identity identity, KeyWarmUp warmUp) {}

  /**
   * Tickets with equal keys get equal tokens.
   *
   * @param ticket null if the identity has all the groups of the token
   */
  private record TokenKey(Identity identity, Ticket ticket) {
    static TokenKey of(String catalog, Ticket ticket) {
      return new TokenKey(new Identity(catalog, ticket), ticket.hasAllGroups() ? null : ticket);
    }
  }

  private static final Map<Identity, String> HANDLES = new ConcurrentHashMap<>();
  private static final Map<String, Entry> BY_HANDLE = new ConcurrentHashMap<>();
  private static final Map<TokenKey, CachedToken> TOKENS = BoundedMaps.withMaxSize(10_000);

  private static SparkContext installedIn;

  private UserTokens() {}

  /** Applies a coordinator's settings. Sessions that exist cannot use a catalog that is new. */
  public static synchronized void configure(CatalogIdentity settings, SparkContext context) {
    if (installedIn != context) {
      HANDLES.clear();
      TOKENS.clear();
      BY_HANDLE.clear();
      IcebergAuth.install(UserTokens::open, UserTokens::handleOfThread, UserTokens::token);
      TokenRelay.start(context.env().rpcEnv(), UserTokens::token);
      installedIn = context;
    }
    for (String catalog : settings.catalogs()) {
      String prefix = "spark.sql.catalog." + catalog + ".";
      // Do not overwrite a different value: UserCatalogSettings must see it and refuse it.
      context.conf().setIfMissing(prefix + IcebergAuth.TYPE_OPTION, IcebergAuth.MANAGER_CLASS);
      context.conf().setIfMissing(prefix + "cache-enabled", "false");
    }
    UserCatalogs.update(settings);
  }

  /** Applies the environment of a batch program. Returns whether it names any catalogs. */
  public static boolean configureBatch(String user, SparkContext context) {
    String settings = System.getenv(BATCH_SETTINGS_ENV_VAR);
    if (settings == null) {
      return false;
    }
    new Ticket(user, List.of(), true, System.getenv().getOrDefault(BATCH_TICKET_ENV_VAR, ""))
        .useForBatch();
    configure(Errors.orThrow(() -> Json.read(settings, CatalogIdentity.class)), context);
    return true;
  }

  /** Forgets the token of this thread's user, for example because its key was withdrawn. */
  public static void discard(String catalog) {
    Ticket ticket = Ticket.current();
    if (ticket != null) {
      TOKENS.remove(TokenKey.of(catalog, ticket));
    }
  }

  private static void open(String catalog, Map<String, String> options) {
    if (!UserCatalogs.isUserCatalog(catalog)) {
      throw noToken(catalog, "libra.catalogs." + catalog + ".identity is not `user`");
    }
    BY_HANDLE.get(handleOfThread(catalog)).warmUp().setCatalogUri(options.get("uri"));
  }

  private static String handleOfThread(String catalog) {
    Ticket ticket = Ticket.current();
    if (ticket == null) {
      throw noToken(catalog, "it has `identity: user`, and this call is not made for a user");
    }
    return HANDLES.computeIfAbsent(
        new Identity(catalog, ticket),
        identity -> {
          String handle = UUID.randomUUID().toString();
          BY_HANDLE.put(handle, new Entry(identity, new KeyWarmUp()));
          return handle;
        });
  }

  private static String token(String handle) {
    Entry entry = BY_HANDLE.get(handle);
    if (entry == null) {
      throw new SecurityException(
          "Libra has no token for this storage access: it belongs to no table that a user has"
              + " loaded on this server");
    }
    Identity owner = entry.identity();
    Ticket own = Ticket.ofOwnThread();
    if (own != null && !own.user().equals(owner.user())) {
      throw noToken(owner.catalog(), "another user has loaded this table");
    }
    List<Ticket> tickets =
        own != null ? List.of(own) : Ticket.running(owner.user(), owner.groups()).toList();
    // The user's groups may have changed since the table was loaded.
    TokenKey key =
        tickets.isEmpty()
            ? new TokenKey(owner, null)
            : TokenKey.of(owner.catalog(), tickets.get(0));
    try {
      return TOKENS
          .computeIfAbsent(key, it -> new CachedToken(System::nanoTime))
          .get(() -> fetch(key, tickets, entry.warmUp()));
    } catch (Refused | IOException error) {
      throw noToken(owner.catalog(), error.getMessage());
    } catch (InterruptedException cancelled) {
      Thread.currentThread().interrupt();
      throw noToken(owner.catalog(), "the request was cancelled");
    }
  }

  /** Tries each ticket, because the work of one can end at any time. */
  private static Token fetch(TokenKey key, List<Ticket> tickets, KeyWarmUp warmUp)
      throws Refused, IOException, InterruptedException {
    String catalog = key.identity().catalog();
    Refused last = new Refused("no statement of the user is running");
    for (Ticket ticket : tickets) {
      if (TokenKey.of(catalog, ticket).equals(key)) {
        try {
          Token token = TokenClient.fetch(catalog, ticket);
          warmUp.show(token.value());
          return token;
        } catch (Refused refused) {
          last = refused;
        }
      }
    }
    throw last;
  }

  private static SecurityException noToken(String catalog, String reason) {
    return new SecurityException("Libra has no token for the catalog " + catalog + ": " + reason);
  }
}

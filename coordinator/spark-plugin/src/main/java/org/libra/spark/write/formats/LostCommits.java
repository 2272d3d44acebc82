package org.libra.spark.write.formats;

import java.io.IOException;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.CommitMessages.Lookup;
import org.libra.spark.protocol.CommitMessages.Query;
import org.libra.spark.protocol.Json;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.request.Caller;

/** Answers a coordinator's calls about the commit of a lost server. See {@link Receipt}. */
public final class LostCommits {
  private interface Step<T> {
    T run(Receipt receipt, SparkSession session) throws IOException;
  }

  private LostCommits() {}

  public static Lookup find(Query query) throws IOException {
    return inSession(query, Receipt::find);
  }

  public static boolean block(Query query) throws IOException {
    return inSession(query, (receipt, session) -> receipt.block(session, query.deadForMs()));
  }

  private static <T> T inSession(Query query, Step<T> step) throws IOException {
    SessionHolder holder = DriverContext.connectSession(query.user(), query.session());
    if (holder == null) {
      throw new IOException("this server does not have the session " + query.session());
    }
    Class<? extends Receipt> type =
        query.receipt().startsWith(DeltaReceipt.class.getSimpleName())
            ? DeltaReceipt.class
            : IcebergReceipt.class;
    Receipt receipt = Json.read(query.receipt().substring(type.getSimpleName().length()), type);
    DriverContext.setLocalProperty(LockRegistries.ID_PROPERTY, query.registryId());
    // The outcome must be established even if the user has lost the privileges since. A catalog
    // with the user's identity still decides for itself.
    Caller.setCurrent(Caller.SESSION_RESTORER);
    try {
      return holder.withSession(session -> Errors.orThrow(() -> step.run(receipt, session)));
    } finally {
      Caller.setCurrent(null);
    }
  }
}

package org.libra.spark;

import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.Arrays;
import java.util.UUID;
import java.util.concurrent.Executors;
import org.libra.spark.common.DriverContext;
import org.libra.spark.write.load.Transfers;

/** Runs a statement that reads a file, and sends the file as a coordinator does. */
record StagedFile(String name, byte[] content) {
  private static final int PART_BYTES = 1_000;

  StagedFile(String name, String content) {
    this(name, content.getBytes(StandardCharsets.UTF_8));
  }

  /** Returns the rows or the error. {@code $file} stands for the call of the function. */
  String attempt(ServerWithAuthorization.Session session, String sql) {
    return attempt(session, sql, () -> {});
  }

  /** Also runs an action before each part of the file is sent. */
  String attempt(ServerWithAuthorization.Session session, String sql, Runnable meanwhile) {
    String operation = UUID.randomUUID().toString();
    var coordinator = Executors.newSingleThreadExecutor();
    coordinator.submit(() -> serve(operation, meanwhile));
    DriverContext.setLocalProperty(DriverContext.SESSION_ID_PROPERTY, "s");
    DriverContext.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, operation);
    try {
      return session.attempt(sql.replace("$file", "uploaded_file('staged~1~" + name + "')"));
    } finally {
      coordinator.shutdownNow();
    }
  }

  private Void serve(String operation, Runnable meanwhile) throws Exception {
    byte[] hash = MessageDigest.getInstance("SHA-256").digest(content);
    Transfers.Part part = null;
    while (true) {
      var exchange = new Transfers.Exchange("s", operation, part);
      // Each part arrives twice, as after a lost response.
      Transfers.exchange(exchange);
      Transfers.Wanted wanted = Transfers.exchange(exchange);
      if (wanted != null) {
        meanwhile.run();
        int from = (int) wanted.offset();
        byte[] data =
            Arrays.copyOfRange(content, from, Math.min(content.length, from + PART_BYTES));
        part = new Transfers.Part(wanted.name(), from, data, content.length, hash);
      }
    }
  }
}

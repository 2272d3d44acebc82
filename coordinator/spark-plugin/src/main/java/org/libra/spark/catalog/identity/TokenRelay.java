package org.libra.spark.catalog.identity;

import java.time.Duration;
import java.util.concurrent.Executor;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.SparkEnv;
import org.apache.spark.rpc.RpcCallContext;
import org.apache.spark.rpc.RpcEndpoint;
import org.apache.spark.rpc.RpcEndpointRef;
import org.apache.spark.rpc.RpcEnv;
import org.apache.spark.util.RpcUtils;
import org.apache.spark.util.ThreadUtils;
import org.libra.spark.compat.iceberg.IcebergAuth;
import org.sparkproject.guava.base.Suppliers;
import org.sparkproject.guava.cache.CacheBuilder;
import scala.PartialFunction;
import scala.reflect.ClassTag;
import scala.runtime.BoxedUnit;

/**
 * Gives an executor the token for a table's handle, through Spark's RPC. So executors need neither
 * tickets nor a route to the coordinators. Both travel as {@code char[]}, because Spark logs the
 * text of a message that it cannot deliver.
 */
public final class TokenRelay implements RpcEndpoint {
  private static final String NAME = "libra-catalog-tokens";

  private final RpcEnv rpcEnv;
  private final UnaryOperator<String> tokens;

  /** A renewal can take long, and must block neither Spark's RPC threads nor other users. */
  private final Executor threads = ThreadUtils.newDaemonCachedThreadPool(NAME);

  private TokenRelay(RpcEnv rpcEnv, UnaryOperator<String> tokens) {
    this.rpcEnv = rpcEnv;
    this.tokens = tokens;
  }

  static void start(RpcEnv ofDriver, UnaryOperator<String> tokens) {
    ofDriver.setupEndpoint(NAME, new TokenRelay(ofDriver, tokens));
  }

  /** Makes Iceberg in this JVM ask the driver for tokens. Changes nothing in the driver's JVM. */
  public static void installOnExecutor() {
    UnaryOperator<String> refuse =
        catalog -> {
          throw new SecurityException("Only Spark's driver can load the catalog " + catalog);
        };
    IcebergAuth.install((name, options) -> refuse.apply(name), refuse, client(SparkEnv.get()));
  }

  /** Returns a function from a handle to its token. */
  public static UnaryOperator<String> client(SparkEnv env) {
    Supplier<RpcEndpointRef> driver =
        Suppliers.memoize(() -> RpcUtils.makeDriverRef(NAME, env.conf(), env.rpcEnv()));
    // Remote signing needs a token for each request to the storage.
    var recent =
        CacheBuilder.newBuilder().expireAfterWrite(Duration.ofSeconds(1)).<String, char[]>build();
    ClassTag<char[]> type = ClassTag.apply(char[].class);
    return handle -> {
      try {
        return new String(
            recent.get(handle, () -> driver.get().askSync(handle.toCharArray(), type)));
      } catch (Exception error) {
        Throwable cause = ExceptionUtils.getRootCause(error);
        throw new SecurityException(
            cause instanceof SecurityException
                ? cause.getMessage()
                : "Libra has no token from Spark's driver: " + cause);
      }
    };
  }

  @Override
  public RpcEnv rpcEnv() {
    return rpcEnv;
  }

  @Override
  public PartialFunction<Object, BoxedUnit> receiveAndReply(RpcCallContext call) {
    return PartialFunction.fromFunction(
        handle -> {
          threads.execute(() -> answer(handle, call));
          return BoxedUnit.UNIT;
        });
  }

  private void answer(Object handle, RpcCallContext call) {
    try {
      call.reply(tokens.apply(new String((char[]) handle)).toCharArray());
    } catch (RuntimeException error) {
      call.sendFailure(error);
    }
  }
}

package example.remote;

import java.io.IOException;
import java.io.UncheckedIOException;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hive.metastore.MetaStoreEndFunctionContext;
import org.apache.hadoop.hive.metastore.MetaStoreEndFunctionListener;

/** Reports the calls that a Hive metastore has served to {@link RemoteCalls}. */
public final class MetastoreListener extends MetaStoreEndFunctionListener {
  public MetastoreListener(Configuration conf) {
    super(conf);
  }

  @Override
  public void onEndFunction(String name, MetaStoreEndFunctionContext context) {
    try {
      RemoteCalls.record("catalog." + name, "");
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }
}

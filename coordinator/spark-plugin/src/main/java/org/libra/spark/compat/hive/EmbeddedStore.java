package org.libra.spark.compat.hive;

import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.List;

/**
 * Lets all threads use one connection to the database of an embedded metastore. Hive opens one for
 * each thread, and reads its XML files for that. Spark Connect has a new thread for each statement.
 *
 * <p>Only one thread at a time may use this object.
 */
public final class EmbeddedStore {
  private static final String HANDLER = "org.apache.hadoop.hive.metastore.HiveMetaStore$HMSHandler";

  /** Hive's variables for the store and its settings. Empty if this Hive has others. */
  private final List<ThreadLocal<Object>> variables = new ArrayList<>();

  private final Object[] kept = new Object[2];

  @SuppressWarnings("unchecked")
  public EmbeddedStore(ClassLoader ofHive) {
    try {
      for (String name : List.of("threadLocalMS", "threadLocalConf")) {
        Field variable = Class.forName(HANDLER, true, ofHive).getDeclaredField(name);
        variable.setAccessible(true);
        variables.add((ThreadLocal<Object>) variable.get(null));
      }
    } catch (ReflectiveOperationException otherHive) {
      variables.clear();
    }
  }

  /** Gives the store to this thread, unless that has one. Returns whether to {@link #takeBack}. */
  public boolean lend() {
    if (variables.isEmpty() || variables.get(0).get() != null) {
      return false;
    }
    for (int i = 0; i < kept.length; i++) {
      variables.get(i).set(kept[i]);
    }
    return true;
  }

  /** Keeps the store that this thread has now. Hive may have opened or closed it. */
  public void takeBack() {
    for (int i = 0; i < kept.length; i++) {
      kept[i] = variables.get(i).get();
      variables.get(i).remove();
    }
  }
}

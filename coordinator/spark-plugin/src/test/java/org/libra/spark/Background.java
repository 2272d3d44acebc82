package org.libra.spark;

import static org.libra.spark.common.Errors.orThrow;

import java.util.Arrays;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;

/** Work in a thread of its own. */
final class Background extends FutureTask<String> {
  final Thread thread = new Thread(this);

  Background(Callable<String> work) {
    super(work);
    thread.setDaemon(true);
    thread.start();
  }

  /** Returns true when the thread waits in this method, and false if it ends first. */
  boolean waitsIn(String method) {
    while (!isDone()) {
      String frames = Arrays.toString(Arrays.copyOf(thread.getStackTrace(), 6));
      if (frames.contains("Object.wait") && frames.contains("." + method + "(")) {
        return true;
      }
      orThrow(() -> thread.join(5));
    }
    return false;
  }
}

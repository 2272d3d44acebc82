package org.libra.spark;

import org.apache.spark.SparkContext$;
import org.apache.spark.sql.SparkSessionExtensions;
import org.libra.spark.authorization.owners.RecordUserInTableFormats;
import org.libra.spark.common.proof.UnprovenHooks;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.hooks.LibraExtensions;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * Installs the rules that let a batch program share tables safely with other programs. Spark calls
 * this class for the first session, because {@link BatchPlugin} adds it to {@code
 * spark.sql.extensions}.
 */
public final class BatchExtensions extends AbstractFunction1<SparkSessionExtensions, BoxedUnit> {
  /** The setting with the name of the batch's user. */
  static final String USER = RecordUserInTableFormats.BATCH_USER_KEY;

  @Override
  public BoxedUnit apply(SparkSessionExtensions extensions) {
    try {
      LibraExtensions.installForBatch(extensions, SparkContext$.MODULE$.getActive().get());
    } catch (ClassCastException | NoClassDefFoundError error) {
      // Spark would only log these errors, and run the program without the hooks.
      throw new UnprovenHooks(
              "Libra cannot install its hooks in Spark %s (%s)"
                  .formatted(SparkVersion.runtimeVersion(), error),
              "build the plug-in for this Spark with coordinator/spark-plugin/build.sh")
          .error();
    }
    return BoxedUnit.UNIT;
  }
}

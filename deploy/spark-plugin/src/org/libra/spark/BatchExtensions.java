package org.libra.spark;

import org.apache.spark.SparkContext$;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * Puts into the program of a batch what lets it share tables with everybody else. Spark calls it for the first session,
 * because {@link BatchPlugin} adds it to {@code spark.sql.extensions}.
 */
public final class BatchExtensions extends AbstractFunction1<SparkSessionExtensions, BoxedUnit> {
  private static final String USER = "spark.libra.user";

  @Override
  public BoxedUnit apply(SparkSessionExtensions extensions) {
    SparkContext$.MODULE$
        .getActive()
        .foreach(
            context -> {
              Safeguards.installForBatch(extensions, context);
              // The threads of the program inherit it.
              CurrentUserContext.CURRENT_USER().set(context.conf().get(USER, null));
              return BoxedUnit.UNIT;
            });
    return BoxedUnit.UNIT;
  }
}

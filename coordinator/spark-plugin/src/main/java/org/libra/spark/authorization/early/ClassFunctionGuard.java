package org.libra.spark.authorization.early;

import org.apache.spark.sql.catalyst.catalog.FunctionExpressionBuilder;
import org.apache.spark.sql.catalyst.catalog.FunctionResource;
import org.apache.spark.sql.catalyst.catalog.FunctionResourceLoader;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.libra.spark.compat.PrivateMembers;
import scala.collection.immutable.Seq;

/**
 * Runs a check before Spark loads the jars of a function, and before it resolves each call of a
 * permanent class function, such as a Hive UDF. The names in a plan would not be enough: they can
 * be computed or depend on a search path, and a function can be replaced during the analysis.
 */
record ClassFunctionGuard(
    FunctionResourceLoader loader, FunctionExpressionBuilder builder, Runnable check)
    implements FunctionResourceLoader, FunctionExpressionBuilder {

  /** Guards the catalog of a session, unless it has a guard. */
  static synchronized void install(SessionCatalog catalog, Runnable check) {
    FunctionResourceLoader loader = PrivateMembers.functionLoader(catalog);
    if (!(loader instanceof ClassFunctionGuard)) {
      var guard = new ClassFunctionGuard(loader, PrivateMembers.functionBuilder(catalog), check);
      PrivateMembers.setFunctionLoaderAndBuilder(catalog, guard, guard);
    }
  }

  @Override
  public void loadResource(FunctionResource resource) {
    check.run();
    loader.loadResource(resource);
  }

  @Override
  public Expression makeExpression(String name, Class<?> type, Seq<Expression> arguments) {
    // The name of a temporary function has no schema.
    if (name.contains(".")) {
      check.run();
    }
    return builder.makeExpression(name, type, arguments);
  }
}

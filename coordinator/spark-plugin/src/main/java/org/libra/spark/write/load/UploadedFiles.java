package org.libra.spark.write.load;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.analysis.UnresolvedStar;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableValuedFunction;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.plans.logical.AlterViewAs;
import org.apache.spark.sql.catalyst.plans.logical.CacheTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.CreateView;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.authorization.owners.ObjectNames;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** Replaces each call of {@code uploaded_file('NAME')} with the rows of that file. */
public record UploadedFiles(SparkSession session) implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!plan.containsPattern(TreePattern$.MODULE$.UNRESOLVED_TABLE_VALUED_FUNCTION())
        || !plan.exists(UploadedFiles::isCall)) {
      return plan;
    }
    if (Plans.definesView(plan)
        || plan instanceof CreateView
        || plan instanceof AlterViewAs
        || plan instanceof CacheTableAsSelect) {
      throw FileRows.invalid("a view cannot read an uploaded file. Load the file into a table");
    }
    Map<String, DataType> types = Errors.orThrow(() -> typesOfTarget(plan));
    return plan.resolveOperatorsUp(
        new PlanRewrite<>(
            it -> isCall(it) ? Load.ofThread(session).relation(nameIn(it), types) : it));
  }

  private static boolean isCall(LogicalPlan node) {
    return node instanceof UnresolvedTableValuedFunction call
        && call.name().mkString(".").equalsIgnoreCase("uploaded_file");
  }

  private static String nameIn(LogicalPlan call) {
    var arguments = ((UnresolvedTableValuedFunction) call).functionArgs();
    if (arguments.size() == 1
        && arguments.head() instanceof Literal name
        && name.toString().startsWith("staged~")) {
      return name.toString();
    }
    throw FileRows.invalid("uploaded_file() takes one string literal that begins with staged~");
  }

  /**
   * Returns the column types of the table of {@code INSERT … BY NAME SELECT * FROM
   * uploaded_file()}. With inferred types, one bad value would make its column a string, and no
   * error could name its line.
   */
  private Map<String, DataType> typesOfTarget(LogicalPlan plan) throws NoSuchTableException {
    Map<String, DataType> types = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    if (Boolean.TRUE.equals(Plans.field(plan, "byName"))
        && Plans.field(plan, "query") instanceof Project query
        && query.projectList().forall(it -> it instanceof UnresolvedStar)
        && isCall(query.child())
        && Plans.field(plan, "table") instanceof LogicalPlan target) {
      for (StructField column : columnsOf(target).fields()) {
        types.put(
            column.name(),
            CharVarcharUtils.replaceCharVarcharWithString(column.dataType()).asNullable());
      }
    }
    return types;
  }

  private StructType columnsOf(LogicalPlan target) throws NoSuchTableException {
    if (Plans.field(target, "multipartIdentifier") instanceof Seq<?> parts) {
      List<String> written =
          CollectionConverters.asJava(parts).stream().map(Object::toString).toList();
      List<String> name = new ObjectNames(session).fullName(written);
      if (!session.sessionState().catalog().isTempView(Plans.seq(written))
          && Catalogs.get(name.get(0), session) instanceof TableCatalog catalog) {
        return CatalogV2Util.v2ColumnsToStructType(
            catalog.loadTable(Catalogs.identifier(name)).columns());
      }
    }
    return target.resolved() ? target.schema() : new StructType();
  }
}

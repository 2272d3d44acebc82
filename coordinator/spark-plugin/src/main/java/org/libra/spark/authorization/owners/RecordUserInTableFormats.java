package org.libra.spark.authorization.owners;

import java.util.List;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.plans.logical.DeleteFromTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.TruncateTable;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.collection.immutable.Map;

/** Records the user's name in Delta and Iceberg commits, and as the owner of Iceberg views. */
public record RecordUserInTableFormats(SparkSession session) implements PlanRule {
  /** The config key that holds the name of the user who submitted the batch job. */
  public static final String BATCH_USER_KEY = "spark.libra.user";

  /** The property whose value Iceberg stores as the owner in a Hive metastore. */
  private static final String METASTORE_OWNER = "hive.metastore.table.owner";

  /**
   * Makes Delta record the user in the {@code userMetadata} column of a table's history, because
   * {@code userName} cannot be set. The value is a variable that is resolved for each commit,
   * because several users can write in one session at the same time.
   */
  public static void configureDeltaUserMetadata(SparkConf conf) {
    if (conf.get("spark.sql.extensions", "").contains("io.delta.")) {
      conf.setIfMissing("spark.databricks.delta.commitInfo.userMetadata", "${libra:user}");
    }
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // Define the variable ${libra:user}. The constructor cannot do so, because it runs while Spark
    // is still building the session state.
    session.sessionState().conf().reader().bind("libra", key -> Option.apply(user()));
    if (plan.exists(RecordUserInTableFormats::mayCommit)) {
      TableFormats.setIcebergSnapshotProperty("libra.user", user());
    }
    return plan.nodeName().equals("CreateIcebergView") ? withOwner(plan) : plan;
  }

  private static boolean mayCommit(LogicalPlan node) {
    return node instanceof V2WriteCommand
        || node instanceof DeleteFromTable
        || node instanceof TruncateTable
        || CommandTable.named(node.getClass().getSimpleName()).has(Trait.STREAM);
  }

  /**
   * Returns the user who sent the statement or batch. Spark's current user can differ, because
   * {@link KeepOwnerOnReplace} sets it to the table's owner.
   */
  private String user() {
    String caller = Caller.current().name();
    return caller.isEmpty() ? session.sparkContext().conf().get(BATCH_USER_KEY, "") : caller;
  }

  @SuppressWarnings("unchecked")
  private LogicalPlan withOwner(LogicalPlan create) {
    ResolvedIdentifier view = Reflection.callGetterChain(create, "child");
    String kept =
        KeepOwnerOnReplace.wouldGainPrivileges()
            ? null
            : TableFormats.icebergView(view.catalog(), view.identifier())
                .map(it -> it.properties().get(TableCatalog.PROP_OWNER))
                .orElse(null);
    String owner = kept == null ? user() : kept;
    Map<String, String> properties = Reflection.callGetterChain(create, "properties");
    for (String key : List.of(TableCatalog.PROP_OWNER, METASTORE_OWNER)) {
      properties = properties.updated(key, owner);
    }
    return CaseClass.copy(create, "properties", properties);
  }
}

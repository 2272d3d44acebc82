package org.libra.spark.calls;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.spark.SparkConf;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.common.UnknownExtensions;
import org.libra.spark.grants.Grants;
import org.libra.spark.protocol.GuaranteeReport;
import org.libra.spark.session.settings.OperatorSession;

/** Names each catalog and extension of this server, with the guarantees that do not cover it. */
public final class CatalogGuarantees {
  private static final String PAGE = " (deploy/docs/catalog-adapters.md)";

  private final List<GuaranteeReport> reports = new ArrayList<>();

  private CatalogGuarantees() {}

  /** Returns a report for each catalog and extension, and one for each guarantee that it limits. */
  public static List<GuaranteeReport> of(SparkConf server) {
    CatalogGuarantees guarantees = new CatalogGuarantees();
    SparkConf all = server.clone();
    OperatorSession.catalogSettings(server)
        .forEach((key, value) -> all.set("spark.sql.catalog." + key, value));
    CatalogAdapter.configured(all)
        .forEach((name, adapter) -> guarantees.addCatalog(name, adapter, all));
    guarantees.reports.addAll(UserCatalogChecks.guarantees(all, System.getenv()));
    UnknownExtensions.installed(server).forEach(guarantees::addExtension);
    return guarantees.reports;
  }

  private void addCatalog(String name, CatalogAdapter adapter, SparkConf server) {
    String catalog = "the catalog " + name;
    if (adapter == CatalogAdapter.NONE) {
      addUnknownCatalog(name, server);
    } else {
      reports.add(
          new GuaranteeReport(
              "The catalog %s has the adapter %s".formatted(name, adapter.label()),
              "holds",
              "",
              ""));
    }
    String remedy = "look at the table if a write ends with LIBRA_OUTCOME_UNKNOWN" + PAGE;
    if (adapter.commits == CatalogAdapter.Commits.UNGUARDED) {
      limit(
          catalog + " commits without Libra, so a failed write may have changed a part of the rows",
          remedy,
          Guarantees.WRITERS,
          Guarantees.OVERWRITE,
          Guarantees.CANCEL,
          Guarantees.SURVIVES,
          Guarantees.WHOLE);
    } else if (adapter.commits == CatalogAdapter.Commits.ATOMIC) {
      limit("a commit that " + catalog + " manages has no receipt", remedy, Guarantees.SURVIVES);
    }
    String unique = "spark.sql.catalog." + name + ".unique-table-location";
    // A Hadoop catalog cannot rename tables.
    if (adapter.isIceberg()
        && adapter != CatalogAdapter.ICEBERG_HADOOP
        && Grants.current().mode == Grants.Mode.ON
        && !server.get(unique, "").equalsIgnoreCase("true")) {
      limit(
          catalog
              + " may give the directory of a renamed table to the next table of its old name,"
              + " whose owner could then delete the files",
          "set "
              + unique
              + " to true. With a REST catalog, first make its server choose unique locations"
              + PAGE,
          Guarantees.PRIVILEGES);
    }
    if (adapter == CatalogAdapter.JDBC && Grants.current().mode == Grants.Mode.ON) {
      limit(
          "Libra takes each view and system table in "
              + catalog
              + " for a table of its own, and does not see what it reads",
          "grant on such objects with care, and give the catalog's database account few privileges"
              + PAGE,
          Guarantees.PRIVILEGES);
    }
  }

  private void addUnknownCatalog(String name, SparkConf server) {
    String key = CatalogAdapter.adapterKey(name);
    String adapters =
        CatalogAdapter.declarable().map(CatalogAdapter::label).collect(Collectors.joining(", "));
    String remedy =
        "if the catalog behaves like a known one, set %s to one of %s%s"
            .formatted(key, adapters, PAGE);
    limit(
        "%s. Its results are not cached, and its writes get no second attempt"
            .formatted(
                server.contains(key)
                    ? key + " is '" + server.get(key) + "'"
                    : "Libra does not know its class"),
        remedy,
        "The catalog " + name + " has an adapter");
    Grants grants = Grants.current();
    if (grants.mode != Grants.Mode.OFF) {
      long ignored =
          grants.allGrants.stream()
              .map(it -> it.object().name())
              .filter(it -> it.size() > 1 && it.get(0).equals(name))
              .count();
      long policies =
          grants.allPolicies.stream()
              .filter(it -> it.table().name().get(0).equalsIgnoreCase(name))
              .count();
      limit(
          ("the catalog %s has no owners, and only grants on the whole catalog count. Grants"
               + " without effect: %d. Policies whose users are refused in the whole catalog: %d")
              .formatted(name, ignored, policies),
          remedy,
          Guarantees.PRIVILEGES);
    }
  }

  private void addExtension(String name) {
    String guarantee = "Libra knows the extension " + name;
    if (UnknownExtensions.isKnown(name)) {
      reports.add(new GuaranteeReport(guarantee, "holds", "", ""));
    } else {
      limit(
          "a write that it takes over gets no second attempt, and its operators are not preempted."
              + " With authorization on, its commands are for administrators. Libra does not check"
              + " what its functions and rules read",
          "make sure that it gives users no access to files or other systems" + PAGE,
          guarantee);
    }
  }

  private void limit(String reason, String remedy, String... guarantees) {
    for (String guarantee : guarantees) {
      reports.add(new GuaranteeReport(guarantee, "limited", reason, remedy));
    }
  }
}

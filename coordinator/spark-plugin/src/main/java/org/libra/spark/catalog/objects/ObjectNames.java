package org.libra.spark.catalog.objects;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.plans.logical.RenameTable;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogManager;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.ViewCatalog;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import scala.jdk.javaapi.CollectionConverters;

/** Qualifies partial names with the session's current catalog and schema, as Spark does. */
public final class ObjectNames {
  private final SparkSession session;
  private final CatalogManager catalogs;

  public ObjectNames(SparkSession session) {
    this.session = session;
    this.catalogs = session.sessionState().catalogManager();
  }

  /** Returns the object with this full name, in any spelling. Makes no remote call. */
  public Securable object(Securable.Kind kind, List<String> name) {
    return Catalogs.find(name.get(0), session)
        .map(
            catalog ->
                kind == Securable.Kind.TABLE
                    ? Securable.table(catalog, Catalogs.identifier(name), null)
                    : Securable.schema(catalog, name.subList(1, name.size())))
        .orElseGet(() -> Securable.catalogObject(kind, name, null));
  }

  public Securable catalog(List<String> name) {
    return object(Securable.Kind.CATALOG, inCatalog(name).subList(0, 1));
  }

  public Securable schema(List<String> name) {
    return object(Securable.Kind.SCHEMA, inCatalog(name));
  }

  public Securable table(List<String> name) {
    return object(Securable.Kind.TABLE, fullName(name));
  }

  /** Returns the full name of a table. Case is kept, because some catalogs are case-sensitive. */
  public List<String> fullName(List<String> name) {
    List<String> all = new ArrayList<>();
    if (name.size() == 1) {
      all.add(catalogs.currentCatalog().name());
      all.addAll(Arrays.asList(catalogs.currentNamespace()));
    }
    all.addAll(name.size() == 1 ? name : inCatalog(name));
    return all;
  }

  /**
   * Like {@link #fullName}, but inside a view, that view's catalog and schema complete the name.
   */
  public List<String> fullNameInAnalysis(List<String> name) {
    List<String> ofView = CollectionConverters.asJava(AnalysisContext.get().catalogAndNamespace());
    if (ofView.isEmpty() || (name.size() > 1 && catalogs.isCatalogRegistered(name.get(0)))) {
      return fullName(name);
    }
    List<String> full = new ArrayList<>(name.size() == 1 ? ofView : ofView.subList(0, 1));
    full.addAll(name);
    return full;
  }

  /**
   * Returns the full name of the table in a procedure's argument. Returns null if the argument
   * cannot be parsed, or if its schema is ambiguous.
   */
  public List<String> tableIn(Securable catalog, String table) {
    try {
      List<String> name =
          new ArrayList<>(
              CollectionConverters.asJava(
                  session.sessionState().sqlParser().parseMultipartIdentifier(table)));
      if (name.size() == 1) {
        return catalog(name).equals(catalog) ? fullName(name) : null;
      }
      // Iceberg reads the first part as a catalog only if the session has one of exactly this name.
      if (!catalogs.isCatalogRegistered(name.get(0))) {
        name.add(0, catalog.name().get(0));
      }
      return name;
    } catch (Exception unreadable) {
      return null;
    }
  }

  private List<String> inCatalog(List<String> name) {
    return name.size() > 1 && catalogs.isCatalogRegistered(name.get(0)) ? name : inCurrent(name);
  }

  private List<String> inCurrent(List<String> name) {
    List<String> all = new ArrayList<>(List.of(catalogs.currentCatalog().name()));
    all.addAll(name);
    return all;
  }

  /** Returns the table or view that a RENAME renames; empty for a temporary view. */
  public Optional<Securable> oldName(RenameTable rename) {
    return NodeField.CATALOG.of(rename.child()) instanceof CatalogPlugin catalog
            && NodeField.IDENTIFIER.of(rename.child()) instanceof Identifier name
        ? Optional.of(Securable.table(catalog, name, null))
        : Optional.empty();
  }

  /** Returns the name that a table or view has after a RENAME. */
  public Securable newName(RenameTable rename, Securable old) {
    List<String> written = CollectionConverters.asJava(rename.newName());
    if (!(rename.child() instanceof ResolvedTable)) {
      // Iceberg completes the name of a view with the session's catalog and schema.
      return table(written);
    }
    List<String> name =
        new ArrayList<>((written.size() == 1 ? old.parent() : old.catalog()).name());
    name.addAll(written);
    return object(Securable.Kind.TABLE, name);
  }

  /**
   * Like {@link #newName}, for a name that may begin with the table's catalog. Iceberg's catalogs
   * for Hive and Nessie remove that part. The others take it for a schema, which must exist.
   */
  public List<Securable> possibleNewNames(RenameTable rename, Securable old) {
    Securable literal = newName(rename, old);
    List<String> name = new ArrayList<>(literal.name());
    CatalogPlugin catalog = Catalogs.get(name.get(0), session);
    if (name.size() < 4
        || !name.get(1).equalsIgnoreCase(name.get(0))
        || !CatalogAdapter.of(catalog).isIceberg()) {
      return List.of(literal);
    }
    name.remove(1);
    Securable shortened = object(Securable.Kind.TABLE, name);
    return ((SupportsNamespaces) catalog)
            .namespaceExists(Catalogs.namespace(literal.parent().name()))
        ? List.of(shortened, literal)
        : List.of(shortened);
  }

  /**
   * Returns the existing objects of this kind whose names equal this one but for their case. In a
   * catalog that ignores case, that is the object itself, whether it exists or not.
   */
  public List<Securable> spellings(Securable object) {
    List<String> name = object.name();
    if (object.kind() == Securable.Kind.CATALOG) {
      return Catalogs.names(session).stream()
          .filter(name.get(0)::equalsIgnoreCase)
          .map(it -> object(object.kind(), List.of(it)))
          .toList();
    }
    if (CatalogAdapter.of(name.get(0), session).names.ignoresCase) {
      return List.of(object);
    }
    return spellings(object.parent()).stream()
        .flatMap(parent -> children(parent, object.kind()).stream())
        .filter(it -> it.lowerCaseName().equals(object.lowerCaseName()))
        .distinct()
        .toList();
  }

  private List<Securable> children(Securable parent, Securable.Kind kind) {
    CatalogPlugin catalog = Catalogs.get(parent.name().get(0), session);
    String[] namespace = Catalogs.namespace(parent.name());
    List<Securable> children = new ArrayList<>();
    try {
      if (kind == Securable.Kind.SCHEMA && catalog instanceof SupportsNamespaces schemas) {
        for (String[] schema :
            namespace.length == 0 ? schemas.listNamespaces() : schemas.listNamespaces(namespace)) {
          children.add(Securable.schema(catalog, List.of(schema)));
        }
      } else if (kind == Securable.Kind.TABLE && catalog instanceof TableCatalog tables) {
        TableEntries.list(tables, namespace)
            .forEach(it -> children.add(Securable.table(catalog, it, null)));
        if (catalog instanceof ViewCatalog views) {
          Stream.of(views.listViews(namespace))
              .forEach(it -> children.add(Securable.table(catalog, it, null)));
        }
      }
    } catch (Exception error) {
      // Iceberg's JDBC catalog says "unsupported" if it was set up without views.
      if (Catalogs.mayExist(error) && !(error instanceof UnsupportedOperationException)) {
        throw Errors.throwUnchecked(error);
      }
    }
    return children;
  }
}

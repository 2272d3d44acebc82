package org.libra.spark.catalog.objects;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.StringJoiner;
import java.util.regex.Pattern;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.NameRules;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.protocol.GrantMessages;

/**
 * An object on which privileges can be granted, such as a table or a path.
 *
 * @param name the parts of the {@linkplain NameRules#canonical canonical} name, starting with the
 *     catalog. A path has only its URL, and {@code CODE} has no parts
 * @param owner the user who owns the object; empty if that is not known
 */
public record Securable(Kind kind, List<String> name, String owner) {
  public enum Kind {
    CATALOG,
    SCHEMA,
    TABLE,
    PATH,
    CODE,
    /** Something that only administrators may do. It cannot be granted. */
    ACTION
  }

  private static final Pattern REFERENCE = Pattern.compile("(?s)(?<=.)[@#].*");

  /** Stands for all user code. CODE and PYTHON are always granted on this one object. */
  public static final Securable ALL_CODE = new Securable(Kind.CODE, List.of(), "");

  /** Returns the catalog, schema or table with this canonical name. {@code owner} may be null. */
  public static Securable catalogObject(Kind kind, List<String> name, String owner) {
    return new Securable(kind, List.copyOf(name), owner == null ? "" : owner);
  }

  /** Returns a schema. An empty namespace means the catalog itself. */
  public static Securable schema(CatalogPlugin catalog, List<String> namespace) {
    List<String> name = new ArrayList<>(List.of(catalog.name()));
    name.addAll(namespace);
    NameRules rules =
        CatalogAdapter.extendsMetastore(catalog)
            ? NameRules.METASTORE
            : CatalogAdapter.of(catalog).names;
    return new Securable(
        namespace.isEmpty() ? Kind.CATALOG : Kind.SCHEMA, rules.canonical(name), "");
  }

  public static Securable table(CatalogPlugin catalog, Identifier identifier, String owner) {
    return catalogObject(
        Kind.TABLE,
        CatalogAdapter.of(catalog).names.canonical(Catalogs.fullName(catalog, identifier)),
        owner);
  }

  /**
   * Returns the object for a path, such as {@code s3a://bucket/directory}, or for the URL of a
   * database.
   */
  public static Securable path(String url) {
    return new Securable(Kind.PATH, List.of(Locations.canonical(url)), "");
  }

  /**
   * Returns the object for something that only administrators may do.
   *
   * @param action completes the sentence "bob may not …"
   */
  public static Securable adminAction(String action) {
    return new Securable(Kind.ACTION, List.of(action), "");
  }

  /**
   * Returns the object for something that a policy forbids.
   *
   * @param action completes the sentence "bob may not …"
   * @param reason a sentence that names the policy
   */
  public static Securable forbiddenAction(String action, String reason) {
    return new Securable(Kind.ACTION, List.of(action, reason), "");
  }

  /** Returns the reason of a {@link #forbiddenAction}; empty for all other objects. */
  public Optional<String> reason() {
    return kind == Kind.ACTION ? name.stream().skip(1).findFirst() : Optional.empty();
  }

  /** Returns the catalog, schema, table or other object that a grant from Libra refers to. */
  public static Securable of(GrantMessages.Grant grant) {
    Kind kind = Kind.valueOf(grant.kind());
    return kind == Kind.PATH ? path(grant.name().get(0)) : new Securable(kind, grant.name(), "");
  }

  /** Returns whether this is a catalog, a schema or a table. */
  public boolean isInCatalog() {
    return kind == Kind.CATALOG || kind == Kind.SCHEMA || kind == Kind.TABLE;
  }

  /** Returns whether this is, or is in, a catalog with the user's identity. */
  public boolean isInUserCatalog() {
    return isInCatalog() && UserCatalogs.isUserCatalog(name.get(0));
  }

  /** Returns the schema of a table, or the catalog of a schema. */
  public Securable parent() {
    Kind above = name.size() == 2 ? Kind.CATALOG : Kind.SCHEMA;
    return new Securable(above, name.subList(0, name.size() - 1), "");
  }

  /**
   * Returns the lookup keys of all grants that cover this object: its own key, and the keys of
   * everything that contains it.
   */
  public List<Securable> grantKeysOfSelfAndParents() {
    List<Securable> keys = new ArrayList<>();
    if (kind == Kind.PATH) {
      String url = grantKey().name.get(0);
      for (int end = url.length(); end > 0; end = url.lastIndexOf('/', end - 1)) {
        keys.add(new Securable(kind, List.of(url.substring(0, end)), ""));
      }
      return keys;
    }
    // A table and a nested schema can have the same name, so the kind is part of the key.
    Securable object = withOwner("");
    keys.add(object);
    while (object.isInCatalog() && object.name.size() > 1) {
      object = object.parent();
      keys.add(object);
    }
    return keys;
  }

  /** Returns the lookup key of the grants on exactly this object. */
  public Securable grantKey() {
    return kind == Kind.PATH
        ? new Securable(kind, List.of(Locations.withOneAzureHost(name.get(0))), "")
        : withOwner("");
  }

  /**
   * Returns the name under which the policies of this table are stored. It has neither case nor a
   * reference of Nessie, so that no other spelling of the name escapes a policy.
   */
  public List<String> policyKey() {
    List<String> key = new ArrayList<>(lowerCaseName());
    if (kind == Kind.TABLE) {
      key.add(REFERENCE.matcher(key.remove(key.size() - 1)).replaceFirst(""));
    }
    return key;
  }

  public List<String> lowerCaseName() {
    return name.stream().map(part -> part.toLowerCase(Locale.ROOT)).toList();
  }

  /** Returns the same object with another owner, which may be null. */
  public Securable withOwner(String user) {
    return new Securable(kind, name, user == null ? "" : user);
  }

  /** Returns the catalog of a schema or table. */
  public Securable catalog() {
    return new Securable(Kind.CATALOG, name.subList(0, 1), "");
  }

  /** Returns the qualified SQL name, or the path. Empty for {@code CODE}. */
  public String fullName() {
    if (kind == Kind.PATH || kind == Kind.ACTION) {
      return name.get(0);
    }
    StringJoiner parts = new StringJoiner(".");
    for (String part : name) {
      parts.add(quoted(part));
    }
    return parts.toString();
  }

  /**
   * Returns the display name. For a catalog or schema, it is prefixed with the kind, as in {@code
   * SCHEMA sales}.
   */
  @Override
  public String toString() {
    return kind == Kind.CATALOG || kind == Kind.SCHEMA ? kind + " " + fullName() : fullName();
  }

  /** Puts backquotes around a name if SQL needs them. */
  public static String quoted(String part) {
    boolean isPlain = !part.isEmpty();
    for (char letter : part.toCharArray()) {
      isPlain &=
          (letter >= 'a' && letter <= 'z') || (letter >= '0' && letter <= '9') || letter == '_';
    }
    return isPlain ? part : "`" + part.replace("`", "``") + "`";
  }
}

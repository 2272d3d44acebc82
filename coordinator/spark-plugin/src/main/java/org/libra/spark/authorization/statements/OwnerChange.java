package org.libra.spark.authorization.statements;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.authorization.owners.CatalogEntry;
import org.libra.spark.authorization.owners.OwnedObjects;
import org.libra.spark.authorization.owners.PresentOwners;
import org.libra.spark.authorization.policies.rules.PolicyChecks;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.protocol.OperationsReport.LifecycleChange;
import org.libra.spark.request.Caller;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.usage.UsedTables;
import org.libra.spark.write.locks.AddTableLocks;

/**
 * Executes {@code ALTER … OWNER TO} and {@code REASSIGN OWNED}. Each returns the rows of its
 * result.
 *
 * <p>A view reads with the privileges of its owner. So users can take a view, but only
 * administrators can give one to somebody else.
 */
final class OwnerChange {
  // The coordinator's `reassign-owned` reads these prefixes of rows.
  private static final String WARNING = "Warning: ";
  private static final String FAILURE = "Not reassigned: ";

  private final SparkSession session;
  private final String newOwner;
  private final Caller caller = Caller.current();
  private final List<String> rows = new ArrayList<>();

  OwnerChange(SparkSession session, String newOwner) {
    this.session = session;
    this.newOwner = newOwner;
  }

  /** Gives one schema, table or view to the new owner. The rows are warnings. */
  String[] alter(Securable object) {
    // Check before taking the lock too, so that an unauthorized user cannot make others wait.
    PrivilegeCheck.requireOwnership(object, session);
    checkNewOwner();
    AddTableLocks.runLocked(object.name(), session, () -> alterLocked(object));
    rows.addAll(PolicyChecks.warningsAbout(List.of(object)));
    return rows.toArray(String[]::new);
  }

  private void alterLocked(Securable object) {
    StatementLookups.forgetAll();
    PrivilegeCheck.requireOwnership(object, session);
    CatalogEntry entry = CatalogEntry.load(object, session);
    if (entry.hasStoredOwner(newOwner)) {
      rows.add(WARNING + newOwner + " already owns " + object + ". Nothing was changed.");
      return;
    }
    if (entry.isView() && !caller.isAdmin() && !newOwner.equals(caller.name())) {
      throw Errors.permissionDenied(
          ("A view reads with the privileges of its owner, so only an administrator can give it to"
                  + " another user. Instead, run GRANT OWN ON %1$s TO %2$s, and ask %2$s to run"
                  + " ALTER VIEW %1$s OWNER TO %2$s")
              .formatted(object, Securable.quoted(newOwner)));
    }
    Optional<Policy> policy = Grants.current().policyThatTrusts(object, caller);
    if (policy.isPresent() && entry.owner().equals(caller.name())) {
      throw Errors.permissionDenied(
          "%s may not give %s away, because the policy %s reads it and applies to this user. Ask an administrator."
              .formatted(caller.name(), object, policy.get().label()));
    }
    store(entry);
    warnIfUnreadable(entry);
  }

  /** Gives all that a user owns to the new owner. Each object that was reassigned is a row. */
  String[] reassign(String oldOwner) {
    if (!caller.isAdmin() || caller.hasReadOnlyToken()) {
      throw Errors.permissionDenied("Only an administrator may run REASSIGN OWNED.");
    }
    checkNewOwner();
    OwnedObjects owned = new OwnedObjects(oldOwner, session);
    owned.problems.forEach(problem -> rows.add(FAILURE + problem));
    // Check all views first, while the old owner still has their tables.
    List<CatalogEntry> entries = new ArrayList<>();
    for (Securable object : owned.objects) {
      attempt(object, () -> entries.add(loadIfReadable(object)));
    }
    // Views go first, so that a statement that was interrupted among the tables can be repeated.
    entries.sort(Comparator.comparing(entry -> !entry.isView()));
    for (CatalogEntry entry : entries) {
      Securable object = entry.object();
      attempt(
          object,
          () ->
              AddTableLocks.runLocked(
                  object.name(), session, () -> reassignLocked(entry, oldOwner)));
    }
    entries.forEach(this::warnIfUnreadable);
    rows.addAll(PolicyChecks.warningsAbout(List.copyOf(owned.objects)));
    return rows.toArray(String[]::new);
  }

  /** Refuses a view that does not work now. With a stronger owner it could reveal other tables. */
  private CatalogEntry loadIfReadable(Securable object) {
    CatalogEntry entry = CatalogEntry.load(object, session);
    Optional<String> problem = whyUnreadable(entry);
    if (problem.isPresent()) {
      throw new IllegalStateException(
          ("The view was not transferred: it does not work for its current owner, and with the"
                  + " privileges of %s it could expose more data."
                  + " Review its query, then drop the view or run ALTER VIEW … OWNER TO."
                  + " Cause: %s")
              .formatted(newOwner, problem.get()));
    }
    return entry;
  }

  private void reassignLocked(CatalogEntry checked, String oldOwner) {
    CatalogEntry entry = CatalogEntry.load(checked.object(), session);
    if (entry.inMetastore() == null
        ? !Objects.equals(entry.recordId(), checked.recordId())
        : !PresentOwners.query(entry.inMetastore())
            .equals(PresentOwners.query(checked.inMetastore()))) {
      throw new IllegalStateException("Its query has just been changed. Repeat the reassignment.");
    }
    if (entry.owner().equals(oldOwner)) {
      store(entry);
      rows.add(entry.inSql());
    }
  }

  private void store(CatalogEntry entry) {
    entry.setOwner(newOwner, session);
    if (entry.table() != null) {
      OperationTracker.recordTables(
          new UsedTables().write(entry.object().fullName(), LifecycleChange.Kind.ALTER));
    }
  }

  private void attempt(Securable object, Runnable step) {
    try {
      step.run();
    } catch (Exception error) {
      if (error instanceof InterruptedException) {
        throw error;
      }
      rows.add(FAILURE + object + ". " + Errors.firstLine(error));
    }
  }

  /**
   * Lets only administrators choose an unknown or disabled owner. After a typing error, another
   * user could not get the table back.
   */
  private void checkNewOwner() {
    Grants grants = Grants.current();
    boolean isDisabled = grants.isDisabled(newOwner);
    if (newOwner.equals(caller.name()) || !(isDisabled || grants.isUnknownUser(newOwner))) {
      return;
    }
    String doubt =
        isDisabled ? newOwner + " is disabled." : "Libra knows no user `" + newOwner + "`.";
    if (!caller.isAdmin()) {
      throw Errors.permissionDenied(
          doubt + " Only an administrator can make such a user an owner.");
    }
    rows.add(WARNING + doubt + " Check the name.");
  }

  private void warnIfUnreadable(CatalogEntry entry) {
    whyUnreadable(entry)
        .ifPresent(
            why ->
                rows.add(
                    WARNING
                        + "With authorization on, nobody can read "
                        + entry.object()
                        + ": "
                        + why));
  }

  /**
   * Says why a view cannot run with the privileges of its present owner. Empty for other objects.
   */
  private Optional<String> whyUnreadable(CatalogEntry entry) {
    if (Grants.current().mode == Grants.Mode.OFF || !entry.isView()) {
      return Optional.empty();
    }
    try {
      RequiredPrivileges needs = new RequiredPrivileges(session, Grants.current());
      needs.add(session.table(entry.object().fullName()).queryExecution().analyzed(), caller);
      List<RequiredPrivilege> missing = needs.missing();
      return missing.isEmpty()
          ? Optional.empty()
          : Optional.of(PrivilegeCheck.message(missing, caller));
    } catch (Exception broken) {
      return Optional.of(Errors.firstLine(broken));
    }
  }
}

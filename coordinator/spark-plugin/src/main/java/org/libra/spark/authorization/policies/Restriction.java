package org.libra.spark.authorization.policies;

import java.util.List;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.request.Caller;

/**
 * A policy that applies to one read of a table.
 *
 * @param user the reader, or the owner of a view through which the table is read. The policy's
 *     {@code current_user()} and {@code is_member()} refer to this user
 */
public record Restriction(Policy policy, Caller user) {
  /** Returns each policy once. */
  public static List<Policy> policiesOf(List<Restriction> restrictions) {
    return restrictions.stream().map(Restriction::policy).distinct().toList();
  }
}

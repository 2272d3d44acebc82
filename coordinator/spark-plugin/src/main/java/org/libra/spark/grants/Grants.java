package org.libra.spark.grants;

import java.util.ArrayList;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.protocol.StateUpdate;

/** Who may do what. Libra has the grants, and sends them: see {@code PushedState}. */
public final class Grants {
  public enum Mode {
    OFF,
    /** Everything runs, but Libra hears which rights are missing. */
    REPORT,
    ON
  }

  /** A grant as Libra has it. */
  public record Grant(Right right, Securable object, String principal) {
    public GrantMessages.Grant toMessage() {
      return new GrantMessages.Grant(right.name(), object.kind().name(), object.name(), principal);
    }
  }

  private static volatile Grants present = new Grants(StateUpdate.Rights.OFF);

  public final Mode mode;
  public final List<Grant> all = new ArrayList<>();

  /** The rights on each object, by principal. */
  private final Map<List<String>, Map<String, Set<Right>>> byObject = new HashMap<>();

  /** Users with the groups and the role of their last login. */
  private final Map<String, Caller> users = new HashMap<>();

  private Grants(StateUpdate.Rights state) {
    mode = Mode.valueOf(state.mode());
    for (GrantMessages.Grant message : state.grants()) {
      Right right = Right.valueOf(message.right());
      Grant grant = new Grant(right, Securable.of(message), message.to());
      all.add(grant);
      byObject
          .computeIfAbsent(grant.object().key(), key -> new HashMap<>())
          .computeIfAbsent(grant.principal(), principal -> EnumSet.noneOf(Right.class))
          .add(right);
    }
    for (StateUpdate.User user : state.users()) {
      CallerInfo info = new CallerInfo(user.groups(), user.isAdmin(), false, false);
      users.put(user.name(), Caller.of(user.name(), info));
    }
  }

  public static void update(StateUpdate.Rights state) {
    present = new Grants(state);
  }

  public static Grants present() {
    return present;
  }

  /** Whether the plans of this caller have to be checked. */
  public boolean concern(Caller caller) {
    return mode != Mode.OFF || caller.isReader();
  }

  /** Whether a missing right stops a statement of this caller. */
  public boolean bind(Caller caller) {
    return mode == Mode.ON || caller.isReader();
  }

  public boolean allow(RequiredRight need) {
    Caller caller = need.caller();
    if (caller.isReader() && (need.right() != Right.SELECT || mode != Mode.ON)) {
      return need.right() == Right.SELECT;
    }
    String owner = need.object().owner();
    boolean isOwner = !owner.isEmpty() && owner.equals(caller.name());
    if (caller.isAdmin() || isOwner) {
      return true;
    }
    for (List<String> key : need.object().keys()) {
      Map<String, Set<Right>> granted = byObject.get(key);
      if (granted != null) {
        for (String principal : caller.principals()) {
          Set<Right> rights = granted.getOrDefault(principal, Set.of());
          if (rights.contains(need.right()) || rights.contains(Right.OWN)) {
            return true;
          }
        }
      }
    }
    return false;
  }

  /** A user who need not be there now, such as the owner of a view. */
  public Caller user(String name) {
    Caller known = users.get(name);
    return known == null ? Caller.of(name, CallerInfo.PLAIN_USER) : known;
  }
}

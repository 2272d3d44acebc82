"""Ranger's engine in Spark evaluates the policies that a stand-in serves in the place of Ranger's server."""

import json
import threading
import zipfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from libra_kit import equal, eventually, fails, run_cases
from libra_kit.users import session
from world import ORDER, admin, alice, bob, denied

IS_SHORT = ORDER.get("short", False)
with zipfile.ZipFile(ORDER["jars"].split(":")[0]) as jar:
    HIVE, TAG = (json.loads(jar.read(f"service-defs/ranger-servicedef-{name}.json")) for name in ("hive", "tag"))
ROLES = [{"name": "staff", "roles": [{"name": "analysis"}]}, {"name": "analysis", "groups": [{"name": "analysts"}]}]
CONDITION = [{"type": "ip-range", "values": ["10.*"]}]
served = {"version": 0, "policies": [], "tagPolicies": [], "isUp": False, "polls": 0}


class StandIn(BaseHTTPRequestHandler):
    def do_GET(self):
        version = served["version"]
        if "/roles/" in self.path:
            body = {"roleVersion": 1, "rangerRoles": ROLES}
        elif "/tags/" in self.path:
            resource = {"id": 1, "resourceElements": resources("rg.pay.note")}
            tags = {"1": {"id": 1, "type": "PII"}}
            body = {"tagVersion": 1, "op": "add_update", "tags": tags, "serviceResources": [resource], "resourceToTagIds": {"1": [1]}}
        else:
            served["polls"] += 1
            body = {"policyVersion": version, "policies": served["policies"], "serviceDef": HIVE}
            if served["tagPolicies"]:
                body["tagPolicies"] = {
                    "serviceName": "tags", "policyVersion": version, "policies": served["tagPolicies"], "serviceDef": tag_definition(),
                }
        self.send_response(200 if served["isUp"] else 503)
        self.end_headers()
        self.wfile.write(json.dumps(body | {"serviceName": "hive"}).encode())

    def log_message(self, *_):
        pass


def tag_definition():
    """Ranger's server adds the access types of each service."""
    return TAG | {"accessTypes": [{"itemId": 1, "name": "hive:select"}]}


def resources(name):
    return {key: {"values": value.split(",")} for key, value in zip(["database", "table", "column"], name.split("."))}


def item(access, conditions=(), **whom):
    return {"accesses": [{"type": it, "isAllowed": True} for it in access.split()], "conditions": conditions, **whom}


def policy(id, name, policyType=0, **fields):
    return {"id": id, "name": f"p{id}", "service": "hive", "isEnabled": True, "policyType": policyType, "resources": resources(name), **fields}


def mask(id, column, type, expression=None):
    info = {"dataMaskType": type, "valueExpr": expression}
    return policy(id, f"rg.pay.{column}", 1, dataMaskPolicyItems=[item("select", users=["bob"], dataMaskInfo=info)])


def row_filter(id, expression, conditions=()):
    return policy(id, "rg.pay", 2, rowFilterPolicyItems=[item("select", conditions, groups=["analysts"], rowFilterInfo={"filterExpr": expression})])


OF_OWNERS = [
    policy(1, "rg.*.*", policyItems=[item("all", users=["{OWNER}"])]),
    policy(2, "rg.pay,made_*.*", policyItems=[item("create", users=["alice"])]),
]
READ = policy(3, "rg.pay.*", policyItems=[item("select", roles=["staff"])])


def serve(*policies, on_tags=()):
    """Returns when the second poll from now begins. So exactly one whole poll has seen the change."""
    served.update(policies=OF_OWNERS + list(policies), tagPolicies=list(on_tags), isUp=True)
    served["version"] += 1
    await_polls(2)


def await_polls(number):
    last = served["polls"] + number
    eventually(lambda: served["polls"] >= last, True, "polls")


def access_is_denied_until_ranger_policies_are_downloaded():
    admin.sql("CREATE SCHEMA rg")
    denied(lambda: alice.sql("CREATE TABLE rg.pay (id INT) USING parquet"), "no copy")
    fails(lambda: admin.sql("GRANT SELECT ON SCHEMA rg TO bob"), "Ranger")


def allow_and_deny_policies_apply_to_users_roles_and_owners():
    serve()
    alice.sql("""CREATE TABLE rg.pay USING parquet AS SELECT * FROM VALUES
        (1, 'eu', 'Ab-123456', -987654, DATE '2026-12-30', 1.5D, 'SECRET'),
        (2, 'SECRET', 'x', 0, NULL, 0D, 'SECRET') v(id, region, ssn, n, day, rate, note)""")
    denied(lambda: alice.sql("CREATE TABLE rg.other (id INT) USING parquet"), "`create`")
    denied(lambda: bob.sql("SELECT id FROM rg.pay"), "No policy of Ranger allows `select`")
    equal(bob.sql("SHOW TABLES IN rg"), [])
    serve(READ, policy(4, "rg.pay.note", denyPolicyItems=[item("select", groups=["analysts"])]))
    equal(bob.sql("SELECT sum(id) FROM rg.pay"), [[3]])
    denied(lambda: bob.sql("SELECT * FROM rg.pay"), "the column note", "ranger-4")
    denied(lambda: bob.sql("INSERT INTO rg.pay SELECT * FROM rg.pay"), "`update`")
    denied(lambda: bob.sql("DROP TABLE rg.pay"), "`drop`")
    if not IS_SHORT:
        serve(
            policy(3, "rg.pay.*", policyItems=[item("select update", users=["bob"])]),
            policy(4, "rg.pay.note", denyPolicyItems=[item("select", users=["bob"])]),
        )
        denied(lambda: bob.sql("TRUNCATE TABLE rg.pay"), "ranger-4")


def row_filters_and_column_masks_apply_to_restricted_users():
    masks = [mask(11, "ssn", "MASK_SHOW_LAST_4"), mask(12, "n", "MASK"), mask(13, "day", "MASK_DATE_SHOW_YEAR"), mask(14, "note", "MASK_NULL")]
    serve(READ, row_filter(10, "region = 'eu'"), *masks, mask(15, "rate", "CUSTOM", "floor({col})"))
    equal(bob.sql("SELECT * FROM rg.pay WHERE assert_true(id = 1, region) IS NULL"), [[1, "eu", "xx-xx3456", -111111, "2026-01-01", 1.0, None]])
    denied(lambda: bob.sql("SHOW TBLPROPERTIES rg.pay"), "ranger-10")
    assert "Location" not in str(bob.sql("DESCRIBE EXTENDED rg.pay"))
    equal(alice.sql("SELECT max(note) FROM rg.pay"), [["SECRET"]])


def built_in_mask_types_return_the_expected_values():
    sha = "SELECT sha2('Ab-123456', 256)"
    for type, text, number in [("MASK", "Xx-nnnnnn", -111111), ("MASK_SHOW_FIRST_4", "Ab-1xxxxx", -987611),
                               ("MASK_SHOW_LAST_4", "xx-xx3456", -117654), ("MASK_NONE", "Ab-123456", -987654)]:
        serve(READ, mask(11, "ssn", type), mask(12, "n", type))
        equal(bob.sql("SELECT ssn, n FROM rg.pay WHERE id = 1"), [[text, number]], type)
    serve(READ, mask(11, "ssn", "MASK_HASH"), mask(13, "day", "MASK"))
    equal(bob.sql("SELECT ssn FROM rg.pay WHERE id = 1"), admin.sql(sha))
    equal(bob.sql("SELECT day FROM rg.pay ORDER BY id"), [["0001-01-01"], [None]], "Redact on dates")


def altering_and_replacing_need_their_access_types():
    alice.sql("CREATE TABLE rg.made_table (id INT) USING parquet")
    alter = "ALTER TABLE rg.made_table SET TBLPROPERTIES (a = 1)"
    replace = lambda: session("bob").range(3).write.mode("overwrite").saveAsTable("rg.made_table")
    allow = lambda access: serve(policy(7, "rg.made_table.*", policyItems=[item(access, users=["bob"])]))
    allow("select update create")
    denied(lambda: bob.sql(alter), "`alter`")
    denied(replace, "`drop`")
    allow("select update alter drop")
    bob.sql(alter)
    denied(replace, "`create`")
    allow("select update drop create")
    replace()
    equal(bob.sql("SELECT count(*) FROM rg.made_table"), [[3]])


def an_unsupported_ranger_policy_denies_access():
    past = [{"startTime": "2001/01/01 00:00:00", "endTime": "2002/01/01 00:00:00", "timeZone": "UTC"}]
    for policies, words in [
        ([READ, mask(11, "rate", "MASK_HASH")], "cannot translate the mask MASK_HASH"),
        ([READ, mask(11, "ssn", "CUSTOM", "mask_first_n({col}, 2)")], "ranger-11 does not work"),
        ([READ, row_filter(10, "region = '${{USER.region}}'")], "cannot evaluate"),
        ([READ, row_filter(10, "true", CONDITION)], "cannot evaluate"),
        ([policy(3, "rg.pay.*", policyItems=[item("select", CONDITION, users=["bob"])])], "No policy of Ranger"),
        ([READ, policy(5, "rg.pay.*", denyPolicyItems=[item("select", CONDITION, users=["bob"])])], "policy 5 denies"),
        ([READ | {"validitySchedules": past}], "No policy of Ranger"),
    ][: 1 if IS_SHORT else None]:
        serve(*policies)
        denied(lambda: bob.sql("SELECT id FROM rg.pay"), words)


def views_have_their_owners_access_and_their_readers_filter():
    alice.sql("CREATE VIEW rg.made_view AS SELECT id, region FROM rg.pay")
    on_view = policy(6, "rg.made_view.*", policyItems=[item("select", users=["bob"])])
    serve(on_view, row_filter(10, "region = 'eu'"))
    equal(bob.sql("SELECT * FROM rg.made_view"), [[1, "eu"]])
    serve(on_view, mask(11, "x", "MASK") | {"resources": resources("rg.made_view.region")})
    denied(lambda: bob.sql("SELECT * FROM rg.made_view"), "as a view")


def a_policy_on_a_tag_denies():
    deny = {"resources": {"tag": {"values": ["PII"]}}, "service": "tags", "denyPolicyItems": [item("hive:select", users=["bob"])]}
    serve(READ, on_tags=[policy(20, "x") | deny])
    equal(bob.sql("SELECT sum(id) FROM rg.pay"), [[3]])
    denied(lambda: bob.sql("SELECT note FROM rg.pay"), "ranger-20")


def cached_policies_apply_while_ranger_is_down():
    serve(READ, row_filter(10, "id = 1"))
    served.update(isUp=False, policies=[])
    await_polls(2)
    equal(bob.sql("SELECT id FROM rg.pay", cache=False), [[1]])


server = ThreadingHTTPServer(("127.0.0.1", ORDER["port"]), StandIn)
threading.Thread(target=server.serve_forever, daemon=True).start()
FIRST = [
    access_is_denied_until_ranger_policies_are_downloaded,
    allow_and_deny_policies_apply_to_users_roles_and_owners,
    row_filters_and_column_masks_apply_to_restricted_users,
    an_unsupported_ranger_policy_denies_access,
]
MORE = [
    built_in_mask_types_return_the_expected_values,
    altering_and_replacing_need_their_access_types,
    views_have_their_owners_access_and_their_readers_filter,
    a_policy_on_a_tag_denies,
    cached_policies_apply_while_ranger_is_down,
]
run_cases(FIRST if IS_SHORT else FIRST + MORE)

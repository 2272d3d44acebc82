"""Makes every call of the operators' gRPC service, using only server reflection.

    admin_reflection.py REST_URL FOURTH_ID FOURTH_GRPC FRESH_GRPC NODE_GRPC...

The nodes are one cluster in ISOLATED mode with a stub instead of Spark. FOURTH is a running node without a cluster.
FRESH is an unused cluster with one node. Prints the requests. Fails if a response is wrong, or if a call of
the service was not made.
"""

import sys
import time
from itertools import islice
from types import SimpleNamespace

import grpc
from google.protobuf import json_format, message_factory
from google.protobuf.descriptor_pool import DescriptorPool
from google.rpc import error_details_pb2, status_pb2
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)
from libra_kit import Rest, wait_until

SERVICE = "libra.admin.v1.Admin"
CALLED = set()


def refusal(action):
    """The status with which `action` fails, and its details."""
    try:
        answer = action()
    except grpc.RpcError as error:
        info, bad = error_details_pb2.ErrorInfo(), error_details_pb2.BadRequest()
        for detail in status_pb2.Status.FromString(dict(error.trailing_metadata())["grpc-status-details-bin"]).details:
            detail.Unpack(info)
            detail.Unpack(bad)
        assert info.domain == "libra", error
        fields = [violation.field for violation in bad.field_violations]
        return SimpleNamespace(code=error.code().name, reason=info.reason, metadata=dict(info.metadata), fields=fields)
    raise AssertionError(f"not refused: {answer}")


class Client:
    """Client for a service of one node. Server reflection describes its methods."""

    def __init__(self, address, service=SERVICE):
        self.address = address
        self.channel = grpc.insecure_channel(address)
        database = ProtoReflectionDescriptorDatabase(self.channel)
        self.services = set(database.get_services())
        self.service = DescriptorPool(database).FindServiceByName(service)

    def method(self, name):
        CALLED.add(name)
        method = self.service.methods_by_name[name]
        request = message_factory.GetMessageClass(method.input_type)
        answer = message_factory.GetMessageClass(method.output_type)
        kinds = {(False, False): "unary_unary", (False, True): "unary_stream", (True, False): "stream_unary"}
        open_call = getattr(self.channel, kinds[(method.client_streaming, method.server_streaming)])
        path = f"/{self.service.full_name}/{name}"
        call = open_call(path, request_serializer=request.SerializeToString,
                         response_deserializer=answer.FromString)
        return request, call

    def call(self, called, /, **fields):
        """Returns the response, or an iterator if the method streams."""
        print(called, fields)
        request, call = self.method(called)
        return call(json_format.ParseDict(fields, request()), timeout=60)

    def refused(self, code, reason, called, /, **fields):
        refused = refusal(lambda: self.call(called, **fields))
        assert (refused.code, refused.reason) == (code, reason), refused
        return refused

    def invalid(self, field, called, /, **fields):
        refused = self.refused("INVALID_ARGUMENT", "INVALID_REQUEST", called, **fields)
        assert refused.fields == [field], refused


def until_state(rest, jobs, state):
    wait_until(f"{jobs} to be {state}", lambda: all(rest.call("GET", f"statements/{job}")["state"] == state for job in jobs))


def name_of(message, field):
    enum = message.DESCRIPTOR.fields_by_name[field].enum_type
    return enum.values_by_number[getattr(message, field)].name


def until_health(node, status, service=""):
    health = Client(node.address, "grpc.health.v1.Health")
    wait_until(status, lambda: name_of(health.call("Check", service=service), "status") == status)


def sessions_and_statements(node, rest):
    for session in ("ann", "bob", "cem"):
        rest.sql("SELECT 1", session=session, user=session)
    listed = node.call("ListSessions", limit=2)
    assert len(listed.sessions) == 2 and listed.total == 3 and listed.next == "bob", listed
    rest_of_them = node.call("ListSessions", after=listed.next)
    assert [s.session_id for s in rest_of_them.sessions] == ["cem"], rest_of_them
    assert not node.call("ListSessions", states=["SESSION_STATE_CLOSED"]).sessions
    shown = node.call("GetSession", session_id="ann").session
    assert shown.user == "ann" and name_of(shown, "state") == "SESSION_STATE_IDLE", shown
    refused = node.refused("NOT_FOUND", "SESSION_NOT_FOUND", "GetSession", session_id="nobody")
    assert refused.metadata == {"session_id": "nobody"}, refused.metadata
    node.invalid("session_id", "GetSession", session_id="a b")

    hanging = [rest.submit(f"/* stub: hang */ SELECT {n}", session="ann", user="ann")["jobId"] for n in range(3)]
    other = rest.submit("/* stub: hang */ SELECT 9", session="bob", user="bob")["jobId"]
    until_state(rest, [*hanging, other], "running")
    page = node.call("ListStatements", filter={"user": "ann", "states": ["STATEMENT_STATE_RUNNING"]})
    assert [s.job_id for s in page.statements] == hanging[::-1], page
    assert len(node.call("ListStatements", limit=2).statements) == 2
    one = node.call("GetStatement", job_id=hanging[0]).statement
    assert one.code.endswith("SELECT 0") and one.session_id == "ann", one
    node.refused("NOT_FOUND", "STATEMENT_NOT_FOUND", "GetStatement", job_id="job-999999")

    node.invalid("filter", "CancelStatements")
    dry = node.call("CancelStatements", filter={"session_id": "ann"}, dry_run=True)
    assert [s.job_id for s in dry.statements] == hanging, dry
    long_ago = node.call("CancelStatements", filter={"running_longer_than_ms": 3_600_000})
    assert not long_ago.statements, long_ago
    cut = node.call("CancelStatements", filter={"session_id": "ann"}, limit=2)
    assert [s.job_id for s in cut.statements] == hanging[:2] and cut.remaining == 1, cut
    node.call("CancelStatements", filter={"job_ids": [hanging[2]]})
    until_state(rest, hanging, "cancelled")
    until_state(rest, [other], "running")
    return other


def moves(node, other):
    before = node.call("GetSession", session_id="bob").session
    target = next(n for n in (1, 2, 3) if n != before.owner_node)
    node.refused("ABORTED", "STALE_EPOCH", "MoveSession", session_id="bob", to_node=target, epoch=99)
    node.refused("NOT_FOUND", "NODE_NOT_FOUND", "MoveSession", session_id="bob", to_node=77)
    moved = node.call("MoveSession", session_id="bob", to_node=target)
    assert moved.moved and moved.session.owner_node == target, moved
    assert moved.session.epoch == before.epoch + 1, moved
    again = node.call("MoveSession", session_id="bob", to_node=target)
    assert not again.moved, again
    for session in ("ann", "cem"):
        node.call("MoveSession", session_id=session, to_node=target)
    balanced = node.call("RebalanceSessions")
    assert len(balanced.moves) == 2, balanced
    owners = {s.owner_node for s in node.call("ListSessions").sessions}
    assert owners == {1, 2, 3}, owners
    assert not node.call("RebalanceSessions").moves
    node.call("CancelStatements", filter={"job_ids": [other]})


def pools(node, rest):
    made = node.call("SetPool", name="nightly", settings={"weight": "2"})
    assert made.made and made.pool.record.weight == 2 and made.pool.record.min_share == 0, made
    changed = node.call("SetPool", name="nightly", settings={"maxRunning": "1"})
    assert not changed.made and changed.pool.record.weight == 2 and changed.pool.record.max_running == 1, changed
    node.invalid("weight", "SetPool", name="nightly", settings={"weight": "0"})
    paused = node.call("PausePool", name="nightly")
    assert paused.changed and paused.pool.record.paused, paused
    assert not node.call("PausePool", name="nightly").changed
    queued = rest.submit("/* stub: rows=1 */ SELECT 5", session="ann", wait=1, pool="nightly")
    assert queued["state"] == "queued", queued
    listed = {p.record.name: p for p in node.call("ListPools").pools}
    assert listed["nightly"].queued == 1 and listed["nightly"].record.paused, listed
    node.refused("FAILED_PRECONDITION", "POOL_IN_USE", "RemovePool", name="nightly")
    assert node.call("ResumePool", name="nightly").changed
    until_state(rest, [queued["jobId"]], "succeeded")
    wait_until("the pool to be empty", lambda: not {p.record.name: p for p in node.call("ListPools").pools}["nightly"].running)
    node.call("RemovePool", name="nightly")
    node.refused("NOT_FOUND", "POOL_NOT_FOUND", "PausePool", name="nightly")
    node.refused("FAILED_PRECONDITION", "POOL_PROTECTED", "RemovePool", name="default")


def server_groups(node):
    [listed] = node.call("ListServerGroups").server_groups
    assert listed.name == "default" and listed.servers and listed.settings.has_addresses, listed
    assert "interactive" in node.call("GetServerGroup", name="default").server_group.pools
    node.invalid("spark.launch.master", "SetServerGroup", name="bi", settings={"max": "2"})
    assert not node.call("ReplaceServers", name="default").changed
    assert not node.call("RemoveServerGroup", name="default").changed
    node.refused("NOT_FOUND", "SERVER_GROUP_NOT_FOUND", "RemoveServerGroup", name="bi")


def servers(node):
    name = "sc://127.0.0.1:9"
    added = node.call("AddServer", connection=f"{name}/;user_id=x", slots=2)
    assert added.changed and (added.server.id, added.server.slots) == (name, 2), added
    assert not node.call("AddServer", connection=name).changed
    node.invalid("connection", "AddServer", connection="http://x")
    changed = node.call("ChangeServer", id=name, draining=True)
    assert changed.changed and changed.server.state != added.server.state and changed.server.slots == 2, changed
    listed = {e.id: e for e in node.call("ListServers").servers}
    assert len(listed) == 2 and sum(e.sessions for e in listed.values()) == 3, listed
    in_use = next(e.id for e in listed.values() if e.sessions)
    node.refused("FAILED_PRECONDITION", "SERVER_IN_USE", "RemoveServer", id=in_use)
    node.call("RemoveServer", id=name)
    node.refused("FAILED_PRECONDITION", "LAST_SERVER", "RemoveServer", id=in_use)
    node.refused("NOT_FOUND", "SERVER_NOT_FOUND", "ChangeServer", id=name)
    assert {it.server for it in node.call("ListGuarantees").guarantees} == {in_use}
    assert not node.call("ListLocks").locks
    assert not node.call("ReleaseLocks", owner=in_use).changed
    assert not node.call("AcceptIncompleteTable", directory="s3a://lake/orders/").changed


def members(nodes, fourth, fourth_grpc):
    node = nodes[0]
    node.invalid("node_id", "AddNode", node_id=0, address="x")
    node.invalid("address", "AddNode", node_id=9, address="nowhere")
    assert refusal(lambda: node.call("AddNode", node_id=9, address=nodes[1].address)).code == "FAILED_PRECONDITION"
    added = nodes[1].call("AddNode", node_id=fourth, address=fourth_grpc)
    assert any(m.node_id == fourth and not m.voter for m in added.members), added
    promoted = nodes[2].call("PromoteNode", node_id=fourth)
    assert any(m.node_id == fourth and m.voter for m in promoted.members), promoted
    new = Client(fourth_grpc)
    wait_until(
        "the fourth to be registered",
        lambda: [n for n in node.call("ClusterStatus").nodes if n.node_id == fourth and name_of(n, "state") == "NODE_STATE_UP"],
    )
    drained = new.call("DrainNode", node_id=1)
    assert drained.changed and drained.sessions_left == 0 and drained.leader != 1, drained
    until_health(node, "NOT_SERVING")
    assert node.call("UndrainNode", node_id=1).changed
    until_health(node, "SERVING")
    leader = node.call("ClusterStatus").leader
    to = next(n for n in (1, 2, 3) if n != leader)
    handed = nodes[2].call("TransferLeadership", to_node=to)
    assert (handed.leader, handed.from_node) == (to, leader), handed
    new.call("DrainNode", node_id=1)
    removed = new.call("RemoveNode", node_id=1)
    assert 1 not in [m.node_id for m in removed.members], removed
    new.refused("NOT_FOUND", "NODE_NOT_FOUND", "DrainNode", node_id=66)
    status = new.call("ClusterStatus", with_state_hash=True)
    assert status.from_leader and status.state_hash, status
    assert [n.node_id for n in status.nodes] == [2, 3, fourth], status
    assert all(n.version and n.feature_level == status.feature_level for n in status.nodes), status
    local = new.call("ClusterStatus", local=True)
    assert local.node_id == fourth, local
    return new


def nodes_themselves(node):
    status = node.call("ClusterStatus")
    replies = node.call("GatherFacts").replies
    assert {it.diagnosis.node_id for it in replies.values()} == {it.node_id for it in status.nodes}, replies
    for one in status.nodes:
        told = node.call("Diagnose", node_id=one.node_id)
        assert told.node_id == one.node_id and told.ready, told
        assert abs(told.wall_clock_ms - time.time() * 1000) < 10_000, told.wall_clock_ms
        assert told.disk.total_bytes > told.disk.free_bytes > 0, told.disk
        assert told.fsync.samples and told.fsync.p50_us <= told.fsync.p99_us <= told.fsync.max_us, told.fsync
        assert told.lease.needed and told.lease.held and told.lease.left_ms, told.lease
        assert [name_of(e, "reachable") for e in told.servers] == ["REACHABLE_YES"], told.servers
        assert not [s.key for s in told.settings if s.differs], told.settings
        assert {c.name for c in told.components} >= {"raft", "disk", "spark"}, told.components
    written = node.call("TriggerSnapshot", node_id=status.nodes[0].node_id)
    assert written.written and written.snapshot_index > 0, written


def tokens(node):
    made = node.call("CreateToken", user="ann", groups=["g"], lifetime_ms=60_000)
    assert made.secret.startswith(f"libra_{made.token.id}_"), made.token
    # The lifetime starts at the request, but `created_at_ms` is the time of the commit, a little later.
    assert 50_000 < made.token.expires_at_ms - made.token.created_at_ms <= 60_001, made.token
    assert [t.id for t in node.call("ListTokens").tokens] == [made.token.id]
    assert node.call("RevokeToken", id=made.token.id).changed
    assert not node.call("RevokeToken", id=made.token.id).changed
    node.refused("NOT_FOUND", "TOKEN_NOT_FOUND", "RevokeToken", id="x")
    assert node.call("ChangeGroup", name="g", users=["ben"]).changed
    assert [list(group.members) for group in node.call("ListGroups").groups if group.name == "g"] == [["ann", "ben"]]
    assert node.call("DisableUser", name="ann").changed
    assert [user.name for user in node.call("ListUsers").users if user.disabled] == ["ann"]
    assert node.call("EnableUser", name="ann").changed
    assert list(node.call("GetUser", name="ann").user.groups) == ["g"]
    assert not node.call("ReassignOwned", **{"from": "ann", "to": "ben"}).objects


def grants(node):
    grant = {"privileges": ["SELECT"], "on": "sales.orders", "to": ["bob"]}
    assert node.call("ChangeGrants", **grant).changed
    assert not node.call("ChangeGrants", **grant).changed
    listed = node.call("ListGrants")
    assert "sales.orders" in str(listed) and "bob" in str(listed), listed
    assert node.call("ChangeGrants", revoke=True, **grant).changed


def events(nodes):
    def read(node, count, **fields):
        return list(islice((it for it in node.call("WatchEvents", **fields) if it.HasField("event")), count))

    def summary(told):
        return [(json_format.MessageToDict(it.position), it.event.WhichOneof("kind")) for it in told]

    first = summary(read(nodes[0], 30, oldest=True))
    assert {kind for _, kind in first} & {"leader_elected", "session_created"}, first
    again = summary(read(nodes[1], 20, after=first[9][0]))
    assert again == first[10:], "another node goes on where the first one was left"
    [moved] = read(nodes[1], 1, oldest=True, session_id="bob", kinds=["EVENT_KIND_SESSION_MOVED"])
    assert moved.event.session_moved.session_id == "bob", moved
    for index, reason in [(0, "EVENTS_EXPIRED"), (10**9, "EVENTS_AHEAD")]:
        refused = refusal(lambda: read(nodes[0], 1, after={"index": index}))
        assert (refused.code, refused.reason) == ("OUT_OF_RANGE", reason), refused
        assert reason != "EVENTS_EXPIRED" or "oldest_index" in refused.metadata


def backup(node, fresh):
    """`cluster/backups.rs` compares what is restored."""
    first, *parts, last = node.call("Backup")
    data, done = b"".join(part.data for part in parts), last.done
    assert first.HasField("info") and done.bytes == len(data) and data.startswith(b"LIBRABK3"), done
    assert done.sessions == len(node.call("ListSessions").sessions), done

    def restore(file, other_cluster=True, dry_run=False):
        request, call = fresh.method("Restore")
        chunks = [request(data=file[at:at + 65536]) for at in range(0, len(file), 65536)]
        return call(iter([request(start={"other_cluster": other_cluster, "dry_run": dry_run}), *chunks]), timeout=60)

    assert refusal(lambda: restore(data, other_cluster=False)).reason == "OTHER_CLUSTER"
    for damaged in (data[:-9], data[:200] + bytes([data[200] ^ 1]) + data[201:]):
        assert refusal(lambda: restore(damaged)).reason == "MALFORMED_BACKUP"
    dry = restore(data, dry_run=True)
    assert dry.sessions == done.sessions and dry.index == 0, dry
    restored = restore(data)
    assert restored.sessions == done.sessions and restored.statements == done.statements, restored
    assert len(fresh.call("ListSessions").sessions) == done.sessions
    refused = refusal(lambda: restore(data))
    assert (refused.code, refused.reason) == ("FAILED_PRECONDITION", "NOT_EMPTY"), refused


def settings(nodes):
    def value(listed):
        return {setting.name: setting.value for setting in listed.settings}["results.max-rows"]

    usual = value(nodes[0].call("ListSettings"))
    change = {"name": "results.max-rows", "value": "1234"}
    changed = nodes[1].call("ChangeSettings", changes=[change])
    assert changed.changed and value(changed) == "1234", changed
    wait_until("the change to be seen", lambda: value(nodes[2].call("ListSettings")) == "1234")
    back = nodes[0].call("ChangeSettings", changes=[{"name": "results.max-rows"}])
    assert back.changed and value(back) == usual, back
    wrong = {"name": "results.max-rows", "value": "many"}
    nodes[2].invalid("results.max-rows", "ChangeSettings", changes=[wrong])


def setup(nodes):
    exported = nodes[0].call("ExportSetup").setup
    assert "default" in [pool.name for pool in exported.pools], exported
    planned = nodes[1].call("ApplySetup", setup={"pools": [{"name": "new"}]}, dry_run=True)
    assert [it.name for it in planned.differences] == ["new"], planned
    nodes[2].invalid("pools[0].weight", "ApplySetup", setup={"pools": [{"name": "new", "fields": {"weight": "0"}}]})


def main(rest_url, fourth, fourth_grpc, fresh_grpc, *node_grpcs):
    rest = Rest(rest_url)
    nodes = [Client(address) for address in node_grpcs]
    assert nodes[0].services >= {SERVICE, "grpc.health.v1.Health"}
    until_health(nodes[0], "SERVING", SERVICE)
    other = sessions_and_statements(nodes[0], rest)
    moves(nodes[1], other)
    pools(nodes[2], rest)
    server_groups(nodes[0])
    servers(nodes[1])
    tokens(nodes[2])
    grants(nodes[1])
    events(nodes)
    settings(nodes)
    setup(nodes)
    nodes_themselves(nodes[0])
    new = members(nodes, int(fourth), fourth_grpc)
    closed = nodes[1].call("CloseSession", session_id="cem")
    assert name_of(closed.session, "state") in ("SESSION_STATE_CLOSING", "SESSION_STATE_CLOSED"), closed
    wait_until("the session to be closed", lambda: name_of(nodes[1].call("GetSession", session_id="cem").session, "state") == "SESSION_STATE_CLOSED")
    backup(new, Client(fresh_grpc))
    missed = {method.name for method in new.service.methods} - CALLED
    assert not missed, f"not called: {sorted(missed)}"


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Fails if a service or a directory of the services is too large, if a port can use a service without naming a
caller, or if it gets a service that it does not use.
"""

import collections
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
SOURCE = ROOT / "coordinator/service/src"
MAX_FILES = 15
# Private methods count too.
MAX_METHODS = 80
# The public methods of the services that take no `Caller`, by their reason. A method that only the node or a background
# task needs belongs to `BackgroundService`.
WITHOUT_CALLER = {
    "they find out who the caller is, or record that": """
        caller identify until_invalid revocation has_submitted has_submitted_batch holder requires_authentication
        accepts_tokens accepts_passwords has_sign_on begin_login audit_login audit_refusal next_session_matches""",
    "they tell about the node or the cluster, and about no user": """
        options config drained health cluster state_hash leader node_load applied_index now_ms has_pool
        diagnostics_changes has_default_per_user refuse_if_dead issuer_url public_keys""",
    "they go on with a record that the port has read with a `Caller`": """
        until_ended until_readable waiter local_statement kept_profile replicas flight_addresses""",
    "they keep the records of a client's session or operation, which can outlast the client's call": """
        client_session is_client_session touch_client_session continue_client_session session_state record_session_state
        client_operation until_started has_client_here is_active is_abandoned record_client operations_here stopped
        record_streaming_query end_operation is_suspended lacks_spark_session can_resume new_prober
        end_with_connection""",
}
IMPL = re.compile(r"^impl (Core|\w+Service) \{$(.*?)^\}", re.M | re.S)
METHOD = re.compile(r"^    (pub\S* )?(?:const |async )?fn (\w+)(.*?)\{$", re.M | re.S)
TAKES_CALLER = re.compile(r"\w: &?Caller\b")
TEST_FILE = re.compile(r"(^|/)tests?(/|\.rs$)|_tests\.rs$")
TEST_MODULE = "#[cfg(test)]\nmod tests {"
PORT_SERVICE = re.compile(r"^    pub (\w+): Arc<(?:Core|\w+Service)>,$", re.M)


def shipped(directory):
    """The Rust code in a directory, without its tests."""
    paths = [path for path in directory.rglob("*.rs") if not TEST_FILE.search(path.relative_to(ROOT).as_posix())]
    return "".join(path.read_text(encoding="utf-8").partition(TEST_MODULE)[0] for path in paths)


def size_problems():
    for directory in sorted({path.parent for path in SOURCE.rglob("*.rs")}):
        count = sum(path.is_file() for path in directory.iterdir())
        if count > MAX_FILES:
            yield f"{directory.relative_to(ROOT)}: {count} files; allowed: {MAX_FILES}"


def method_problems():
    counts, found = collections.Counter(), set()
    for service, block in IMPL.findall(shipped(SOURCE)):
        for visibility, name, signature in METHOD.findall(block):
            counts[service] += 1
            if service != "BackgroundService" and visibility == "pub " and not TAKES_CALLER.search(signature):
                found.add(name)
    for service, count in sorted(counts.items()):
        if count > MAX_METHODS:
            yield f"{service}: {count} methods; allowed: {MAX_METHODS}"
    listed = set(" ".join(WITHOUT_CALLER.values()).split())
    for name in sorted(found - listed):
        yield f"{name} takes no Caller: give it one, or move it to BackgroundService"
    for name in sorted(listed - found):
        yield f"{name} takes a Caller or is gone: remove it from {pathlib.Path(__file__).name}"


def port_problems():
    for port in sorted(ROOT.glob("coordinator/ports/*/src")):
        code = shipped(port)
        for name in sorted(set(re.findall(r"\b(?:BackgroundService|RaftRegistry)\b", code))):
            yield f"{port.relative_to(ROOT)}: a port must not use {name}"
        for name in PORT_SERVICE.findall(code):
            if not re.search(rf"\bservices(\(\))?\s*\.{name}\b", code):
                yield f"{port.relative_to(ROOT)}: does not use `{name}`: remove it from its Services"


def main():
    found = [*size_problems(), *method_problems(), *port_problems()]
    print("\n".join(found) or "the services are in order")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())

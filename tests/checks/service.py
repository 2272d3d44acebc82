"""Fails if a folder of the service has too many files, or if a port can use the service without naming a caller."""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
SOURCE = ROOT / "coordinator/service/src"
MAX_FILES = 15
# The public methods of `Service` that take no `Caller`, by their reason. A method that only the node or a background
# task needs belongs to `BackgroundService`.
WITHOUT_CALLER = {
    "they find out who the caller is, or record that": """
        caller identify until_invalid revocation has_submitted has_submitted_batch holder requires_authentication
        accepts_tokens accepts_passwords has_sign_on begin_login audit_login audit_refusal next_session_matches""",
    "they tell about the node or the cluster, and about no user": """
        options config drained health cluster state_hash leader node_load applied_index now_ms has_pool
        checkup_changes has_default_per_user refuse_if_dead""",
    "they go on with a record that the port has read with a `Caller`": """
        until_ended until_readable waiter next_change local_statement kept_profile holders flight_addresses
        blocked_sessions""",
    "they keep the records of a client's session or operation, which can outlast the client's call": """
        client_session is_client_session touch_client_session continue_client_session session_state note_session_state
        client_operation until_started has_client_here is_active is_abandoned record_client operations_here limit_error
        record_streaming_query end_operation is_parked""",
}
IMPL = re.compile(r"^impl Service \{$(.*?)^\}", re.M | re.S)
METHOD = re.compile(r"^    pub (?:const |async )?fn (\w+)(.*?)\{$", re.M | re.S)
TAKES_CALLER = re.compile(r"\w: &?Caller\b")


def problems():
    for folder in sorted({path.parent for path in SOURCE.rglob("*.rs")}):
        count = sum(path.is_file() for path in folder.iterdir())
        if count > MAX_FILES:
            yield f"{folder.relative_to(ROOT)}: {count} files; allowed: {MAX_FILES}"
    blocks = [block for path in SOURCE.rglob("*.rs") for block in IMPL.findall(path.read_text(encoding="utf-8"))]
    found = {name for block in blocks for name, rest in METHOD.findall(block) if not TAKES_CALLER.search(rest)}
    listed = set(" ".join(WITHOUT_CALLER.values()).split())
    for name in sorted(found - listed):
        yield f"Service::{name} takes no Caller: give it one, or move it to BackgroundService"
    for name in sorted(listed - found):
        yield f"Service::{name} takes a Caller or is gone: remove it from {pathlib.Path(__file__).name}"
    for path in sorted(ROOT.glob("coordinator/ports/*/src/**/*.rs")):
        for name in sorted(set(re.findall(r"\b(?:BackgroundService|RaftRegistry)\b", path.read_text(encoding="utf-8")))):
            yield f"{path.relative_to(ROOT)}: a port must not use {name}"


def main():
    found = list(problems())
    print("\n".join(found) or "the service is in order")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())

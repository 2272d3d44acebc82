"""Fails if a crate has a forbidden dependency, or a pure module uses a forbidden name (see ARCHITECTURE.md).

Dependencies are read from `cargo metadata`, names from the sources of the pure modules. Cargo itself refuses circles of
crates.
"""

import json
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]

# Crate: the crates directly below it. Its Cargo.toml may name these and all crates below them, for any kind of
# dependency.
MAY_DECLARE = {
    "libra-proto": set(),
    "libra-registry": {"libra-proto"},
    "libra-raft": {"libra-registry"},
    "libra-actors": {"libra-proto"},
    "libra-api": {"libra-proto"},
    "libra-doctor": {"libra-proto"},
    "libra-gssapi": set(),
    "libra-cli": {"libra-api", "libra-config", "libra-doctor", "libra-gssapi"},
    "libra-config-derive": set(),
    "libra-config": {"libra-proto", "libra-config-derive"},
    "libra-storage": {"libra-config", "libra-raft", "libra-actors", "libra-api"},
    "libra-scaling": set(),
    "libra-identity": {"libra-api", "libra-config", "libra-gssapi"},
    "libra-profile": {"libra-api"},
    "libra-service": {"libra-storage", "libra-scaling", "libra-doctor", "libra-identity", "libra-profile"},
    "libra-spark-plugin": set(),
    "libra-launch": {"libra-service", "libra-spark-plugin"},
    "libra-controllers": {"libra-launch"},
    "libra-middleware": {"libra-service"},
    "libra-rest": {"libra-middleware"},
    "libra-connect": {"libra-middleware"},
    "libra-flight": {"libra-middleware"},
    "libra-livy": {"libra-middleware"},
    "libra-thrift": {"libra-middleware"},
    "libra-admin": {"libra-middleware"},
    "libra-coordinator": {
        "libra-dev", "libra-cli", "libra-rest", "libra-connect", "libra-flight", "libra-livy", "libra-thrift", "libra-admin", "libra-controllers",
    },
    "libra": {"libra-coordinator"},
    "libra-dev": {"libra-spark-plugin"},
    "libra-tests": {"libra-api", "libra-dev"},
    "libra-whitebox": {"libra-coordinator", "libra-tests"},
    "libra-features": {"libra-whitebox"},
}
# Packages for the command line, log output and HTTP servers.
EDGE = {"axum", "clap", "tracing-subscriber", "utoipa"}
# Crate: packages that its Cargo.toml must not name. Indirect dependencies are allowed: tonic needs axum and tokio.
MAY_NOT_DECLARE = {
    # It derives the OpenAPI schemas of the messages that REST shares with gRPC.
    "libra-proto": EDGE - {"utoipa"} | {"serde-saphyr", "reqwest", "tokio", "hyper", "ractor", "openraft", "sled"},
    "libra-raft": EDGE | {"serde-saphyr", "reqwest", "ractor"},
    "libra-actors": EDGE | {"serde-saphyr", "reqwest", "openraft", "sled"},
    "libra-storage": EDGE | {"serde-saphyr", "reqwest", "ractor", "openraft", "sled"},
    "libra-service": EDGE | {"ractor", "openraft", "sled"},
    "libra-launch": EDGE | {"ractor", "openraft", "sled", "libra-raft"},
    "libra-controllers": EDGE | {"reqwest", "rustix", "ractor", "openraft", "sled"},
}
# Pure modules: they have no side effects, and get time and ids as arguments. All files that say PURE in their module
# comment must be here.
PURE = [
    "actors/src/fair/**/*.rs",
    "actors/src/probes/turns.rs",
    "actors/src/lease/clocks.rs",
    "actors/src/lease/owner.rs",
    "actors/src/restart.rs",
    "actors/src/scheduler/arbiter/round.rs",
    "actors/src/session/begun.rs",
    "actors/src/spark/poison.rs",
    "actors/src/statement/machine/*.rs",
    "actors/src/supervisor/roster.rs",
    "coordinator/controllers/src/servers/decide.rs",
    "coordinator/controllers/src/batches/decide.rs",
    "coordinator/launch/src/kubernetes/pod.rs",
    "coordinator/launch/src/settings.rs",
    "coordinator/launch/src/spark_log.rs",
    "coordinator/doctor/src/**/*.rs",
    "coordinator/cli/src/admin/doctor/report.rs",
    "coordinator/cli/src/output/grid.rs",
    "coordinator/cli/src/output/page.rs",
    "coordinator/scaling/src/*.rs",
    "coordinator/config/src/cluster_settings/decide.rs",
    "coordinator/config/src/encoding.rs",
    "coordinator/config/src/placeholders.rs",
    "coordinator/ports/connect/src/plan.rs",
    "coordinator/ports/connect/src/reads.rs",
    "coordinator/ports/connect/src/request.rs",
    "coordinator/ports/connect/src/wire.rs",
    "coordinator/ports/livy/src/lines.rs",
    "coordinator/ports/livy/src/request.rs",
    "coordinator/ports/livy/src/schema.rs",
    "coordinator/ports/thrift/src/codec.rs",
    "coordinator/service/src/batches/command.rs",
    "coordinator/doctor/src/avoidable.rs",
    "coordinator/service/src/privileges/rules/*.rs",
    "coordinator/profile/src/*.rs",
    "coordinator/service/src/audit/refusals.rs",
    "coordinator/src/watchdog/crashes.rs",
    "proto/src/backup.rs",
    "proto/src/parameters/*.rs",
    "proto/src/types/**/*.rs",
    "raft/src/formation/decide.rs",
    "raft/registry/src/**/*.rs",
    "raft/src/succession.rs",
    "tests/src/chaos/act.rs",
    "tests/src/chaos/draw.rs",
    "tests/src/chaos/fault.rs",
    "tests/src/checkers/*.rs",
    "tests/src/evidence/executions.rs",
    "tests/src/evidence/injections.rs",
    "tests/src/figures.rs",
    "tests/src/report.rs",
]
SAYS_PURE = re.compile(r"^//!.*\bPURE\b", re.M)
IMPURE = re.compile(
    r"\b(tokio|ractor|tonic|openraft|sled|tracing|rand|reqwest)::|"
    r"\bstd::(fs|net|thread|process|env)\b|"
    r"\b(Instant|SystemTime|Utc|Local)::now\b|\bUuid::(new_v4|now_v7)\b"
)


def members():
    """The crates of the workspace, by name."""
    command = ["cargo", "metadata", "--format-version", "1", "--locked", "--no-deps"]
    done = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE)
    return {package["name"]: package for package in json.loads(done.stdout)["packages"]}


def below(crate):
    """All crates that a crate may declare."""
    return MAY_DECLARE[crate].union(*(below(lower) for lower in MAY_DECLARE[crate]))


def crossed_by_dependencies(crates):
    for name, package in sorted(crates.items()):
        if name not in MAY_DECLARE:
            yield f"{name}: a crate without arrows; name it in {pathlib.Path(__file__).name}"
            continue
        declared = {dependency["name"] for dependency in package["dependencies"]}
        forbidden = (crates.keys() - below(name)) | MAY_NOT_DECLARE.get(name, set())
        for bad in sorted(declared & forbidden):
            yield f"{name} -> {bad}: may not be declared"


def code_lines(text):
    """Numbered lines of code: comments and a test module at the end of the file are left out."""
    text = re.split(r"^#\[cfg\(test\)\]\n(?:#\[.*\]\n)*mod \w+ \{", text, maxsplit=1, flags=re.M)[0]
    for number, line in enumerate(text.splitlines(), start=1):
        yield number, line.split("//", 1)[0]


def crossed_by_names(crates):
    pure = set()
    for pattern in PURE:
        files = set(ROOT.glob(pattern))
        pure |= files
        if not files:
            yield f"{pattern}: there is no such pure module"
    for crate in crates.values():
        source = pathlib.Path(crate["manifest_path"]).parent / "src"
        for path in sorted(source.rglob("*.rs")):
            if path.name == "tests.rs" or "tests" in path.relative_to(source).parts:
                continue
            text, name = path.read_text(encoding="utf-8"), path.relative_to(ROOT)
            if re.search(r"\bdebug_assert\w*!", text) and crate["name"] != "libra-registry":
                yield f"{name}: no build runs this crate's debug assertions; see .cargo/config.toml"
            if path not in pure:
                if SAYS_PURE.search(text):
                    yield f"{name}: says PURE; name it in {pathlib.Path(__file__).name}"
                continue
            for number, line in code_lines(text):
                found = IMPURE.search(line)
                if found:
                    yield f"{name}:{number}: pure, but names {found.group(0)}"


def main():
    crates = members()
    crossed = [*crossed_by_dependencies(crates), *crossed_by_names(crates)]
    print("\n".join(crossed) or "no forbidden arrow")
    return 1 if crossed else 0


if __name__ == "__main__":
    sys.exit(main())

"""Checks that the build context of each image has all files that its build needs. Needs no container runtime.

Docker's own library applies `.dockerignore`. A build needs the sources of its COPY and ADD instructions. If it runs cargo, it
also needs the files of all crates, and the files that their code includes.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import tomllib
from fnmatch import fnmatch
from pathlib import Path

from docker.utils.build import exclude_paths
from dockerfile_parse import DockerfileParser

ROOT = Path(__file__).resolve().parents[2]
INCLUDE = re.compile(r'(?:include(?:_str|_bytes)?!\s*\(|#\[path\s*=)\s*"([^"]+)"')
INCLUDE_IN_CRATE = re.compile(r'env!\("CARGO_MANIFEST_DIR"\),\s*"/([^"]+)"')
# Unit tests are not compiled for an image. They are at the end of a file, or in files with these names.
TEST_MODULE = re.compile(r"^#\[cfg\(test\)\]\nmod \w+ \{.*", re.MULTILINE | re.DOTALL)
TEST_FILE = re.compile(r"(^|/)(\w+_)?tests(/|\.rs$)")


def tracked_files():
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT, text=True)
    return {name for name in listed.split("\0") if (ROOT / name).is_file()}


def below(files, source):
    """The files that a path or a pattern names, also as a directory."""
    source = os.path.normpath(source)
    return {name for name in files if fnmatch(name, source) or fnmatch(name, f"{source}/*")}


def context(dockerfile):
    """The paths that a client sends to the builder. An ignore file beside the Dockerfile replaces the general one."""
    own = ROOT / f"{dockerfile}.dockerignore"
    lines = (own if own.exists() else ROOT / ".dockerignore").read_text().splitlines()
    patterns = [line.strip() for line in lines if line.strip() and not line.startswith("#")]
    return exclude_paths(str(ROOT), patterns, dockerfile=dockerfile)


def copy_sources(value):
    """The paths in the context that a COPY or ADD instruction reads."""
    options, paths = re.fullmatch(r"((?:--\S+\s+)*)(.*)", value, re.DOTALL).groups()
    if "--from=" in options:
        return []
    return (json.loads(paths) if paths.startswith("[") else shlex.split(paths))[:-1]


def crate_of(name, members):
    return max((member for member in members if name.startswith(f"{member}/")), key=len, default="")


def cargo_inputs(files):
    """The files that cargo and rustc read."""
    members = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["members"]
    # Cargo refuses a workspace if a member lacks its manifest or the source of a target, even if it builds another member.
    needed = {"Cargo.toml", "Cargo.lock"} | below(files, ".cargo")
    for member in members:
        needed |= {f"{member}/Cargo.toml"} | (files & {f"{member}/build.rs"})
        needed |= below(files, f"{member}/src") | below(files, f"{member}/proto")
    unread = [name for name in needed if name.endswith(".rs") and not TEST_FILE.search(name)]
    while unread:
        name = unread.pop()
        code = TEST_MODULE.sub("", (ROOT / name).read_text())
        paths = [Path(name).parent / path for path in INCLUDE.findall(code)]
        paths += [Path(crate_of(name, members), path) for path in INCLUDE_IN_CRATE.findall(code)]
        new = {os.path.normpath(path) for path in paths} - needed
        needed |= new
        unread += [path for path in new if path.endswith(".rs") and path in files]
    return needed


def needed_by(dockerfile, files):
    needed = set()
    with open(ROOT / dockerfile, "rb") as file:
        instructions = DockerfileParser(fileobj=file).structure
    for instruction in instructions:
        kind, value = instruction["instruction"], instruction["value"]
        if kind in ("COPY", "ADD"):
            # `COPY . .` takes whatever the context has. What must be there follows from the commands that use it.
            for source in set(copy_sources(value)) - {".", "./"}:
                needed |= below(files, source) or {source}
        elif kind == "RUN" and "cargo build" in value:
            needed |= cargo_inputs(files)
    return needed


def main():
    files = tracked_files()
    dockerfiles = sorted(name for name in files if Path(name).name == "Dockerfile")
    assert dockerfiles, "no Dockerfile was found"
    has_failed = False
    for dockerfile in dockerfiles:
        needed = needed_by(dockerfile, files)
        missing = sorted(needed - context(dockerfile))
        for name in missing:
            why = ".dockerignore leaves it out" if name in files else "the repository does not have it"
            print(f"FAILED: {dockerfile} needs {name}, but {why}", file=sys.stderr)
        has_failed |= bool(missing)
        print(f"{dockerfile}: the context has {len(needed) - len(missing)} of {len(needed)} files")
    sys.exit(has_failed)


main()

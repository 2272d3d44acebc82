"""Finds tests in the sources, so that `tests/run only` builds only the programs that contain them.

    find_tests.py stages REGEX   prints the stages that may have a matching test
    find_tests.py STAGE REGEX    prints that stage's arguments for Cargo, or for the plug-in's test.sh
    find_tests.py check ''       reads nextest's list, and fails if it has a test that this search misses

For Rust it may find too much, since nextest makes the exact selection.
"""

import json
import pathlib
import re
import subprocess
import sys

JAVA = pathlib.Path("coordinator/spark-plugin/src/test/java/org/libra/spark")
RUST_TEST = re.compile(r"#\[(?:tokio::)?test\b.*?\bfn \$?(\w+)", re.S)
JAVA_TEST = re.compile(r"@(?:Test|TestFactory|ParameterizedTest)\b.*?^  [\w<>]+ (\w+)\(", re.S | re.M)
# The stages of each test program. All others are in `unit`.
STAGES = {
    "main": ["core", "real"],
    "stub": ["stub", "real"],
    "real": ["guarantees", "real", "real-4.1"],
    "simulation": ["simulation"],
    "inside": ["simulation"],
}


def rust_names(directory):
    """The possible names of the tests below the root of a crate."""
    for file in directory.rglob("*.rs"):
        text = file.read_text(encoding="utf-8")
        path = re.sub(r"(^|/)(lib|main|mod)$", "", str(file.relative_to(directory).with_suffix("")))
        functions, modules = RUST_TEST.findall(text), ["", *re.findall(r"\bmod (\w+) \{", text)]
        # A macro makes a test or a module of each row of its table.
        rows = re.findall(r"^ +(?:\w+::)?(\w+)(?:: [\d_]+)?,$", text, re.M)
        functions += rows if functions and "fn $" in text else []
        modules += rows if "mod $" in text else []
        for start in {path, path.replace("_tests", "/tests")}:
            yield from ("::".join(filter(None, [*start.split("/"), module, it])) for module in modules for it in functions)


def rust_tests():
    """Yields stage, name and arguments."""
    metadata = subprocess.check_output(["cargo", "metadata", "--format-version=1", "--no-deps"])
    for package in json.loads(metadata)["packages"]:
        for target in package["targets"]:
            option = {"lib": "--lib", "test": f"--test={target['name']}"}.get(target["kind"][0])
            arguments = ["--package=libra-features", f"--package={package['name']}", option]
            for name in rust_names(pathlib.Path(target["src_path"]).parent) if option else []:
                yield from ((stage, name, arguments) for stage in STAGES.get(target["name"], ["unit"]))


def java_tests():
    """Yields stage, name and arguments. Names have the form `compat.NamesTest` or `compat.NamesTest#method`."""
    for file in JAVA.rglob("*Test.java"):
        text, name = file.read_text(encoding="utf-8"), ".".join(file.relative_to(JAVA).with_suffix("").parts)
        stage = "catalogs" if name == "CatalogServersTest" else "plugin-lake" if "\n@NeedsLake" in text else "plugin"
        yield from ((stage, it, [it]) for it in [name, *(f"{name}#{method}" for method in JAVA_TEST.findall(text))])


def main(wanted, expression):
    try:
        pattern = re.compile(expression)
    except re.error as error:
        sys.exit(f"'{expression}' is no regular expression: {error}")
    found = [test for test in [*rust_tests(), *java_tests()] if pattern.search(test[1])]
    if wanted == "check":
        if missed := {line.split()[1] for line in sys.stdin} - {name for _, name, _ in found}:
            sys.exit(f"`tests/run only` would not find these tests: {sorted(missed)}")
    elif wanted == "stages":
        print(*dict.fromkeys(stage for stage, _, _ in found))
    else:
        selected = [it for stage, _, arguments in found if stage == wanted for it in arguments]
        # test.sh takes either methods or whole classes.
        print(*dict.fromkeys(selected if all("#" in it for it in selected) else [it.split("#")[0] for it in selected]))


main(*sys.argv[1:])

"""Fails if files or directories of one crate, or packages of the plug-in for Spark, import each other in a circle.

Reads the paths in the code outside tests, and follows `pub use` to the file that has the item. Imports from a module's
own parents or children do not count.

Also fails if the plug-in has too many top packages, a package that is too large or has no `package-info.java`, reflection
outside of its package `compat`, or too many files that name the class of an INSERT.
"""

import collections
import itertools
import pathlib
import re
import sys
import tomllib

ROOT = pathlib.Path(__file__).resolve().parents[2]
USE = re.compile(r"^\s*(?:pub(?:\([^)]*\))? )?use ([^;]*);", re.M)
PATH = re.compile(r"\b(?:crate|super)(?:::\w+)+")
TESTS = re.compile(r"\n#\[cfg\((?:all\()?test[^\n]*\]\n(?:#\[.*\n)*mod \w+ \{")
PLUGIN = ROOT / "coordinator/spark-plugin/src/main/java/org/libra/spark"
MAX_JAVA_FILES = 20
MAX_TOP_PACKAGES = 11
MAX_FILES_PER_INSERT = 4
INSERT_CLASS = re.compile(r"\bInsertInto\w+")
JAVA_COMMENT_OR_STRING = re.compile(r'""".*?"""|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\])\'|/\*.*?\*/|//[^\n]*', re.S)
JAVA_CLASS = re.compile(r"\borg\.libra\.spark((?:\.[a-z]\w*)*)\.[A-Z]")
REFLECTION = re.compile(r"\b(?:java\.lang\.reflect|Class\.forName|getMethod\(|getDeclared\w+)")
# With a depth of 0, getThreadInfo reads no frame.
LOOK_AT_STACK = re.compile(r"\b(?:StackWalker|get\w*Stack(?:Trace|Frame)\w*|getCallSite|getThreadInfo(?!\(\w+, 0\))|dumpAllThreads)")


def module_of(path):
    parts = path.with_suffix("").parts
    return parts[:-1] if parts[-1] in ("mod", "lib", "main") else parts


def named(tree):
    """The names that a `use` defines, with their paths: `a::{b, c::d as e}` is `b` = `a::b` and `e` = `a::c::d`."""
    head, brace, rest = tree.partition("{")
    head, _, alias = head.partition(" as ")
    head = [part.strip() for part in head.split("::") if part.strip()]
    if not brace:
        yield alias.strip() or head[-1], head
        return
    depth, item = 0, ""
    for letter in rest[: rest.rfind("}")] + ",":
        if letter == "," and depth == 0:
            if item.strip() == "self":
                yield head[-1], head
            elif item.strip():
                yield from ((name, head + path) for name, path in named(item))
            item = ""
            continue
        depth += {"{": 1, "}": -1}.get(letter, 0)
        item += letter


def from_root(path, module, modules):
    """A path as seen from the root of the crate. `None` if it leads to another crate."""
    if path[0] == "crate":
        return tuple(path[1:])
    if path[0] not in ("self", "super") and (*module, path[0]) not in modules:
        return None
    while path and path[0] in ("self", "super"):
        module, path = (module[:-1] if path[0] == "super" else module), path[1:]
    return (*module, *path)


def module_with(path, names):
    """The module that has the item with this path."""
    for _ in range(10):
        module = path
        while module not in names:
            module = module[:-1]
        item = path[len(module) :]
        if not item or item[0] not in names[module]:
            break
        path = (*names[module][item[0]], *item[1:])
    return module


def imports(source):
    """All pairs of modules of which the first imports the second."""
    texts = collections.defaultdict(str)
    for path in source.rglob("*.rs"):
        path = path.relative_to(source)
        if "tests" not in path.stem and "tests" not in path.parts:
            text = (source / path).read_text(encoding="utf-8")
            texts[module_of(path)] += re.sub("//.*", "", TESTS.split(text)[0]) + "\n"
    names, paths = {(): {}}, []
    for module, text in texts.items():
        uses = [use for match in USE.finditer(text) for use in named(match[1])]
        uses = [(name, from_root(path, module, texts)) for name, path in uses]
        names[module] = {name: path for name, path in uses if path is not None}
        others = PATH.findall(USE.sub("", text))
        paths += [(module, from_root(path.split("::"), module, texts)) for path in others]
        paths += [(module, path) for path in names[module].values()]
    return {(module, module_with(path, names)) for module, path in paths}


def crate_imports(source):
    """For each two neighbours, files or directories, the modules in which the first imports the second."""
    causes = collections.defaultdict(set)
    for one, other in imports(source):
        shared = sum(1 for _ in itertools.takewhile(lambda pair: pair[0] == pair[1], zip(one, other)))
        if shared < min(len(one), len(other)):
            causes[one[: shared + 1], other[: shared + 1]].add("/".join(one))
    return causes


def java_code():
    """The plug-in's files without comments and strings, by their paths."""
    texts = {path.relative_to(PLUGIN): path.read_text(encoding="utf-8") for path in sorted(PLUGIN.rglob("*.java"))}
    assert texts, f"{PLUGIN} has no sources"
    return {path: JAVA_COMMENT_OR_STRING.sub("", text) for path, text in texts.items()}


def package_imports(code):
    """For each two packages, the files in which the first imports the second. The root is a package like the others."""
    causes = collections.defaultdict(set)
    for path, text in code.items():
        for package in JAVA_CLASS.findall(text):
            one, other = ("spark", *path.parent.parts), ("spark", *package.split(".")[1:])
            if one != other:
                causes[one, other].add(path.name)
    return causes


def insert_faults():
    """The table of commands says what an INSERT writes. Resources, strings and comments count too."""
    files = collections.defaultdict(list)
    for path in sorted((ROOT / "coordinator/spark-plugin/src/main").rglob("*.*")):
        for name in set(INSERT_CLASS.findall(path.read_text(encoding="utf-8"))):
            files[name].append(path.name)
    for name, names in files.items():
        if len(names) > MAX_FILES_PER_INSERT:
            yield f"{name} is in {', '.join(names)}, but only {MAX_FILES_PER_INSERT} files may name it: use CommandTable"


def plugin_faults(code):
    packages = {package for path in code for package in path.parents}
    if (count := sum(len(package.parts) == 1 for package in packages)) > MAX_TOP_PACKAGES:
        yield f"{PLUGIN}: {count} top packages, but it may have {MAX_TOP_PACKAGES}"
    for package in sorted(packages):
        if package / "package-info.java" not in code:
            yield f"{PLUGIN / package}: has no package-info.java"
    for package, count in collections.Counter(path.parent for path in code if path.stem != "package-info").items():
        if count > MAX_JAVA_FILES:
            yield f"{PLUGIN / package}: {count} files, but a package may have {MAX_JAVA_FILES}"
    for path, text in code.items():
        if path.parts[0] != "compat" and (found := REFLECTION.search(text)):
            yield f"{PLUGIN / path}: uses {found[0]}, but reflection belongs in the package compat"
        if path.name != "CallStack.java" and (found := LOOK_AT_STACK.search(text)):
            yield f"{PLUGIN / path}: uses {found[0]}, but only CallStack may look at a stack, because its questions are tested"


def circles(causes):
    """Groups that import each other directly or indirectly. With their imports."""
    arrows = collections.defaultdict(set)
    for one, other in causes:
        arrows[one].add(other)

    def reached(start):
        seen, todo = set(), [start]
        while todo:
            new = arrows.get(todo.pop(), set()) - seen
            seen |= new
            todo.extend(new)
        return seen

    reach = {one: reached(one) for one in arrows}
    groups = {frozenset(other for other in reach[one] if one in reach.get(other, ())) for one in arrows}
    for group in groups - {frozenset()}:
        yield [
            f"{'/'.join(one)} -> {'/'.join(other)} (in {', '.join(sorted(files))})"
            for (one, other), files in sorted(causes.items())
            if one in group and other in group
        ]


def main():
    workspace = tomllib.loads((ROOT / "Cargo.toml").read_text(encoding="utf-8"))["workspace"]
    bad = [(crate, circle) for crate in workspace["members"] for circle in circles(crate_imports(ROOT / crate / "src"))]
    code = java_code()
    bad += [("coordinator/spark-plugin", circle) for circle in circles(package_imports(code))]
    for crate, circle in bad:
        print(f"{crate}/src: a circle of imports:", *circle, sep="\n  ")
    if not bad:
        print("no circle of imports")
    faults = [*plugin_faults(code), *insert_faults()]
    for fault in faults:
        print(fault)
    return 1 if bad or faults else 0


if __name__ == "__main__":
    sys.exit(main())

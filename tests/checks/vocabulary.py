"""Keeps the replaced terms out of the repository: `vocabulary.py`. The changelog's table has the new ones.

- No path and no name of a type has one of `TERMS`.
- No text has an old name from that table, or one of `WORDS`.
"""

import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHANGELOG = "deploy/docs/changelog.md"
# The tables of old names, their tests, and scripts about other software or older builds.
EXEMPT = re.compile(rf"{CHANGELOG}|.*/[rR]enamed\w*\.\w+|tests/checks/(vocabulary|cost)\.py|findings/.*|LICENSE|.*\.(png|gz)")
TERMS = re.compile(r"rights?|reus(e[ds]?|able)|shortcuts?|promises?|parked|folders?|checkups?")
# These words have no other meaning here. The rest of the table's single words are also plain English.
WORDS = {"rights", "promises", "parked", "checkup"}
TYPE = re.compile(r"\b(?:struct|enum|trait|type|class|record|interface|message|service) ([A-Z]\w*)")
WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")


def old_names():
    table = (ROOT / CHANGELOG).read_text(encoding="utf-8").partition("### Old and new names")[2]
    cells = re.findall(r"^\|.*?\|(.*?)\|", table, re.M)
    names = [name for cell in cells for name in re.findall("`(.+?)`", cell) if not re.fullmatch("[a-z]+", name)]
    assert names, f"{CHANGELOG} has no table of old names"
    return names


def words(text):
    return {word.lower() for word in set(WORD.findall(text))}


def problems(path, names):
    text = (ROOT / path).read_text(encoding="utf-8")
    for name in [path, *TYPE.findall(text)]:
        yield from (f"`{word}` in {name}" for word in words(name) if TERMS.fullmatch(word))
    yield from (f"`{name}`" for name in names if name in text)
    yield from (f"`{word}`" for word in WORDS & words(text))


def main():
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    paths = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    paths = [path for path in paths if (ROOT / path).exists() and not EXEMPT.fullmatch(path)]
    names = old_names()
    found = [f"{path}: {problem} was replaced; see {CHANGELOG}" for path in paths for problem in problems(path, names)]
    print("\n".join(found) or f"none of {len(names)} old names is in use")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())

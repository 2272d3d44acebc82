"""Checks the Markdown files of the repository, without a compiler: `docs.py`.

- Each relative link leads to a file or directory of the repository, and its anchor to a heading.
- Each path in backticks exists, if it begins with a directory at the top of the repository.
- The README links to the index, and the index to each page. So no page is more than two clicks away.
- The index of `findings` links to each script.
- The README, the map and the pictures stay small.
"""

import fnmatch
import pathlib
import posixpath
import re
import subprocess
import sys
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parents[2]
README = "README.md"
INDEX = "deploy/docs/README.md"
FINDINGS = "findings/README.md"
MAP = "ARCHITECTURE.md"
MAX_MAP_BYTES = 20_000
# As `wc -w` counts them.
MAX_README_WORDS = 800
MAX_PICTURE_BYTES = 150_000

CODE_BLOCK = re.compile(r"^ *```.*?^ *```$", re.M | re.S)
CODE = re.compile(r"`([^`]+)`")
LINK = re.compile(r"\]\(([^)\s]+)[^)]*\)")
HEADING = re.compile(r"^#+ +(.*)$", re.M)
PATH = re.compile(r"[\w.-]+/[\w.*/-]*")


def repository_paths():
    """All files that Git has or would add, and their directories."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    files = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
    files = [pathlib.PurePosixPath(file) for file in files if file and (ROOT / file).exists()]
    return {str(path) for file in files for path in (file, *file.parents)}


def blank(pattern, text):
    """Removes the matches but keeps their line breaks, so that line numbers stay right."""
    return pattern.sub(lambda match: "\n" * match[0].count("\n"), text)


def line_of(match):
    return match.string.count("\n", 0, match.start()) + 1


def anchors(text):
    """The anchors that GitHub gives to the headings. A repeated heading gets a number."""
    names = [re.sub(r"[^\w -]", "", LINK.sub("", title).lower()).replace(" ", "-") for title in HEADING.findall(text)]
    return {f"{name}-{names[:i].count(name)}" if name in names[:i] else name for i, name in enumerate(names)}


def links(page, text):
    """Yields line, target and anchor of each relative link. The target is a path from the top of the repository."""
    for match in LINK.finditer(blank(CODE, text)):
        url = urllib.parse.urlsplit(match[1])
        if not url.scheme:
            target = posixpath.join(posixpath.dirname(page), urllib.parse.unquote(url.path)) if url.path else page
            yield line_of(match), posixpath.normpath(target), url.fragment


def broken_links(page, pages, paths):
    for line, target, anchor in links(page, pages[page]):
        if target not in paths:
            yield f"{page}:{line}: the link leads to {target}, which does not exist"
        elif anchor and target in pages and anchor not in anchors(pages[target]):
            yield f"{page}:{line}: {target} has no heading #{anchor}"


def missing_paths(page, text, paths):
    """A path starts at the top of the repository or beside its page. It can have `*`, and be a word of a command."""
    for match in CODE.finditer(text):
        for word in match[1].split():
            if PATH.fullmatch(word) and word.split("/")[0] in paths - {"."}:
                candidates = (posixpath.normpath(posixpath.join(start, word)) for start in ("", posixpath.dirname(page)))
                if not any(path in paths or fnmatch.filter(paths, path) for path in candidates):
                    yield f"{page}:{line_of(match)}: {word} does not exist"


def unlisted_files(pages, paths):
    linked = {page: {target for _, target, _ in links(page, pages[page])} for page in (README, INDEX, FINDINGS)}
    if INDEX not in linked[README]:
        yield f"{README}: add a link to {INDEX}"
    for page in sorted(pages.keys() - linked[INDEX] - {README, INDEX}):
        yield f"{INDEX}: add a link to {page}"
    for script in sorted({*fnmatch.filter(paths, "findings/*.sh")} - linked[FINDINGS]):
        yield f"{FINDINGS}: add a link to {script}"


def large_files(paths):
    words = len((ROOT / README).read_text(encoding="utf-8").split())
    if words > MAX_README_WORDS:
        yield f"{README}: {words} words, but at most {MAX_README_WORDS} are allowed; move text to deploy/docs"
    if (size := (ROOT / MAP).stat().st_size) > MAX_MAP_BYTES:
        yield f"{MAP}: {size} bytes, but at most {MAX_MAP_BYTES} are allowed"
    for picture in sorted(fnmatch.filter(paths, "deploy/docs/*.png")):
        size = (ROOT / picture).stat().st_size
        if size > MAX_PICTURE_BYTES:
            yield f"{picture}: {size} bytes, but at most {MAX_PICTURE_BYTES} are allowed"


def main():
    paths = repository_paths()
    pages = {
        page: blank(CODE_BLOCK, (ROOT / page).read_text(encoding="utf-8"))
        for page in sorted(fnmatch.filter(paths, "*.md"))
    }
    problems = [*unlisted_files(pages, paths), *large_files(paths)]
    for page, text in pages.items():
        problems += [*broken_links(page, pages, paths), *missing_paths(page, text, paths)]
    if problems:
        sys.exit("\n".join(problems))
    print(f"the links and paths of {len(pages)} pages are right")


if __name__ == "__main__":
    main()

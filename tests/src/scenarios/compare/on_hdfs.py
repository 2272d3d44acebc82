"""Writes on HDFS with Kerberos. Between them, the superuser sets foreign owners, snapshots and quotas on both sides.

The two sides run step by step, because many sequences end early with a known difference.
"""

import collections
import dataclasses
import re

from libra_kit import HttpError
from statements import Statements
from steps import Failure, Schema, Step, at_once, count_known, describe, differing, literal
from writes import PLACES, Seen, Writes, data_files, draw_writes, known_difference, play

OTHER_REFUSALS = "HDFS can refuse other writes"
KEEPS_FILES = "A failed write changes no files"
# How many more names than on plain Spark a write may need.
MORE_NAMES = 3
# Each obstacle, with its word in `Superuser.access`. `kerberos.rs` requires their counts.
OBSTACLES = {"a foreign owner": "bob:", "a snapshot": "snapshot", "a name quota": "names", "a space quota": "space"}
REFUSALS = {
    "a foreign owner": "Permission denied",
    "a snapshot": "is snapshottable",
    "a name quota": "NameSpace quota",
    "a space quota": "DiskSpace quota",
}


class Superuser:
    """Acts on the directories of one schema. A step returns a list, which says whether it has found something to do."""

    def __init__(self, hdfs, roots):
        self.hdfs, self.roots = hdfs, roots
        # The directories that have got a quota. A listing does not show quotas.
        self.limited = set()

    def call(self, url, operation, method="PUT", **parameters):
        return self.hdfs.as_superuser(url.removeprefix(f"{self.hdfs.url}/"), operation, method, **parameters)

    def entries(self, directory):
        """The URL and the status of each entry."""
        statuses = self.hdfs.statuses(directory.removeprefix(f"{self.hdfs.url}/"))
        return [(f"{directory}/{it['pathSuffix']}", it) for it in statuses]

    def walk(self, *directories):
        for url, status in (it for directory in directories for it in self.entries(directory)):
            yield url, status
            if status["type"] == "DIRECTORY":
                yield from self.walk(url, *[f"{url}/.snapshot"] * status.get("snapshotEnabled", False))

    def usage(self, directory):
        return self.call(directory, "GETQUOTAUSAGE", "GET")["QuotaUsage"]

    def access(self, url, status):
        """The owner, the mode and the obstacles of an entry."""
        usage = self.usage(url) if url in self.limited else {}
        marks = {"snapshot": status.get("snapshotEnabled"), "names": usage.get("quota", 0) > 0, "space": usage.get("spaceQuota", 0) > 0}
        return " ".join([f"{status['owner']}:{status['group']}", status["permission"], *filter(marks.get, marks)])

    def partition(self, directory, number):
        """One of the partitions in a directory, or the directory itself if it has none."""
        found = [url for url, it in self.entries(directory) if it["type"] == "DIRECTORY" and "=" in it["pathSuffix"]]
        return found[number % len(found)] if found else directory

    def apply(self, action):
        try:
            action()
        except HttpError as error:
            # The directory is missing, or would get a snapshot inside of another one.
            assert re.search("FileNotFound|Nested snapshottable|already a snapshot", str(error)), error
            return []
        return ["done"]

    def give(self, path, mode, owner="bob"):
        return self.apply(lambda: (self.call(path, "SETOWNER", owner=owner), self.call(path, "SETPERMISSION", permission=mode)))

    def give_files(self, directory, prefix, mode):
        files = [url for url, it in self.entries(directory) if it["type"] == "FILE" and it["pathSuffix"].startswith(prefix)]
        return [done for url in files for done in self.give(url, mode)]

    def snapshot(self, directory):
        return self.apply(lambda: (self.call(directory, "ALLOWSNAPSHOT"), self.call(directory, "CREATESNAPSHOT", snapshotname="s")))

    def limit(self, directory, *, names=None, mib=None):
        """Sets a quota that leaves this much free."""

        def set_quota():
            usage = self.usage(directory)
            if mib is None:
                self.call(directory, "SETQUOTA", namespacequota=usage["fileAndDirectoryCount"] + names)
            else:
                self.call(directory, "SETQUOTA", storagespacequota=usage["spaceConsumed"] + int(mib * 2**20))
            self.limited.add(directory)

        return self.apply(set_quota)

    def allow_more_names(self):
        for url, status in self.walk(*self.roots):
            if "names" in self.access(url, status):
                self.call(url, "SETQUOTA", namespacequota=self.usage(url)["quota"] + MORE_NAMES)

    def remove_obstacles(self):
        for url, status in [it for it in self.walk(*self.roots) if "/.snapshot/" not in it[0]]:
            self.give(url, 755 if status["type"] == "DIRECTORY" else 644, "alice")
            if status.get("snapshotEnabled"):
                self.call(url, "DELETESNAPSHOT", "DELETE", snapshotname="s")
            if url in self.limited:
                self.call(url, "SETQUOTA", namespacequota=-1, storagespacequota=-1)


@dataclasses.dataclass
class SeenOnHdfs(Seen):
    # Each file and directory with its owner, mode and obstacles.
    access: list = ()
    # The files, and the entries of snapshots, with their real names.
    real_files: list = dataclasses.field(default=(), compare=False)
    snapshots: list = dataclasses.field(default=(), compare=False)


class HdfsSchema(Schema):
    def create_directories(self, setup):
        self.superuser = Superuser(setup.hdfs, (self.tables, self.directory))
        for root in self.superuser.roots:
            self.superuser.call(root, "MKDIRS", permission=755)
            self.superuser.call(root, "SETOWNER", owner="alice", group="staff")

    def open(self, url):
        self.known_names = self.names(spark=self.session(url), superuser=self.superuser)

    def files(self):
        """Also records the owners and the snapshots, so that one listing is enough."""
        found, self.access, self.real_files, self.snapshots = [], [], [], []
        for url, status in self.superuser.walk(*self.superuser.roots):
            name = self.neutral(url.removeprefix(f"{self.superuser.hdfs.url}/"))
            name = name + "/" if status["type"] == "DIRECTORY" else self.with_size(name, status["length"])
            if "/.snapshot/" in url:
                self.snapshots.append(f"{url} {status['length']} {status['owner']} {status['permission']}")
                continue
            found.append(name)
            if "/_temporary/" not in name:
                self.access.append((name, self.superuser.access(url, status)))
                self.real_files += [url] * (status["type"] == "FILE")
        return sorted(found)

    def see(self, step):
        [seen] = play(self, [step], self.known_names)
        return SeenOnHdfs(**vars(seen), access=sorted(self.access), real_files=self.real_files, snapshots=self.snapshots)


def draw_obstacles(rng, statements):
    """Steps of the superuser, on a table or directory that probably exists."""
    # HDFS allows no colon in a name.
    places = [it for it in [*statements.tables.values()] * 3 + [*statements.directories.values()] if ":" not in it.location]
    if not places or rng.random() > 0.35:
        return []
    place = rng.choice(places)
    directory = literal(place.location)
    if place.partitions and rng.random() < 0.5:
        directory = f"superuser.partition({directory}, {rng.randrange(4)})"
    files = f'give_files({directory}, "{rng.choice(["", "_SUCCESS", "part-00000"])}", {rng.choice([644, 664])})'
    kind, calls = rng.choice(
        [
            ("a foreign owner", [f"give({directory}, {rng.choice([775, 775, 755, 1777])})"]),
            ("a foreign owner", [f"give({directory}, {rng.choice([775, 1777])})", files][rng.randrange(2) :]),
            ("a snapshot", [f"snapshot({directory})"]),
            ("a name quota", [f"limit({directory}, names={rng.choice([0, 3, 6, 9, 12, 100])})"]),
            # An open file counts one block: 1 MiB, or 128 MiB and more for Parquet and ORC. So a write fits
            # or does not, however many of its tasks run at once.
            ("a space quota", [f"limit({directory}, mib={rng.choice([0.5, 64, 64, 16_384])})"]),
        ]
    )
    return [Step(f"superuser.{call}", kind) for call in calls]


def has_failed(seen):
    return isinstance(seen.outcome, Failure)


def refusals(*seen):
    """The obstacles that the errors name."""
    text = "".join(it.outcome.trace for it in seen if has_failed(it))
    return {kind for kind, words in REFUSALS.items() if words in text}


def count_write(counts, plain, libra, before):
    """A write has met an obstacle if HDFS has refused it for that, or if it has changed files at or below it."""
    changed = {name for it in (plain, libra) for name in difference_of(it.files, before.files) + difference_of(before.files, it.files)}
    met = [access for name, access in before.access if any(it.startswith(name) for it in changed)]
    for kind, word in OBSTACLES.items():
        counts[f"writes that met {kind}"] += kind in refusals(plain, libra) or any(word in it for it in met)
    counts[Writes.COUNTED] += 1
    counts[f"{Writes.COUNTED} that failed on both sides"] += has_failed(plain) and has_failed(libra)
    counts["writes that HDFS refused"] += bool(refusals(plain, libra))


def difference_of(one, other):
    """Files of two writes can have the same neutral name, so the lists are multisets."""
    return list(collections.Counter(one) - collections.Counter(other))


def broken_guarantee(step, libra, before):
    """What Libra must never do, whatever plain Spark does."""
    if step.kind not in OBSTACLES and libra.snapshots != before.snapshots:
        return "a snapshot has changed", before.snapshots, libra.snapshots
    if has_failed(libra) and "(written: no)" in libra.outcome.trace and libra.real_files != before.real_files:
        return "`written: no` after a change", before.real_files, libra.real_files
    return None


class WritesOnHdfs(Writes):
    SETTING = f"{PLACES} `superuser` is the class of `on_hdfs.py`."

    def draw(self, rng):
        statements = Statements(rng)
        steps = draw_writes(rng, self.settings, statements, rng.randint(8, 20), lambda: draw_obstacles(rng, statements))
        # `written` is about one statement, and a step with LOAD DATA has two.
        return [Step(code, it.kind) for it in steps for code in re.split(r', (?=spark.sql\(f"LOAD DATA)', it.code)]

    def compare(self, steps, counts):
        with HdfsSchema(self.setup) as oracle, HdfsSchema(self.setup) as ours:
            at_once(lambda: oracle.open(self.setup.plain), lambda: ours.open(self.setup.first.url("alice")))
            before = SeenOnHdfs(None, [], real_files=[], snapshots=[])
            for index, step in enumerate(steps):
                plain, libra = at_once(lambda: oracle.see(step), lambda: ours.see(step))
                if step.kind == "write":
                    count_write(counts, plain, libra, before)
                elif step.kind in OBSTACLES:
                    counts[f"steps that set {step.kind}"] += bool(libra.outcome)
                if broken := broken_guarantee(step, libra, before):
                    return differing(index, broken[0], before=broken[1], Libra=broken[2])
                if plain != libra:
                    title = self.known_on_hdfs(steps, index, plain, libra, before, ours)
                    if not title:
                        return describe_difference(index, step, plain, libra)
                    count_known(counts, title)
                    if (plain.files, plain.access) != (libra.files, libra.access) or has_failed(plain) != has_failed(libra):
                        return None
                before = libra
        return None

    def without_obstacles(self, steps, last_steps):
        """Runs the steps on plain Spark in a new schema, and removes the obstacles. Returns what it sees in the last steps."""
        with HdfsSchema(self.setup) as schema:
            schema.open(self.setup.plain)
            for step in steps:
                schema.run(step.code, schema.known_names)
            schema.superuser.remove_obstacles()
            return [schema.see(step) for step in last_steps]

    def known_on_hdfs(self, steps, index, plain, libra, before, ours):
        step, refused = steps[index], refusals(plain, libra)
        if step.kind != "write":
            return None
        if title := known_difference(step, plain, libra, before.files):
            return title
        # The directories that plain Spark has created anew, or deleted, and that the plug-in has kept as they were.
        kept = [it for it in before.access if it[0].endswith("/") and it in libra.access and it not in plain.access]
        # Spark fills a new table with an overwrite of its directory, whatever the mode is.
        creates = kept and re.search(r"CREATE TABLE .* AS SELECT|saveAsTable|\.create\(", step.code)
        overwrites = creates or "overwrite" in step.code.lower().replace("partitionoverwritemode", "")
        if (plain.outcome, plain.files) == (libra.outcome, libra.files):
            return KEEPS_FILES if overwrites and difference_of(libra.access, plain.access) == kept else None
        if not has_failed(libra):
            if not refusals(plain):
                return None
            # Libra has done better. Its files and rows must be those of plain Spark without the obstacles.
            reads = [it for it in steps[index + 1 :] if it.kind == "read"]
            first, *wanted = self.without_obstacles(steps[:index], [step, *reads])
            is_right = (first.outcome, first.files) == (libra.outcome, libra.files)
            return OTHER_REFUSALS if is_right and all(it.outcome == ours.see(read).outcome for it, read in zip(wanted, reads)) else None
        if has_failed(plain):
            # Each file that Libra has lost or added, plain Spark has lost or added too.
            mine, theirs, old = (data_files(it.files) for it in (libra, plain, before))
            changes = [(difference_of(old, mine), difference_of(old, theirs)), (difference_of(mine, old), difference_of(theirs, old))]
            is_no_worse = not any(difference_of(*it) for it in changes)
            return OTHER_REFUSALS if refused and is_no_worse else None
        if libra.real_files != before.real_files:
            return None
        if overwrites and refused & {"a name quota", "a space quota"}:
            return KEEPS_FILES
        # Alice may delete an empty directory of Bob in her own directory, but may not write into it.
        closed = [name for name, access in kept if access.startswith("bob:staff 755") and name in plain.files]
        if overwrites and refused == {"a foreign owner"} and any(sum(it.startswith(name) for it in before.files) == 1 for name in closed):
            return OTHER_REFUSALS
        if refused == {"a name quota"}:
            # The write has changed nothing, so it can run again here. In a replay, earlier steps could meet the quota.
            ours.superuser.allow_more_names()
            return OTHER_REFUSALS if ours.see(step) == plain else None
        return None


def describe_difference(index, step, plain, libra):
    if plain.outcome != libra.outcome:
        kind = f"{describe(libra.outcome)} of a {step.kind} in place of {describe(plain.outcome)}"
        found = differing(index, kind, oracle=plain.outcome, Libra=libra.outcome)
    else:
        found = differing(index, f"other files, owners or modes after {describe(plain.outcome)}", oracle=plain.outcome, Libra=libra.outcome)
    found.details += differing(index, "", oracle=plain.access, Libra=libra.access).details
    return found

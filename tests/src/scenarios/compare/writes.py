"""Writes: the oracle is plain Spark. Outcomes, rows, the catalog and the files must be the same."""

import dataclasses
import re

from formats import draw_statements
from settings import Settings
from statements import Statements
from steps import Failure, Schema, Step, at_once, count_known, describe, differing, literal

CATALOG = """spark.sql("SHOW TABLE EXTENDED LIKE '*'").collect()"""
PLACES = "`spark` is in the empty schema `schema`, whose directory is `tables`. `directory` is another empty directory."


@dataclasses.dataclass
class Seen:
    """The outcome of a step, and the files after it."""

    outcome: object
    files: list
    # Whether the step's error names a directory that has only the temporary files of a failed write.
    is_blocked_by_leftovers: bool = dataclasses.field(default=False, compare=False)


def draw_settings(rng, settings, user="spark"):
    """None for a third of the sequences, and up to eight for the others."""
    drawn = [settings.draw(rng) for _ in range(rng.choice([0, 0, 2, 4, 6, 8]))]
    # Without this, Hive's writer refuses most writes to partitions.
    drawn.insert(0, ("hive.exec.dynamic.partition.mode", "nonstrict"))
    if rng.random() < 0.25:
        drawn.append(("spark.sql.sources.partitionOverwriteMode", "dynamic"))
    return [Step(f'{user}.conf.set("{key}", "{value}")', "setting") for key, value in drawn]


def look_at(table):
    """Steps that read the rows and the partitions of a table."""
    steps = [Step(f'spark.table("{table.name}").collect()', "read")]
    return steps + [Step(f'spark.sql("SHOW PARTITIONS {table.name}").collect()', "read")] * table.lists_partitions


def look_at_all(statements):
    steps = [step for table in statements.tables.values() for step in look_at(table)]
    for directory in statements.directories.values():
        steps.append(Step(f'spark.read.format("{directory.format}").load({literal(directory.location)}).collect()', "read"))
    return [*steps, Step(CATALOG, "read")]


def draw_writes(rng, settings, statements, length, between=lambda: []):
    """Settings, then writes. Reads follow only some of them, because a read also refreshes what a session remembers."""
    steps = draw_settings(rng, settings)
    for _ in range(length):
        steps.append(statements.write())
        if statements.tables and rng.random() < 0.25:
            steps += look_at(statements.table())[:1]
        steps += between()
    return steps + look_at_all(statements)


def user_files(schema):
    """The files, without those that are known to differ. Delta's have times, users and random names in them."""
    return [name for name in schema.files() if not re.search("/(_temporary|delta[12])/", name)]


def is_blocked_by_leftovers(schema, outcome):
    """A task of a failed write can create `_temporary` again after Spark has removed it. Timing decides that, not the seed."""
    is_blocked = re.search("LOCATION_ALREADY_EXISTS|non-empty directory", getattr(outcome, "message", ""))
    directory = is_blocked and re.search(r"(schemas|directories)/SCHEMA/[^' ]+", outcome.message)
    if not directory:
        return False
    below = [name.removeprefix(f"{directory[0]}/") for name in schema.files() if name.startswith(f"{directory[0]}/")]
    return {name.split("/")[0] for name in below if name} == {"_temporary"}


def play(schema, steps, names):
    seen = []
    for step in steps:
        outcome = schema.run(step.code, names)
        if step.code == CATALOG and isinstance(outcome, list):
            # Plain Spark names the user of its process.
            outcome = [re.sub(r"Owner: \w+", "Owner: *", row) for row in outcome]
        seen.append(Seen(outcome, user_files(schema), is_blocked_by_leftovers(schema, outcome)))
    return seen


def first_difference(steps, wanted, found, counts, counted):
    """Compares two runs. After a known difference the runs have other files, so the rest is not compared."""
    before = []
    for index, (step, plain, libra) in enumerate(zip(steps, wanted, found, strict=True)):
        has_failed = isinstance(libra.outcome, Failure)
        if step.kind in counted:
            counts[counted[step.kind]] += 1
            counts[f"{counted[step.kind]} that failed on both sides"] += has_failed and plain.outcome == libra.outcome
        if plain != libra and (title := known_difference(step, plain, libra, before)):
            return count_known(counts, title)
        if plain.outcome != libra.outcome:
            kind = f"{describe(libra.outcome)} of a {step.kind} in place of {describe(plain.outcome)}"
            return differing(index, kind, oracle=plain.outcome, Libra=libra.outcome)
        if plain.files != libra.files:
            return differing(index, f"other files after {describe(plain.outcome)}", oracle=plain.files, Libra=libra.files)
        before = libra.files
    return None


def data_files(files):
    return [name for name in files if not name.endswith("/")]


def has_only_more_rows(libra, plain, before):
    """Whether plain Spark has deleted files and written at most one, which it does for no rows; and Libra has written more bytes."""
    libra, plain, before = ([it for it in files if "/part-" in it] for files in (libra, plain, before))
    ours, theirs = (sum(int(it.split()[-1]) for it in files) for files in (libra, plain))
    return bool({*before} - {*plain}) and len({*plain} - {*before}) <= 1 and ours > theirs


def known_difference(step, plain, libra, files_before):
    if plain.is_blocked_by_leftovers:
        return "A failed write changes no files"
    is_missed = isinstance(plain.outcome, Failure) and plain.outcome.condition == "FAILED_READ_FILE.FILE_NOT_EXIST"
    # Plain Spark lists the partitions of a table only after it has deleted them, and then finds no rows.
    reads_table = "ORDER BY id LIMIT" in step.code and not isinstance(plain.outcome, Failure)
    is_missed |= reads_table and has_only_more_rows(libra.files, plain.files, files_before)
    if is_missed and "overwrite" in step.code.lower() and not isinstance(libra.outcome, Failure):
        return "An overwrite can read the files that it replaces"
    if not isinstance(libra.outcome, Failure) or data_files(libra.files) != data_files(files_before):
        return None
    if plain.outcome == libra.outcome:
        return "A failed write changes no files"
    if libra.outcome.condition == "UNSUPPORTED_OVERWRITE.TABLE":
        return "`saveAsTable` refuses to overwrite a table that its query reads"
    return None


class Writes:
    COUNTED = "statements that write"
    SETTING = PLACES

    def __init__(self, setup):
        self.setup, self.settings = setup, Settings(setup)

    def draw(self, rng):
        return draw_writes(rng, self.settings, draw_statements(self.setup, rng), rng.randint(8, 20))

    def compare(self, steps, counts):
        def run(url):
            with Schema(self.setup) as schema:
                return play(schema, steps, schema.names(spark=schema.session(url)))

        wanted, found = at_once(lambda: run(self.setup.plain), lambda: run(self.setup.first.url("alice")))
        return first_difference(steps, wanted, found, counts, {"write": self.COUNTED})


class Pairs(Writes):
    """Two users on two servers write at the same time. The result must be that of one of the two orders."""

    COUNTED = "pairs of writes at once"
    SETTING = f"{PLACES} `other` is on another server. The lines marked `at once` run at the same time."

    def draw(self, rng):
        # A reader is not isolated from an OVERWRITE, so the queries read no table.
        statements = Statements(rng, may_fail=False, may_read=False)
        statements.table_names, statements.directory_names = statements.table_names[:1], statements.directory_names[:1]
        steps = draw_settings(rng, self.settings)
        steps += [Step(step.code.replace("spark.", "other.", 1), step.kind) for step in steps]
        steps += [statements.write() for _ in range(rng.randint(1, 3))]
        for statements.user in ("spark", "other"):
            # These are two statements, and nothing keeps another writer from coming between them.
            while re.search("BEGIN|LOAD DATA", code := statements.write().code):
                pass
            steps.append(Step(f"{code}  # at once", "at once"))
        looks = " + ".join(step.code for step in look_at_all(statements))
        return [*steps, Step(looks, "result")]

    def compare(self, steps, counts):
        pair = [step for step in steps if step.kind == "at once"]
        if len(pair) < 2:
            return None
        counts[self.COUNTED] += 1
        found, wanted = at_once(lambda: self.run(steps, None), lambda: self.run(steps, pair))
        if found == wanted or found == self.run(steps, pair[::-1]):
            return None
        succeeded = [step for step in pair if f"{step.code}: success" in found]
        if len(succeeded) == 1 and found == self.run(steps, succeeded):
            return count_known(counts, "A write can fail if another statement changes its table")
        return differing(len(steps) - 1, "the result of neither order", **{"in the first order": wanted, "Libra": found})

    def run(self, steps, order):
        """Runs the pair on plain Spark in this order, or at once through Libra. Returns successes, rows and files."""
        with Schema(self.setup) as schema:
            users = [(self.setup.first, "alice"), (self.setup.second, "bob")]
            spark, other = (schema.session(self.setup.plain) if order else schema.session_on(*it) for it in users)
            names = schema.names(spark=spark, other=other)
            play(schema, [step for step in steps if step.kind in ("setting", "write")], names)
            if order is None:
                order = [step for step in steps if step.kind == "at once"]
                outcomes = at_once(*(lambda code=step.code: schema.run(code, names) for step in order))
            else:
                outcomes = [schema.run(step.code, names) for step in order]
            result = [f"{step.code}: success" for step, it in zip(order, outcomes) if not isinstance(it, Failure)]
            for seen in play(schema, [Step(code, "read") for code in steps[-1].code.split(" + ")], names):
                result += [describe(seen.outcome)] if isinstance(seen.outcome, Failure) else seen.outcome
            # ANALYZE TABLE takes no lock, so its statistics can miss the other write.
            result = [re.sub(r"Statistics: .*?\\n", "", row) for row in result]
            return sorted(result + data_files(user_files(schema)))

"""The checker must reject the known faults. `mod.rs` runs these tests."""

import unittest

from model import FIRST_ROWS, KINDS, Statement, Table, are_whole, violation

BEFORE = Table(FIRST_ROWS, "alice")


def statement(name, n, format="iceberg"):
    return Statement(next(it for it in KINDS if it.name == name), format, True, n, 0, 1, "bob")


def with_rows(*rows):
    return Table(tuple(sorted(FIRST_ROWS + rows)), "alice")


class CheckerTest(unittest.TestCase):
    def test_a_compaction_must_keep_a_concurrent_row(self):
        outcomes = [(statement("compaction", 10), "yes"), (statement("append", 11), "yes")]
        self.assertEqual(violation(BEFORE, outcomes, BEFORE), "rows")
        self.assertIsNone(violation(BEFORE, outcomes, with_rows((11, 0, 0))))

    def test_a_replacement_must_keep_the_new_owner(self):
        outcomes = [(statement("blind REPLACE", 10), "yes"), (statement("OWNER TO", 11), "yes")]
        rows = ((10, 0, 0), (10, 0, 1))
        self.assertEqual(violation(BEFORE, outcomes, Table(rows, "alice")), "owner")
        self.assertIsNone(violation(BEFORE, outcomes, Table(rows, "bob")))

    def test_both_orders_count_and_no_mixture(self):
        outcomes = [(statement("UPDATE", 10), "yes"), (statement("UPDATE", 11), "yes")]
        for first, second, expected in [(50, 59, None), (52, 61, None), (50, 61, "rows")]:
            after = Table(((1, first, 0), (2, second, 0), *FIRST_ROWS[2:]), "alice")
            self.assertEqual(violation(BEFORE, outcomes, after), expected)

    def test_the_outcome_decides_whether_a_statement_counts(self):
        for written, without_row, with_row in [("yes", "rows", None), ("no", None, "rows"), ("unknown", None, None)]:
            outcomes = [(statement("append", 10), written)]
            self.assertEqual(violation(BEFORE, outcomes, BEFORE), without_row)
            self.assertEqual(violation(BEFORE, outcomes, with_rows((10, 0, 0))), with_row)

    def test_the_second_of_two_reading_appends_must_see_the_first(self):
        outcomes = [(statement("append that reads its target", n), "yes") for n in (10, 11)]
        self.assertEqual(violation(BEFORE, outcomes, with_rows((10, 4, 0), (11, 4, 0))), "rows")
        self.assertIsNone(violation(BEFORE, outcomes, with_rows((10, 4, 0), (11, 5, 0))))

    def test_reads_must_see_whole_commits_in_one_order(self):
        outcomes = [(statement("append to more partitions", 10), "yes"), (statement("append", 11), "yes")]
        first, second = [(10, 0, p) for p in range(3)], [(11, 0, 0)]
        for added, expected in [([[], first, first + second], True), ([second], True), ([first[:2]], False), ([first, second], False)]:
            reads = [with_rows(*rows).rows for rows in added]
            self.assertEqual(are_whole(reads, BEFORE, outcomes, with_rows(*first, *second)), expected)


if __name__ == "__main__":
    unittest.main()

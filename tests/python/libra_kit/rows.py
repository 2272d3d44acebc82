"""Compares the results of two runs of a query."""

import math


def are_close(one, other):
    """Whether two values, rows or lists of rows are equal, but for the last digits of floating-point numbers."""
    if isinstance(one, float) and isinstance(other, float):
        return math.isclose(one, other, rel_tol=1e-9, abs_tol=1e-12) or (math.isnan(one) and math.isnan(other))
    if isinstance(one, list | tuple) and isinstance(other, list | tuple):
        return len(one) == len(other) and all(map(are_close, one, other))
    if isinstance(one, dict) and isinstance(other, dict):
        return are_close(list(one.items()), list(other.items()))
    return one == other


def unmatched(one, other, are_equal=are_close):
    """Compares two lists of rows without their order. Returns the rows of each that have no partner in the other."""
    only_one, only_other = [], list(other)
    for row in one:
        partner = next((index for index, it in enumerate(only_other) if are_equal(row, it)), None)
        if partner is None:
            only_one.append(row)
        else:
            del only_other[partner]
    return only_one, only_other

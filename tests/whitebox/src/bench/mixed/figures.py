"""Reports measurements and their ratios."""

from libra_kit.benchmark import OPTIONS, ask, figure


def rows(measure, side, seconds):
    """Reports raw durations."""
    for it in seconds:
        ask("row", measure=measure, side=side, value=1000 * it, unit="ms")


def ratio(name, seconds, base_seconds, at_most=None):
    figure(f"{name} ({seconds:.3f} s to {base_seconds:.3f} s)", seconds / base_seconds, at_most=at_most)


def quantile(samples, share):
    """The nearest rank, as in `libra_tests::figures`."""
    return sorted(samples)[int((len(samples) - 1) * share + 0.5)]


def scaled(count):
    return max(1, count * OPTIONS.size // 100)

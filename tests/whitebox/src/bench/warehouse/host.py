"""The options and places of this benchmark, and its connection to `host.rs`."""

from pathlib import Path

from libra_kit.benchmark import OPTIONS, REPOSITORY, SCRATCH, ask, figure, is_selected

__all__ = ["HERE", "OPTIONS", "REPOSITORY", "SCRATCH", "ask", "figure", "is_selected", "scaled"]
HERE = Path(__file__).resolve().parent


def scaled(count):
    return count * OPTIONS.size // 100

"""Distinguishes unbounded growth from warm-up, sawtooth patterns, single steps and noise."""

import itertools
import statistics
from collections.abc import Sequence

# A rise from one period to the next is significant above this fraction.
RISE_MIN = 0.03
SAMPLES_MIN = 9


def periods(values: Sequence[float]) -> list[Sequence[float]]:
    """Discards the first third as warm-up, and splits the rest into three periods."""
    if len(values) < SAMPLES_MIN:
        raise ValueError(f"at least {SAMPLES_MIN} samples are required")
    bounds = [len(values) * ninths // 9 for ninths in (3, 5, 7, 9)]
    return [values[start:end] for start, end in itertools.pairwise(bounds)]


def is_unbounded(values: Sequence[float], noise: float) -> bool:
    """Whether the troughs and the peaks of evenly spaced samples both rise in every period. Rises up to `noise` are
    ignored."""
    deciles = [statistics.quantiles(period, n=10, method="inclusive") for period in periods(values)]
    return all(
        after[decile] - before[decile] > max(noise, RISE_MIN * before[0])
        for before, after in itertools.pairwise(deciles)
        for decile in (0, -1)
    )

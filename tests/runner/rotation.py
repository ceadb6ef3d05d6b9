"""Divides the release tier into shares that fit into a CI run, and selects one of them from the commit."""

import subprocess
from collections.abc import Sequence
from pathlib import Path

from .step import GIT_HISTORY, ROOT, Step, Tier, with_dependencies

# The cost of a step is its CPU time in seconds, or its duration times its `cores` if that is more.
COSTS = Path(__file__).with_name("costs.txt")
COST_DEFAULT = 30
# A step whose preparations cost more than this has a larger share, together with the steps that need the same ones.
SHARE_COST_MAX = 750


def shares(steps: Sequence[Step]) -> list[list[str]]:
    """Packs the steps first fit, by decreasing cost. A share pays once for each preparation that `all` does not need."""
    lines = (line.split() for line in COSTS.read_text().splitlines() if not line.startswith("#"))
    costs = {name: int(cost) for name, cost in lines}
    assert not (unknown := costs.keys() - {step.name for step in steps}), f"{COSTS} has unknown steps: {unknown}"

    def needed(names: set[str]) -> set[str]:
        return {step.name for step in with_dependencies(steps, names)}

    always = needed({step.name for step in steps if step.tier in (Tier.QUICK, Tier.ALL)})

    def cost(*names: str) -> int:
        return sum(costs.get(name, COST_DEFAULT) for name in needed(set(names)) - always)

    packed: list[list[str]] = []
    slow = [step.name for step in steps if step.tier == Tier.RELEASE and not step.name.startswith("fuzz/")]
    for name in sorted(slow, key=cost, reverse=True):
        limit = SHARE_COST_MAX if cost(name) <= SHARE_COST_MAX else cost(name) + SHARE_COST_MAX // 2
        if share := next((share for share in packed if cost(*share, name) <= limit), None):
            share.append(name)
        else:
            packed.append([name])
    return packed


def select(steps: Sequence[Step], number: int) -> list[str]:
    """The names of one share, and of the fuzz targets of one crate."""
    packed, fuzzed = shares(steps), [step.name for step in steps if step.name.startswith("fuzz/")]
    return [*packed[number % len(packed)], fuzzed[number % len(fuzzed)]]


def number_of_commit() -> int:
    return int(subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True)[:6], 16)


def runnable(steps: Sequence[Step], names: Sequence[str]) -> list[str]:
    """Omits the steps that check out earlier releases, if the clone is shallow."""
    omitted = [name for name in names if any(GIT_HISTORY in step.missing() for step in with_dependencies(steps, {name}))]
    if omitted:
        print(f"This clone is shallow, so it cannot run: {' '.join(omitted)}")
    return [name for name in names if name not in omitted]

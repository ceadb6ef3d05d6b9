"""Makes packaging/release importable. Under its own name, the `packaging` library of a virtual environment would hide it."""

from tests.harness import ROOT

__path__ = [str(ROOT / "packaging" / "release")]

"""Compares FEEL's regular expressions with Java's, on generated patterns and on long texts.

  python -m tests.feel.patterns [COUNT]
"""

import json
import random
import subprocess
import sys
from base64 import b64decode, b64encode
from itertools import batched
from pathlib import Path

from tests.harness import TIDEMILL, Suite, default_seed, expect

suite = Suite("patterns")
ATOMS = ["a", "A", "ä", "Ä", "ö", "1", "-", r"\.", ".", "[aä]", "[^Ä]", "[a-z&&[^b]]", r"[\s-_]", "[à-ü]", r"\w", r"\W", r"\d", r"\s",
         r"\h", r"\v", r"\p{Alpha}", r"\p{L}", r"\x41", r"\Qä.\E"]
SHAPES = ["X", "XY", "XY", "(?:X|Y)", "(X|Y)", "(?:X)+", "(?:X)*Y", "X(Y)?", "(?:X)+?Y", "(?:X)++", "^X", "X$", r"\bX", r"X\B", r"\GX", r"X\Z",
          "(?=X)Y", "X(?!Y)", "(?<=a|äÄ)X", r"(?<!\d{1,2})X", "(?>X)Y", r"X\R+", r"\R{2}X", r"X\RY", "(?F:X)Y", "(?F:X)Y", "X(?F)Y", "((?F)X|Y)X", "(?:(?F)X){0,2}Y"]
FLAGS = ["i", "-i", "u", "-u", "U", "-U", "iu", "m", "s", "i-u"]
LETTERS = ["a", "A", "ä", "Ä", "ö", "Ö", "b", "1", "-", ".", " ", "\n", "\r\n", "\r"]
LONG = [(r"\R+", "ab" * 300_000 + "\r\n\nc"), (r"\R+", "ä" * 600_000 + "\rc"), ("(?<=c|bb);", "a;" * 300_000 + "c;"), ("(?>a|b)c", "b" * 600_000 + "c")]


def generate(rng, depth):
    if depth == 0:
        return rng.choice(ATOMS)
    parts = {"X": generate(rng, depth - 1), "Y": generate(rng, depth - 1), "F": rng.choice(FLAGS)}
    return "".join(parts.get(letter, letter) for letter in rng.choice(SHAPES))


def generated(count):
    rng = random.Random(default_seed())
    for number in range(count):
        pattern = rng.choice(["", "(?i)", "(?i)", "(?iu)"]) + generate(rng, 1 + number % 2)
        yield pattern, "".join(rng.choices(LETTERS, k=40))
    for flags in ("i", "iu"):
        yield f"(?{flags})(.)\\1(?u:\\1)?", "aAa äÄä ääÄ"


def in_java(cases):
    lines = b"".join(b" ".join(b64encode(part.encode()) for part in case) + b"\n" for case in cases)
    done = subprocess.run(["java", Path(__file__).with_name("Patterns.java")], input=lines, stdout=subprocess.PIPE, check=True)
    return [b64decode(line).decode() for line in done.stdout.splitlines()]


def in_tidemill(cases):
    command = [TIDEMILL, "feel", "eval", 'for c in cases return replace(c[2], c[1], "<$0>")', "--variables", "-", "--output", "json"]
    done = subprocess.run(command, input=json.dumps({"cases": cases}), stdout=subprocess.PIPE, text=True, check=False)
    expect(done.returncode == 0, done.stdout[:500])
    return json.loads(done.stdout)["data"]["value"]


def compare(cases, batch):
    theirs = in_java(cases)
    ours = [result for part in batched(cases, batch, strict=False) for result in in_tidemill(part)]
    differences = [f"{pattern!r} in {text[:80]!r}: Java {java[:120]!r}, Tidemill {str(own)[:120]!r}"
                   for (pattern, text), java, own in zip(cases, theirs, ours, strict=True) if java != own]
    expect(not differences, f"{len(differences)} of {len(cases)} differ:\n" + "\n".join(differences[:30]))
    matched = sum("<" in text for text in theirs)
    expect(matched > len(cases) / 4, f"only {matched} texts have a match")
    return f"{matched} of {len(cases)} texts have a match"


if __name__ == "__main__":
    suite.one("generated patterns match as in Java", compare, list(generated(int(sys.argv[1]) if sys.argv[1:] else 5000)), 100)
    suite.one("long texts match as in Java", compare, LONG, 1)
    sys.exit(suite.tally())

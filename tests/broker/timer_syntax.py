"""Compares the timers that a broker creates from generated text with those of Zeebe's model library.

  python -m tests.broker.timer_syntax [COUNT]

Needs `./test install/zeebe-timers`.
"""

import random
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from tests.analysis.models import END, START, bpmn, element, task
from tests.harness import TARGET, Broker, Suite, default_seed, expect

suite = Suite("timer_syntax")
TOOL = TARGET / "tools/zeebe-timers"
# The last day of a month, so that adding months can shorten it.
NOW_MS = 1_896_084_000_000
STARTS = ["", "2031-03-01T10:00:00Z", "2031-03-01T10:00+02:00", "2031-03-01T10:00:00.5-05:00", "2031-03-01t10:00:00z",
          "2031-03-01T10:00:00+01:00[Europe/Berlin]", "2031-02-30T10:00:00Z", "2031-03-01", "2031-03-01T10:00:00"]


def duration(rng):
    def units(letters):
        numbers = ["0", "1", "7", "30", "007", "400", "+2", "-1"] * 3 + ["1.5", "0,25", "2.", ".5", "1.123456789", "1.1234567891", ""]
        return "".join(rng.choice(numbers) + letter for letter in letters if rng.random() < 0.4)

    time = units("HMS")
    text = rng.choice([""] * 8 + ["+", "-"]) + "P" + units("YMWD") + ("T" if time or rng.random() < 0.1 else "") + time
    lower = rng.choice([0, 0, 0.3, 1])
    return "".join(letter.lower() if rng.random() < (lower / 4 if letter == "T" else lower) else letter for letter in text)


def generate(rng, kind):
    text = rng.choice(STARTS) + "/" + duration(rng) if rng.random() < 0.2 else duration(rng)
    if kind == "cycle":
        text = "R" + rng.choice(["", "", "1", "3", "+3", "012", "-1", "x", "99999999999"]) + "/" + text
    if rng.random() < 0.25:
        at = rng.randrange(1 if kind == "cycle" else 0, len(text) + 1)
        text = text[:at] + rng.choice(["", *"PTDMSts/-+.,1"]) + text[at + rng.randrange(2):]
    return text


def in_zeebe(kind, texts):
    command = ["java", "-Duser.timezone=UTC", "-cp", f"{TOOL}/classes:{TOOL}/lib/*", "Timers", kind, str(NOW_MS)]
    done = subprocess.run(command, input="".join(text + "\n" for text in texts), capture_output=True, text=True, check=True)
    # Both fire once if the count is below -1. Tidemill records such a count as 0.
    return [re.sub(r" -(?!1$)\d+$", " 0", line) for line in done.stdout.splitlines()]


def in_tidemill(kind, texts):
    tag = "timeCycle" if kind == "cycle" else "timeDuration"
    timer = f"<timerEventDefinition><{tag}>=text</{tag}></timerEventDefinition>"
    event = element("boundaryEvent", "due", inner=timer, attachedToRef="a", cancelActivity="false")
    with Broker(partitions=1, flags=["--controlled-clock"]) as broker, ThreadPoolExecutor(8) as pool:
        broker.post("/actuator/clock/pin", {"epochMilli": NOW_MS})
        broker.deploy({"p.bpmn": bpmn(START, task("a"), event, END, flows="start a, due end")})
        keys = list(pool.map(lambda text: int(broker.create("p", {"text": text})), texts))
        broker.get("/actuator/idle?wait_ms=60000")
        results = {}
        for record in broker.records('"CREATED"'):
            value = record["value"]
            if record["valueType"] in ("TIMER", "INCIDENT"):
                result = f"{value['dueDate']} {value['repetitions']}" if record["valueType"] == "TIMER" else "invalid"
                results.setdefault(value["processInstanceKey"], result)
    return [results.get(key) for key in keys]


def compare(kind, count):
    rng = random.Random(default_seed())
    texts = sorted({generate(rng, kind) for _ in range(count)})
    if kind == "cycle":
        # Such a cycle is due again at once, without end.
        texts = [text for text, result in zip(texts, in_zeebe(kind, texts), strict=True)
                 if result == "invalid" or int(result.split()[0]) > NOW_MS]
    results = list(zip(texts, in_zeebe(kind, texts), in_tidemill(kind, texts), strict=True))
    differences = [f"{text!r}: Zeebe {theirs}, Tidemill {ours}" for text, theirs, ours in results if theirs != ours]
    expect(not differences, f"{len(differences)} of {len(texts)} differ:\n" + "\n".join(differences[:60]))
    valid = sum(theirs != "invalid" for _, theirs, _ in results)
    expect(len(texts) / 10 < valid < len(texts) * 9 / 10, f"{valid} of {len(texts)} texts are valid")
    return f"{valid} of {len(texts)} texts are valid"


if __name__ == "__main__":
    for name in ("duration", "cycle"):
        suite.one(f"a {name} has the due time that it has in Zeebe", compare, name, int(sys.argv[1]) if sys.argv[1:] else 1000)
    sys.exit(suite.tally())

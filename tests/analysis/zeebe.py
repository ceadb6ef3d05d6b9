"""Replays the record streams of Zeebe 8.6.0 in tests/records/golden. They are normalized, so keys, times and files are restored."""

import base64
import collections
import hashlib
import json
import re
import sys

from tests.harness import ROOT, Suite, expect, same, temporary_directory, tidemill

suite = Suite("analysis/zeebe")
RECORDS = ROOT / "tests/records"
# The scenarios in which Tidemill deliberately behaves differently.
CORRECTED = {path.stem for path in (RECORDS / "corrected").glob("*.jsonl")}


def resources(scenario):
    """The files of a scenario in Base64, by the hash that stands for them."""
    found = {}
    for step in json.loads((RECORDS / "scenarios" / f"{scenario}.json").read_text())["steps"]:
        for name in [*step.get("deploy", []), *step.get("deploy_process", [])]:
            content = (RECORDS / "scenarios" / name).read_bytes()
            for old, new in step.get("replace", {}).items():
                content = content.replace(old.encode(), (new if isinstance(new, str) else new[0] * new[1]).encode())
            text = base64.b64encode(content.replace(b"SCENARIO", scenario.encode()))
            found["sha256:" + hashlib.sha256(text).hexdigest()[:16]] = text.decode()
    return found


def export(path):
    """The lines that Zeebe's exporter has written. The time advances only when a timer fires."""
    files, now, due_dates = resources(path.name.split(".")[0]), 1_750_000_000_000, {}

    def restored(value):
        if isinstance(value, dict):
            return {name: restored(item) for name, item in value.items()}
        if isinstance(value, list):
            return list(map(restored, value))
        if not isinstance(value, str):
            return value
        if key := re.fullmatch(r"K(-?\d+|-unknown)(?:@(\d+))?", value):
            return (int(key[2] or 1) << 51) + 100_000 + int(key[1].replace("unknown", "99999"))
        if time := re.fullmatch(r"T(?:[+-]\d+)*([+-]\d+)", value):
            return now + int(time[1])
        return files.get(value, value)

    for record in map(json.loads, path.read_text().splitlines()):
        if record["kind"] == "record":
            record = restored(record)
            if record["valueType"] == "TIMER" and record["recordType"] == "EVENT":
                due = due_dates.setdefault(record["key"], record["value"]["dueDate"])
                now = max(now, due) if record["intent"] == "TRIGGERED" else now
            yield json.dumps(record | {"timestamp": now, "brokerVersion": "8.6.0"})


@suite.check("only the documented scenarios differ")
def streams():
    counts, unexpected = collections.Counter(), []
    with temporary_directory() as folder:
        for path in sorted((RECORDS / "golden").glob("*.jsonl")):
            (folder / "export.jsonl").write_text("\n".join(export(path)))
            report = json.loads(tidemill("replay", "--records", folder, "--time-zone", "UTC", "--output=json", check=False).stdout)["data"]
            same(report["unreadable"], [])
            counts["same"] += report["same"]
            for group in report["groups"]:
                reason = re.search("was migrated|was modified|when its resources were deployed", group["summary"])
                counts[reason[0] if reason else "corrected"] += group["count"]
                if not reason and path.stem not in CORRECTED:
                    unexpected.append((path.stem, group))
    print(dict(counts))
    expect(not unexpected, "\n".join(map(str, unexpected)))
    expect(counts["same"] > 250 and counts["corrected"] > 3, counts)


if __name__ == "__main__":
    sys.exit(suite.main())

"""Exports a broker's log with a file sink, and turns the documents into streams that compare.py can check."""

import json

from tests.records.drive import write_lines
from tests.records.normalise import normalise
from tests.sinks.exports import add, check_documents, expected_documents, wait_until_exported


def read_lines(path):
    return [json.loads(line) for line in path.read_bytes().split(b"\n")[:-1]]


def export(broker, names, folder):
    """Writes folder/exported/NAME.jsonl with the normalised documents of each scenario, and folder/documents/NAME.jsonl with
    the unchanged ones. The records in folder/raw only determine the positions that belong to a scenario.

    The sink is added after the scenarios have run, so that it cannot affect their timing.
    """
    record_types = ["event", "command", "rejection"]
    add(broker, "golden", {"type": "file", "path": "golden", "min-free-bytes": 0, "record-types": record_types})
    wait_until_exported(broker, "golden", 1)
    documents = [it for path in sorted(broker.data_dir.glob("sinks/files/golden/1/*.jsonl")) for it in read_lines(path)]
    # The golden streams were recorded without sequence numbers, so these are compared with a model.
    logged = (record for record in broker.records() if record["position"] <= documents[-1]["position"])
    check_documents(documents, expected_documents(logged, lambda _: True))
    for name in names:
        if (raw := folder / "raw" / f"{name}.jsonl").exists():
            positions = [record["position"] for record in read_lines(raw)]
            raw.unlink()
            own = [document for document in documents if positions[0] <= document["position"] <= positions[-1]]
            write_lines(folder / "documents" / f"{name}.jsonl", own)
            records = [{field: value for field, value in document.items() if field != "sequence"} for document in own]
            write_lines(folder / "exported" / f"{name}.jsonl", normalise(records, []))

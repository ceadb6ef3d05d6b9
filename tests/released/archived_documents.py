"""Opens a store with archived documents, and a restored copy with inherited settings. `--record BINARY` replaces the archive."""

import json
import sys
import tarfile
from pathlib import Path

from tests.broker.documents import Documents
from tests.broker.safe_defaults import backed_up, restored, wait_until_archived
from tests.harness import Broker, Suite, contains, same, temporary_directory
from tests.released.released import HERE, unpack

ARCHIVE = "0.6-archived-documents"
suite = Suite("released")


def record(binary):
    with temporary_directory() as folder, backed_up(folder, "--time-zone", "Asia/Tokyo", binary=Path(binary).resolve()) as broker:
        client = Documents(broker)
        references = {name: client.upload(name.encode()) for name in ("backed up", "deleted")}
        broker.run("backup", "create")
        references["archived"] = client.upload(b"archived")
        client.delete(references["deleted"])
        wait_until_archived(broker)
        broker.stop()
        (folder / "references.json").write_text(json.dumps(references))
        with restored(folder, "--to", "latest") as copy, tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            copy.run("status", "--wait", 60)
            copy.stop()
            for path in (folder / "backups", folder / "references.json", copy.data_dir):
                archive.add(path, path.name)


@suite.check("the archived documents are restored, and a stored copy is still one")
def opens():
    with temporary_directory() as folder:
        unpack(ARCHIVE, folder)
        references = json.loads((folder / "references.json").read_text())
        for broker in (restored(folder, "--to", "latest"), Broker(partitions=1, data_dir=folder / "data")):
            with broker:
                contains(broker.run("status", "--wait", 60).stderr, "replace-original")
                same(broker.health()["time_zone"], "Asia/Tokyo")
                for name in ("backed up", "archived"):
                    Documents(broker).has(references[name], name.encode())
                same(Documents(broker).download(references["deleted"]).status, 404)


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())

"""Reads the manifests in an unencrypted backup store, to compute what an incremental backup must upload."""

import json
import zlib

from tests.harness import expect, same


def read_object(path):
    """The envelope is described in server/recovery/backup/src/container.rs."""
    stored = path.read_bytes()
    same(stored[:5], b"TMBK\x01")
    return zlib.decompress(stored[48:], wbits=-15) if stored[5] & 1 else stored[48:]


def parts_of(store, backup):
    """The chunk hashes of each snapshot, log and file. Parts with the same key have the same content."""
    parts = {}
    for path in store.glob(f"backups/{backup['id']}/partition-*"):
        manifest = json.loads(read_object(path))
        snapshot = manifest["snapshot"] or {"index": 0, "rows": []}
        parts[path.name, "snapshot", snapshot["index"]] = snapshot["rows"]
        parts[path.name, "log", snapshot["index"], manifest["cut"]["index"]] = manifest["log"]
        if unexported := manifest.get("unexported"):
            parts[path.name, "unexported", unexported["firstIndex"], snapshot["index"]] = unexported["chunks"]
        for file in manifest.get("files", []) + manifest.get("documents", []):
            parts[path.name, "file", file["name"], file["fingerprint"] or backup["id"]] = file["chunks"]
    same(sum(chunk["bytes"] for chunks in parts.values() for chunk in chunks), backup["bytes"])
    return {key: [chunk["hash"] for chunk in chunks] for key, chunks in parts.items()}


def stored_chunks(store):
    """The size, the inode and the modification time of each chunk. Another upload changes the last two."""
    statuses = {path.name: path.stat() for path in store.glob("chunks/*/*")}
    return {name: (status.st_size, status.st_ino, status.st_mtime_ns) for name, status in statuses.items()}


def incremental_backup(broker, store, previous):
    """Takes a backup, and checks that it uploads exactly those of its chunks that the store does not have."""
    before = stored_chunks(store)
    backup = broker.json("backup", "create")
    after, old, new = stored_chunks(store), parts_of(store, previous), parts_of(store, backup)
    unchanged = old.keys() & new.keys()
    same({key: new[key] for key in unchanged}, {key: old[key] for key in unchanged})
    chunks = [chunk for part in new.values() for chunk in part]
    missing = [chunk for chunk in chunks if chunk not in before]
    same({chunk for chunk in after if after[chunk] != before.get(chunk)}, set(missing))
    # The bounds differ only if parts share a new chunk, which they may upload at the same time.
    least, most = (sum(after[chunk][0] for chunk in it) for it in (set(missing), missing))
    expect(least <= backup["sentBytes"] <= most, f"the new chunks have {least} bytes: {backup}")
    return backup | {"reusedParts": {key[1] for key in unchanged if new[key]}}

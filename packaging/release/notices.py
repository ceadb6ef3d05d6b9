"""What the binary is made of: the licences of all parts, and a list of them for scanners (CycloneDX)."""

import json
import pathlib
import re
import tomllib

from .facts import Release, run

LICENCE_FILE = re.compile(r"(?i)^(licen[cs]e|copying|copyright|notice|unlicense)([-._].*)?$")
TARGETS = ("x86_64-unknown-linux-gnu", "aarch64-apple-darwin")
# Of a crate's folder; anything longer is no licence.
LICENCE_BYTES_MAX = 200_000
RULE = "=" * 100


def crates(release: Release) -> list[dict]:
    """The packages that end in the binary: neither tools of the build nor of the tests."""
    platforms = [f"--filter-platform={target}" for target in TARGETS]
    known = json.loads(run("cargo", "metadata", "--format-version", "1", "--locked", *platforms, cwd=release.root))
    nodes = {node["id"]: node for node in known["resolve"]["nodes"]}
    packages = {package["id"]: package for package in known["packages"]}
    binary = next(package["id"] for package in known["packages"] if package["name"] == "tidemill")
    wanted, found = [binary], {binary}
    while wanted:
        for dependency in nodes[wanted.pop()]["deps"]:
            is_linked = any(kind["kind"] is None for kind in dependency["dep_kinds"])
            if is_linked and dependency["pkg"] not in found:
                found.add(dependency["pkg"])
                wanted.append(dependency["pkg"])
    linked = [packages[key] for key in found if packages[key]["source"]]
    return sorted(linked, key=lambda package: (package["name"], package["version"]))


def licence_texts(package: dict) -> list[str]:
    """The texts in a package; a word of ours where there is none."""
    folder = pathlib.Path(package["manifest_path"]).parent
    files = sorted(file for file in folder.iterdir() if file.is_file() and LICENCE_FILE.match(file.name))
    texts = [file.read_text(errors="replace").strip() for file in files if file.stat().st_size < LICENCE_BYTES_MAX]
    return texts or [f"(These packages do not include a license file. Their license is {package['license']}.)"]


def grouped(linked: list[dict]) -> str:
    """Each text once, under the packages that have it."""
    owners: dict[str, tuple[str, list[str]]] = {}
    for package in linked:
        name = f"{package['name']} {package['version']} ({package['license']})"
        for text in licence_texts(package):
            # The same text comes with other line breaks.
            owners.setdefault(" ".join(text.split()), (text, []))[1].append(name)
    return "\n".join("\n".join([RULE, *names, RULE, "", text, ""]) for text, names in owners.values())


def write(release: Release) -> list[pathlib.Path]:
    """Writes both files and gives them back."""
    linked = crates(release)
    console = sorted((release.root / "server" / "console" / "dist").glob("licences-*.txt"))
    parts = [f"{RULE}\nPackages used by the web console\n{RULE}\n\n{file.read_text()}" for file in console]
    texts = release.work / "THIRD-PARTY-LICENCES.txt"
    texts.write_text("\n".join(["Tidemill includes the following third-party software.\n", grouped(linked), *parts]))

    lock = tomllib.loads((release.root / "Cargo.lock").read_text())["package"]
    checksums = {(package["name"], package["version"]): package.get("checksum") for package in lock}

    def component(package: dict) -> dict:
        name, version = package["name"], package["version"]
        url = f"pkg:cargo/{name}@{version}"
        return {
            "type": "library",
            "bom-ref": url,
            "name": name,
            "version": version,
            "purl": url,
            "licenses": [{"expression": package["license"].replace("/", " OR ")}] if package["license"] else [],
            "hashes": [{"alg": "SHA-256", "content": checksums[(name, version)]}],
        }

    bill = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {
            "timestamp": release.date,
            "component": {"type": "application", "name": "tidemill", "version": release.version},
        },
        "components": [component(package) for package in linked],
    }
    listed = release.out / f"tidemill-{release.version}-sbom.cdx.json"
    listed.write_text(json.dumps(bill, indent=1, sort_keys=True) + "\n")
    return [texts]

"""Short-lived certificates, made with `openssl`."""

import subprocess
from collections.abc import Sequence
from pathlib import Path

from .checks import expect, require

# For clients that do not accept Ed25519, such as grpcio.
P256 = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")


def openssl(*words: object, data: bytes | None = None) -> bytes:
    done = subprocess.run([require("openssl"), *map(str, words)], capture_output=True, input=data)
    expect(done.returncode == 0, f"openssl {words[0]} failed: {done.stderr.decode()[-300:]}")
    return done.stdout


class Authority:
    """A certificate authority whose files are in `directory`."""

    def __init__(self, directory: Path, name: str, key_type: Sequence[str] = ("ed25519",)) -> None:
        self.directory, self.key_type = directory, key_type
        self.pem, self.key = directory / f"{name}.pem", directory / f"{name}.key"
        openssl("req", "-x509", "-newkey", *key_type, "-nodes", "-keyout", self.key, "-out", self.pem, "-days", 2,
                "-subj", f"/CN={name}", "-addext", "keyUsage=critical,keyCertSign")

    def sign(self, file: str, name: str, kind: str = "DNS") -> tuple[Path, Path]:
        """A certificate and its key for a DNS name, or for an address with `kind="IP"`."""
        pem, key, extensions = (self.directory / f"{file}.{suffix}" for suffix in ("pem", "key", "extensions"))
        extensions.write_text(f"subjectAltName={kind}:{name}\nbasicConstraints=CA:FALSE\n")
        request = openssl("req", "-newkey", *self.key_type, "-nodes", "-keyout", key, "-subj", f"/CN={file}")
        openssl("x509", "-req", "-CA", self.pem, "-CAkey", self.key, "-CAcreateserial", "-days", 2, "-extfile",
                extensions, "-out", pem, data=request)
        return pem, key

    def peer_flags(self, signer: Authority | None = None) -> list[str | Path]:
        """The flags of a broker that trusts this authority, and has a certificate from it or from `signer`."""
        signer = signer or self
        pem, key = signer.sign(f"peer-of-{signer.pem.stem}", "*.peers.tidemill")
        return ["--peer-tls-cert", pem, "--peer-tls-key", key, "--peer-tls-ca", self.pem]


def server_certificate(directory: str | Path, name: str, kind: str = "DNS") -> list[str]:
    """The paths of a new CA certificate, and of a server certificate and key that it has signed."""
    authority = Authority(Path(directory), "ca")
    return [str(path) for path in (authority.pem, *authority.sign("server", name, kind))]

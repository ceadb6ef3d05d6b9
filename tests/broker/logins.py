"""Logins at a real identity provider, Keycloak: tokens of applications and people, by gRPC and REST, through `tidemill`
and without it; what happens while the provider is away and while its keys change.

  python -m tests.broker.logins [WORD...]

`./test install/keycloak` installs it. One broker; WORDs choose checks by title.
"""

import base64
import http.cookiejar
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request

from tests.harness import (
    DISCONNECTED,
    ORDER,
    TARGET,
    TIMEOUT_SECONDS,
    UNAVAILABLE,
    Broker,
    Http,
    Suite,
    eventually,
    expect,
    free_port,
    retry,
)

KEYCLOAK = TARGET / "tools" / "keycloak" / "server"
# Tokens count for a minute more than they say.
TOLERANCE_SECONDS = 60
USERS = """
[users.app]
roles = ["admin"]
[users.brief]
roles = ["worker"]
[users.stranger]
roles = ["admin"]
[groups.clerks]
roles = ["operator"]
"""
suite = Suite("logins")


def form(**fields):
    return urllib.parse.urlencode(fields).encode()


def new_browser():
    """It keeps cookies and goes where it is led."""
    cookies = http.cookiejar.CookieJar(http.cookiejar.DefaultCookiePolicy(secure_protocols=("http", "https")))
    return urllib.request.build_opener(urllib.request.HTTPCookieProcessor(cookies))


class Keycloak:
    """The provider, on a port of its own and with a copy of the database that the installation made."""

    def __init__(self, folder):
        self.folder, self.port, self.process = folder, free_port(), None
        self.address = f"http://127.0.0.1:{self.port}"
        self.client = Http(f"127.0.0.1:{self.port}")
        shutil.copytree(KEYCLOAK / "data" / "h2", folder / "h2")

    def issuer(self, realm="main"):
        return f"{self.address}/realms/{realm}"

    def start(self):
        database = f"jdbc:h2:file:{self.folder}/h2/keycloakdb;NON_KEYWORDS=VALUE;DB_CLOSE_ON_EXIT=FALSE"
        environment = dict(os.environ, JAVA_OPTS="-Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1", KC_DB_URL=database)
        command = ["sh", KEYCLOAK / "bin" / "kc.sh", "start", "--optimized", "--cache=local", "--http-enabled=true",
                   "--hostname-strict=false", "--http-host=127.0.0.1", f"--http-port={self.port}"]
        with open(self.folder / "keycloak.log", "wb") as log:
            self.process = subprocess.Popen(command, env=environment, stdout=log, stderr=log, start_new_session=True)

    def is_there(self):
        assert self.process.poll() is None, (self.folder / "keycloak.log").read_text()[-3000:]
        return self.client.request("GET", "/realms/main/.well-known/openid-configuration").status == 200

    def stop(self):
        if self.process and self.process.poll() is None:
            # The script starts Java as its child.
            os.killpg(self.process.pid, 15)
            self.process.wait()

    def tokens(self, realm="main", **fields):
        headers = {"content-type": "application/x-www-form-urlencoded"}
        return self.client.post(f"/realms/{realm}/protocol/openid-connect/token", form(**fields), headers=headers)["access_token"]

    def token(self, client, realm="main"):
        """As an application."""
        return self.tokens(realm, grant_type="client_credentials", client_id=client, client_secret=f"{client}-secret")

    def admin(self, method, path, body=None):
        """The provider's own API; only a token of its administrator gets in."""
        token = self.tokens("master", grant_type="password", client_id="admin-cli", username="admin", password="secret")
        return self.client.call(method, f"/admin/realms/main/{path}", body, headers={"authorization": f"Bearer {token}"})

    def confirm(self, address, browser=None):
        """What a person does in a browser: logs in, and agrees if asked."""
        browser = browser or new_browser()
        page = browser.open(address, timeout=TIMEOUT_SECONDS).read().decode()
        for _ in range(3):
            found = re.search(r'<form[^>]* action="([^"]+)"', page)
            if not found:
                return page
            hidden = dict(re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', page))
            fields = hidden | {"username": "ann", "password": "secret", "accept": "Yes"}
            action = urllib.parse.urljoin(address, found[1].replace("&amp;", "&"))
            page = browser.open(action, form(**fields), timeout=TIMEOUT_SECONDS).read().decode()
        return page


class World:
    """A broker that takes tokens of the provider, and people with a home of their own."""

    def __init__(self, folder):
        self.folder = folder
        self.provider = Keycloak(folder)
        (folder / "users.toml").write_text(USERS)
        flags = ["--auth", "oidc", "--oidc-issuer", self.provider.issuer(), "--oidc-audience", "tidemill",
                 "--oidc-user-claim", "preferred_username", "--oidc-client-claim", "client_id",
                 "--oidc-groups-claim", "groups", "--users-file", str(folder / "users.toml")]
        self.broker = Broker(partitions=1, flags=flags)
        self.broker.client_variables["HOME"] = str(folder)

    def me(self, token):
        """Status and names as REST tells them."""
        return tuple(self.broker.request("GET", "authentication/me", headers={"authorization": f"Bearer {token}"}))

    def run(self, *arguments, **more):
        """`tidemill` by gRPC; exit code and all that it says."""
        done = self.broker.run(*arguments, environment=more, check=False)
        return done.returncode, done.stdout + done.stderr

    def is_refused(self, token, code="Unauthenticated"):
        """By gRPC and by REST."""
        expect(self.me(token)[0] == {"Unauthenticated": 401, "Unavailable": 503}[code], f"by REST: {self.me(token)}")
        ended, text = self.run("create", "order", "--output", "json", TIDEMILL_TOKEN=token)
        expect(ended == 1 and code.upper() in text, f"by gRPC: {text}")


def unsigned(**header):
    part = lambda fields: base64.urlsafe_b64encode(json.dumps(fields).encode()).decode().rstrip("=")  # noqa: E731
    return f"{part({'alg': 'RS256', 'typ': 'JWT', **header})}.{part({'sub': 'ann'})}.AAAA"


@suite.check("a broker starts without its provider, and asks clients to come again")
def away(world):
    world.is_refused(unsigned(kid="one"), "Unavailable")
    world.provider.start()
    eventually("the provider is there", world.provider.is_there, retry_on=DISCONNECTED)
    token = world.provider.token("app")
    retry(UNAVAILABLE, world.broker.get, "authentication/me", headers={"authorization": f"Bearer {token}"})
    # Begun here, because it takes a minute; seen at the end.
    brief = world.provider.token("brief")
    world.worker = world.broker.spawn("worker", "ship", environment={"TIDEMILL_TOKEN": brief}, stderr=subprocess.STDOUT)
    world.brief = brief, time.monotonic()


@suite.check("a token of an application is its name and its roles, by gRPC and REST")
def application(world):
    token = world.provider.token("app")
    status, me = world.me(token)
    expect((status, me["username"], me["roles"]) == (200, "app", ["admin"]), f"{status} {me}")
    for arguments in (["deploy", ORDER], ["create", "order"], ["status"]):
        ended, text = world.run(*arguments, TIDEMILL_TOKEN=token)
        expect(ended == 0, f"{arguments}: {text}")


@suite.check("tokens for others are refused")
def others(world):
    world.is_refused(world.provider.token("stranger"))
    world.is_refused(world.provider.token("app", realm="other"))
    world.is_refused(unsigned(kid="one"))


@suite.check("`tidemill` gets tokens by a client's id and secret, also for a load")
def secret(world):
    known = {"TIDEMILL_ISSUER": world.provider.issuer(), "TIDEMILL_CLIENT_ID": "app"}
    ended, text = world.run("create", "order", TIDEMILL_CLIENT_SECRET="app-secret", **known)
    expect(ended == 0, text)
    ended, text = world.run("load", "--duration", "1", "--warmup", "0", "--concurrency", "4",
                            TIDEMILL_CLIENT_SECRET="app-secret", **known)
    expect(ended == 0, text)
    ended, text = world.run("create", "order", TIDEMILL_CLIENT_SECRET="wrong", **known)
    expect(ended == 1 and "unauthorized_client" in text or "invalid_client" in text, text)


def log_in(world, *arguments):
    """`tidemill login`, and a person who follows it."""
    with world.broker.spawn("login", *arguments, environment={"TIDEMILL_ISSUER": world.provider.issuer()}) as verb:
        line = verb.stderr.readline()
        address = re.search(r"open (\S+)", line)
        expect(address, f"no address: {line}")
        page = world.provider.confirm(address[1])
        try:
            said, more = verb.communicate(timeout=TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            verb.kill()
            raise AssertionError(f"nobody could log in: {page[-2000:]}") from None
    expect(verb.returncode == 0 and "logged in as ann; roles: operator" in said, f"{line}{said}{more}")


@suite.check("a person logs in with a code, and every verb uses that until the logout")
def person(world):
    expect("authentication is required" in world.run("create", "order")[1], "somebody is logged in")
    log_in(world)
    kept = world.folder / ".config" / "tidemill" / "profile.login.json"
    expect(kept.stat().st_mode & 0o777 == 0o600, oct(kept.stat().st_mode))
    ended, text = world.run("create", "order")
    expect(ended == 0, text)
    login = json.loads(kept.read_text())
    before = login["token"]["value"]
    # As if its time were over.
    login["token"] |= {"renew_at_s": 0, "ends_at_s": 0}
    kept.write_text(json.dumps(login))
    ended, text = world.run("incidents")
    expect(ended == 0, text)
    expect(json.loads(kept.read_text())["token"]["value"] != before, "the token was not renewed")
    # Another broker does not see the token.
    _, text = world.run("create", "order", "--address", world.broker.grpc.replace("127.0.0.1", "localhost"))
    expect("authentication is required" in text, text)
    expect(world.run("logout") == (0, "logged out\n") and not kept.exists(), "the login is still there")
    expect("authentication is required" in world.run("create", "order")[1], "the login is still there")


@suite.check("a person logs in with the browser of this machine")
def browser(world):
    log_in(world, "--browser")
    expect(world.run("create", "order")[0] == 0, "the login does not count")
    expect(world.run("logout")[0] == 0, "no logout")


@suite.check("a person logs in to the console, and signs out there and at the provider")
def console(world):
    page, person = f"http://{world.broker.http}/", new_browser()

    def fetch(method, path, body=None):
        headers = {"origin": page.rstrip("/"), "content-type": "application/json"}
        asked = urllib.request.Request(page + path, body and json.dumps(body).encode(), headers, method=method)
        with person.open(asked, timeout=TIMEOUT_SECONDS) as answer:
            return json.loads(answer.read() or "null")

    def leave():
        return fetch("POST", "console/login", {"page": f"{page}#/tasks"})["address"]

    expect('id="console"' in world.provider.confirm(leave(), person), "the browser did not come back to the console")
    session = fetch("GET", "console/session")
    expect((session["name"], session["groups"]) == ("ann", ["clerks"]), f"{session}")
    expect("process:change" in session["permissions"], f"{session}")
    expect(fetch("GET", "v2/topology")["clusterSize"] == 1, "the session does not count")
    # Who is logged in at the provider is not asked again.
    expect('id="console"' in person.open(leave(), timeout=TIMEOUT_SECONDS).read().decode(), "a name is asked for again")
    address = fetch("POST", "console/logout")["address"]
    expect('id="console"' in world.provider.confirm(address, person), "the provider did not lead back to the console")
    expect(fetch("GET", "console/session")["name"] is None, "the session is still there")
    asked = person.open(leave(), timeout=TIMEOUT_SECONDS).read().decode()
    expect('name="username"' in asked, "the login at the provider is still there")


@suite.check("a worker ends with its token")
def expired(world):
    token, began = world.brief
    expect(world.worker.poll() is None, "it ended before its time")
    said, _ = world.worker.communicate(timeout=TOLERANCE_SECONDS + TIMEOUT_SECONDS)
    expect("the token has expired" in said, said)
    expect(time.monotonic() - began >= TOLERANCE_SECONDS - 5, "clocks may differ by a minute")
    world.is_refused(token)


@suite.check("new keys of the provider count at once, withdrawn ones no more")
def rotation(world):
    old = world.provider.token("app")
    expect(world.me(old)[0] == 200, "the old key does not count")
    realm = world.provider.admin("GET", "")
    keys = world.provider.admin("GET", "components?type=org.keycloak.keys.KeyProvider")
    (before,) = [key for key in keys if key["providerId"] == "rsa-generated"]
    world.provider.admin("POST", "components", {
        "name": "new", "providerId": "rsa-generated", "providerType": "org.keycloak.keys.KeyProvider",
        "parentId": realm["id"], "config": {"priority": ["200"], "algorithm": ["RS256"], "keySize": ["2048"]}})
    world.provider.admin("DELETE", f"components/{before['id']}")
    new = world.provider.token("app")
    expect(world.me(new)[0] == 200, "the new key does not count")
    # One that was verified already counts until it is looked at again.
    unseen = old.rsplit(".", 1)[0] + "." + new.rsplit(".", 1)[1]
    expect(world.me(unseen)[0] == 401, "anything counts")
    world.token = new


@suite.check("while the provider is away, tokens that it gave go on counting")
def gone(world):
    other = world.provider.token("app")
    world.provider.stop()
    for token in (world.token, other):
        expect(world.me(token)[0] == 200, "a good token does not count")
        ended, text = world.run("create", "order", TIDEMILL_TOKEN=token)
        expect(ended == 0, text)


def main():
    if not KEYCLOAK.exists():
        print("SKIP logins: needs ./test install/keycloak")
        print("logins: 0 passed, 0 failed, 1 skipped")
        return 0
    with tempfile.TemporaryDirectory(prefix="tidemill-logins-") as folder:
        world = World(pathlib.Path(folder))
        try:
            with world.broker:
                return suite.main(world)
        finally:
            world.provider.stop()


if __name__ == "__main__":
    sys.exit(main())

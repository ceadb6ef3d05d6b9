"""The broker and `tidemill` among other systems: behind nginx, and as clients of a provider and of S3 through a proxy.

  python -m tests.broker.proxies [WORD...]

The checks of reverse proxies need `nginx` in PATH. Everything runs on loopback addresses.
"""

import contextlib
import http.server
import json
import os
import subprocess
import sys
import threading
import urllib.parse

from tests.harness import (
    PASSWORD,
    Broker,
    Http,
    Suite,
    basic,
    eventually,
    expect,
    expect_refused,
    free_address,
    free_port,
    is_listening,
    require,
    tidemill,
)
from tests.harness.rpc import Client

NGINX_CONFIG = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{}}
http {{
    access_log off;
    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
    server {{
        listen {http};
        location /plain/ {{ proxy_pass http://{broker.http}/; }}
        location /mill/ {{
            proxy_pass http://{broker.http}/;
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_set_header X-Forwarded-Host $http_host;
        }}
    }}
    server {{
        listen {grpc} http2;
        location / {{
            grpc_pass grpc://{broker.grpc};
            grpc_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        }}
    }}
}}
"""
suite = Suite("proxies")


@contextlib.contextmanager
def behind_nginx(*flags):
    """A broker with authentication, and the HTTP and gRPC addresses of an nginx in front of it."""
    nginx, http, grpc = require("nginx"), free_address(), free_address()
    with Broker(partitions=1, flags=flags, users={"root": "--role admin", "ann": "--role admin"}) as broker:
        (broker.directory / "nginx.conf").write_text(NGINX_CONFIG.format(broker=broker, http=http, grpc=grpc))
        with subprocess.Popen([nginx, "-p", broker.directory, "-c", "nginx.conf", "-e", "stderr"]) as process:
            try:
                eventually("the start of nginx", lambda: is_listening(http) and is_listening(grpc))
                yield broker, http, grpc
            finally:
                process.terminate()


@suite.check("wrong passwords are counted for the client of a trusted proxy, not for the proxy")
def wrong_passwords():
    with behind_nginx("--trusted-proxies", "127.0.0.1") as (broker, proxy, grpc_proxy):

        def log_in(address, path, source, password, invented="203.0.113.1"):
            body = {"name": "ann", "password": password}
            return Http(address, source=source).request("POST", path, body, {"x-forwarded-for": invented}).status

        # Neither through the proxy nor directly does a client escape the delay by inventing addresses.
        for address, path, source in [
            (proxy, "/mill/console/session", "127.0.0.2"),
            (broker.http, "/console/session", "127.0.0.3"),
        ]:
            statuses = (log_in(address, path, source, f"wrong {number}", f"203.0.113.{number}") for number in range(1, 20))
            expect(429 in statuses, f"{source} is never delayed")
        expect(log_in(proxy, "/mill/console/session", "127.0.0.4", PASSWORD) == 204, "another client is delayed")

        wrong = basic("ann", "wrong")
        Http(proxy, wrong, source="127.0.0.5").get("/mill/v2/topology", 401)
        # The gRPC client is on the proxy's address, so it plays a second proxy.
        with Client(grpc_proxy, metadata=[*wrong.items(), ("x-forwarded-for", "198.51.100.7")]) as client:
            expect_refused("UNAUTHENTICATED", [], client.raw, "Topology", b"")
        for client in ("127.0.0.2", "127.0.0.3", "127.0.0.5", "198.51.100.7"):
            eventually(f"{client} is logged", lambda client=client: f"address={client}" in broker.log())
        expect("address=127.0.0.1" not in broker.log(), broker.log())


@suite.check("the console changes something behind nginx without TLS, and other sites do not")
def console():
    with behind_nginx("--console-host", "flows.example", "--trusted-proxies", "127.0.0.1") as (_, proxy, _):
        for prefix, host, page, expected in [
            ("plain", "flows.example", "flows.example", 200),
            ("plain", "flows.example", "other.example", 403),
            ("mill", "unlisted.example:8080", "unlisted.example:8080", 200),
            ("mill", "unlisted.example:8080", "other.example", 403),
        ]:
            headers = {"host": host, "origin": f"http://{page}", **basic("root")}
            path, body = f"/{prefix}/v2/signals/broadcast", {"signalName": "a"}
            status = Http(proxy, source="127.0.0.2").request("POST", path, body, headers).status
            expect(status == expected, f"{page} at {host}/{prefix}: {status}")


class Recorder(http.server.BaseHTTPRequestHandler):
    """A provider that responds as Entra ID v1 does, and a proxy and an S3 endpoint that refuse everything."""

    def respond(self, status, document):
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_CONNECT(self):
        self.server.requests.append(self.path)
        self.respond(403, {})

    def do_GET(self):
        self.server.requests.append(self.path)
        url = self.server.url
        if self.path != "/.well-known/openid-configuration":
            return self.respond(403, {})
        endpoints = {"token_endpoint": f"{url}/token", "device_authorization_endpoint": f"{url}/device"}
        self.respond(200, {"issuer": url, "jwks_uri": f"{url}/keys", **endpoints})

    do_HEAD = do_GET

    def do_POST(self):
        form = self.rfile.read(int(self.headers["content-length"])).decode()
        self.server.requests.append(dict(urllib.parse.parse_qsl(form)))
        device = {"device_code": "d", "user_code": "u", "verification_url": self.server.url, "interval": "1"}
        self.respond(200, {"expires_in": "3599"} | (device if self.path == "/device" else {"access_token": "t"}))

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def recorder():
    with http.server.ThreadingHTTPServer(("127.0.0.1", free_port()), Recorder) as server:
        server.requests, server.url = [], f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def environment(home, **more):
    """Has no proxies, credentials or profile of this machine."""
    return {"PATH": os.environ["PATH"], "HOME": str(home), **more}


@suite.check("`tidemill` sends a scope, and reads durations that are strings")
def scope():
    with recorder() as provider, Broker(partitions=1) as broker:
        settings = {"TIDEMILL_ADDRESS": broker.grpc, "TIDEMILL_HTTP_ADDRESS": broker.http}
        settings = environment(broker.directory, TIDEMILL_ISSUER=provider.url, **settings)
        secret = {"TIDEMILL_CLIENT_SECRET": "dummy"}
        for arguments, more, expected, code in [
            (["status"], secret | {"TIDEMILL_SCOPE": "api://a/.default"}, "api://a/.default", 0),
            (["status", "--scope", "a b"], secret, "a b", 0),
            (["resolve", "1", "--scope", "1", "--variables", "{}", "--token-scope", "c"], secret, "c", 1),
            (["login", "--scope", "offline_access"], {}, "openid offline_access", 0),
        ]:
            provider.requests.clear()
            done = tidemill(*arguments, env=settings | more, check=False)
            scopes = [form.get("scope") for form in provider.requests if isinstance(form, dict)]
            expect(done.returncode == code and expected in scopes, f"{arguments}: {scopes} {done.stderr}")


@suite.check("the broker, `tidemill` and the S3 client follow the same proxy variables")
def outbound():
    with recorder() as target, recorder() as proxy:
        s3 = {"AWS_ENDPOINT_URL": target.url, "AWS_REGION": "us-east-1"}
        s3 |= {"AWS_ACCESS_KEY_ID": "dummy", "AWS_SECRET_ACCESS_KEY": "dummy"}
        broker = Broker(partitions=1, flags=["--auth", "oidc", "--oidc-issuer", target.url, "--oidc-audience", "a"])
        addresses = ["--address", broker.grpc, "--http-address", broker.http]
        commands = [
            [*broker.command()[1:], "--rest-addr", broker.rest],
            ["login", "--issuer", target.url, *addresses],
            ["backup", "list", "--backup-store", "s3://bucket/prefix"],
        ]
        for variables, expected in [
            ({"http_proxy": proxy.url, "no_proxy": "192.0.2.0/24"}, proxy),
            ({"http_proxy": proxy.url, "no_proxy": "a.example, 127.0.0.0/8"}, target),
            ({"HTTPS_PROXY": proxy.url}, target),
        ]:
            for command in commands:
                settings = environment(broker.directory, **s3, **variables)
                # Requests of the previous process may still arrive, so only the expected server is examined.
                expected.requests.clear()
                with broker.spawn(*command, env=settings) as run:
                    try:
                        eventually(f"a request of {command[0]} with {variables}", lambda it=expected: it.requests)
                    finally:
                        run.kill()
        broker.close()


if __name__ == "__main__":
    sys.exit(suite.main())

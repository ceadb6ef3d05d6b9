"""Host names: /etc/hosts, resolv.conf and misbehaving name servers, compared with glibc's `getent ahosts`.

  python -m tests.broker.name_lookups [WORD...]

It runs in private network and mount namespaces, with its own /etc and name servers. A REST task calls each name, and the
HTTP server reports which of its addresses was called.
"""

import contextlib
import errno
import http.server
import json
import os
import pathlib
import shutil
import socket
import socketserver
import subprocess
import sys
import threading
import time

import dns.flags
import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset

from tests.broker.machine_limits import deny_ipv6
from tests.broker.rest_connector import Tasks, connectors
from tests.harness import (
    ROOT,
    TIMEOUT_SECONDS,
    Api,
    Broker,
    Cluster,
    Skipped,
    Suite,
    contains,
    eventually,
    expect,
    free_port,
    require,
    same,
    temporary_directory,
)

suite = Suite("name_lookups")
ETC = pathlib.Path("/etc")
FIRST, SECOND, THIRD, CLOSED = (f"127.0.53.{number}" for number in (1, 2, 3, 4))
LOCAL = "127.0.0.1"
# Addresses of the HTTP server.
A, B, C, V6 = "127.0.1.1", "127.0.1.2", "127.0.1.3", "::1"
WARNING = "cannot resolve a host name"


class NameServer:
    """Serves `names` over UDP and TCP. Each has a list of addresses, or the name of which it is an alias.

    `fault` gets the name, the type and the protocol of a query, and returns None, "drop", "truncate", "no recursion" or an error code.
    """

    def __init__(self, address, names, fault=lambda *_: None):
        self.names, self.fault, self.queries = names, fault, []

        class Tcp(socketserver.ThreadingTCPServer):
            address_family = socket.AF_INET6 if ":" in address else socket.AF_INET
            allow_reuse_address = daemon_threads = True

        class Udp(socketserver.UDPServer):
            address_family = Tcp.address_family

        self.servers = [Udp((address, 53), self.serve_udp), Tcp((address, 53), self.serve_tcp)]
        for server in self.servers:
            threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for server in self.servers:
            server.shutdown()
            server.server_close()

    def serve_udp(self, request, client, _):
        if response := self.respond(request[0], "udp"):
            request[1].sendto(response, client)

    def serve_tcp(self, connection, *_):
        with contextlib.suppress(ConnectionError), connection.makefile("rb") as stream:
            while length := stream.read(2):
                if response := self.respond(stream.read(int.from_bytes(length)), "tcp"):
                    connection.sendall(len(response).to_bytes(2) + response)

    def respond(self, data, protocol):
        query = dns.message.from_wire(data)
        response, (question,) = dns.message.make_response(query, recursion_available=True), query.question
        name, kind = question.name.to_text(omit_final_dot=True).lower(), dns.rdatatype.to_text(question.rdtype)
        self.queries.append((name, kind, protocol))
        match self.fault(name, kind, protocol):
            case "drop":
                return None
            case "truncate":
                response.flags |= dns.flags.TC
            case "no recursion":
                response.flags &= ~dns.flags.RA
            case None:
                while isinstance(target := self.names.get(name), str):
                    response.answer.append(dns.rrset.from_text(f"{name}.", 3600, "IN", "CNAME", f"{target}."))
                    name = target
                if target is None:
                    response.set_rcode(dns.rcode.NXDOMAIN)
                elif addresses := [it for it in target if kind == ("AAAA" if ":" in it else "A")]:
                    response.answer.append(dns.rrset.from_text(f"{name}.", 3600, "IN", kind, *addresses))
            case code:
                response.set_rcode(dns.rcode.from_text(code))
        return response.to_wire(max_size=65535)


class Echo(http.server.ThreadingHTTPServer):
    """Listens on all addresses, and responds with the one that was called. It keeps no connection open."""

    address_family = socket.AF_INET6

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):  # noqa: N802
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"address": self.connection.getsockname()[0].removeprefix("::ffff:")}).encode())

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("::", 0), self.Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_bind(self):
        """The base class would look up the host's name."""
        self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        socketserver.TCPServer.server_bind(self)

    def called_by(self, broker, name, timeout_seconds=50):
        """The address that a REST task reaches under this name, or None if it fails."""
        headers = {"resultExpression": "={address: body.address}", "errorExpression": "=if error = null then null else ignoreError({address: null})"}
        inputs = {"url": f"http://{name}:{self.server_address[1]}/", "connectionTimeoutInSeconds": str(timeout_seconds)}
        return Tasks(broker).run(inputs, headers)["address"]


def enter_namespaces(name, module):
    """Runs `module` again in private network and mount namespaces, where this function returns."""
    if os.environ.get("TEST_NAMESPACES") == module:
        subprocess.run([require("ip"), "link", "set", "lo", "up"], check=True)
        return
    command = ["unshare", "--net", "--mount", *(["--map-root-user"] if os.geteuid() else [])]

    def probe():
        if subprocess.run([require("unshare"), *command[1:], require("ip"), "link", "set", "lo", "up"], capture_output=True).returncode:
            raise Skipped("this user cannot create network and mount namespaces")

    preparation = Suite(name)
    if not preparation.one("private namespaces", probe):
        sys.exit(preparation.tally())
    environment = {key: value for key, value in os.environ.items() if key not in ("LOCALDOMAIN", "RES_OPTIONS", "HOSTALIASES")}
    os.chdir(ROOT)
    os.execvpe("unshare", [*command, sys.executable, "-m", module, *sys.argv[1:]], environment | {"TEST_NAMESPACES": module})


def replace_etc(directory):
    """A bind mount of single files could not remove them. It also hides glibc's caching daemon."""
    for name in ("ld.so.cache", "passwd", "ssl/certs/ca-certificates.crt"):
        if (ETC / name).exists():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(ETC / name, directory / name)
    (directory / "nsswitch.conf").write_text("hosts: files dns\n")
    (directory / "host.conf").write_text("multi on\n")
    subprocess.run(["mount", "--no-mtab", "--bind", directory, ETC], check=True)
    if os.path.exists("/var/run/nscd"):
        subprocess.run(["mount", "--no-mtab", "-t", "tmpfs", "tmpfs", "/var/run/nscd"], check=True)


def configure(*lines, servers=(FIRST,), hosts=""):
    (ETC / "hosts").write_text(hosts)
    (ETC / "resolv.conf").write_text("\n".join([*(f"nameserver {it}" for it in servers), "options timeout:1", *lines, ""]))


def by_glibc(name):
    found = subprocess.run([require("getent"), "ahosts", name], capture_output=True, text=True)
    expect(found.returncode in (0, 2), found.stderr)
    return {line.split()[0] for line in found.stdout.splitlines()}


def resolves(name, address):
    """The broker must call this address, and glibc must find no other. None stands for a failure."""
    same({"broker": echo.called_by(broker, name), "glibc": by_glibc(name)}, {"broker": address, "glibc": {address} - {None}})


@suite.check("/etc/hosts has priority over the DNS and its search domains")
def hosts_file():
    configure("search corp.test", hosts=f"{A} listed.test Alias # comment.test\n{V6} six.test\n")
    names = {name: [B] for name in ("listed.test", "alias.corp.test", "six.test", "comment.test")}
    with NameServer(FIRST, names) as server:
        for name, address in {"listed.test": A, "alias": A, "six.test": V6}.items():
            resolves(name, address)
        same(server.queries, [])
        resolves("comment.test", B)


@suite.check("search domains are tried in their order, except for an absolute name")
def search_domains():
    with NameServer(FIRST, {"both.one.test": [A], "both.two.test": [B], "last.two.test": [B], "bare": [C], "empty.one.test": [], "empty.two.test": [B]}):
        configure("search one.test two.test")
        for name, address in {"both": A, "last": B, "bare": C, "empty": B, "both.": None, "absent": None}.items():
            resolves(name, address)
        configure("domain two.test")
        resolves("both", B)
        configure("domain two.test", "search one.test")
        resolves("both", A)


@suite.check("ndots decides whether the search domains come first")
def ndots():
    with NameServer(FIRST, {"api.shop": [A], "api.shop.corp.test": [B], "only.shop.corp.test": [C], "outside.test": [A]}):
        configure("search corp.test")
        resolves("api.shop", A)
        resolves("only.shop", C)
        configure("search corp.test", "options ndots:5")
        for name, address in {"api.shop": B, "api.shop.": A, "outside.test": A}.items():
            resolves(name, address)


@suite.check("the first name server decides, even that a name does not exist")
def server_order():
    with NameServer(FIRST, {"api.test": [A]}), NameServer(SECOND, {"api.test": [B], "second.test": [B]}) as second:
        configure(servers=[FIRST, SECOND])
        for _ in range(5):
            resolves("api.test", A)
        resolves("second.test", None)
        same(second.queries, [])
        configure(servers=[SECOND, FIRST])
        resolves("api.test", B)


@suite.check("a dead name server is skipped, and only three are used")
def dead_servers():
    with NameServer(FIRST, {}, lambda *_: "drop"), NameServer(SECOND, {"api.corp.test": [B], "api": [C]}):
        for servers in ([CLOSED, SECOND], [FIRST, SECOND], [CLOSED, FIRST, SECOND]):
            configure("search corp.test", servers=servers)
            resolves("api", B)
        configure(servers=[CLOSED, "127.0.53.5", "127.0.53.6", SECOND])
        resolves("api", None)


@suite.check("stopped and silent name servers do not use up the timeout of a request")
def dead_servers_and_timeouts():
    with NameServer(FIRST, {}, lambda *_: "drop"), NameServer(SECOND, {}, lambda *_: "drop"), NameServer(THIRD, {"api.corp.test": [C]}):
        for dead in ([CLOSED], [CLOSED, "127.0.53.5"], [FIRST], [FIRST, SECOND], [CLOSED, FIRST]):
            configure("search one.test two.test corp.test", "options timeout:30", servers=[*dead, THIRD])
            same((dead, echo.called_by(broker, "api", timeout_seconds=25)), (dead, C))


@suite.check("a slow name server is heard if the next one does not know the name")
def slow_server():
    configure("options timeout:30 no-aaaa", servers=[FIRST, SECOND])
    with NameServer(FIRST, {"api.test": [A]}, lambda *_: time.sleep(1.5)), NameServer(SECOND, {}):
        resolves("api.test", A)


@suite.check("a name server without recursion is skipped")
def no_recursion():
    configure(servers=[FIRST, SECOND])
    with NameServer(FIRST, {}, lambda *_: "no recursion"), NameServer(SECOND, {"api.test": [B]}):
        resolves("api.test", B)


@suite.check("a candidate without a response excludes later search domains, but no other candidate")
def lost_candidate():
    configure("search one.test two.test", "options attempts:1")
    names = {"api.shop.two.test": [A], "bare": [B], "later.two.test": [C]}
    with NameServer(FIRST, names, lambda name, *_: "drop" if name in ("api.shop", "bare.one.test", "later.one.test") else None):
        for name, address in {"api.shop": A, "bare": B, "later": None}.items():
            resolves(name, address)


@suite.check("SERVFAIL and REFUSED lead to the next name server")
def failing_servers():
    with NameServer(FIRST, {}, lambda *_: "SERVFAIL"), NameServer(SECOND, {}, lambda *_: "REFUSED"), NameServer(THIRD, {"api.test": [C]}):
        configure(servers=[FIRST, SECOND, THIRD])
        resolves("api.test", C)
        configure(servers=[FIRST, SECOND])
        resolves("api.test", None)


@suite.check("SERVFAIL for a search domain leads to the next domain")
def failing_domain():
    configure("search broken.test corp.test")
    with NameServer(FIRST, {"api.corp.test": [A]}, lambda name, *_: "SERVFAIL" if name.endswith(".broken.test") else None):
        resolves("api", A)


@suite.check("SERVFAIL for a search domain leads to the next name server before the next domain")
def failing_domain_of_one_server():
    configure("search one.test two.test", servers=[FIRST, SECOND])
    names = {"api.one.test": [A], "api.two.test": [B], "only.one.test": [A]}
    with NameServer(FIRST, names, lambda name, *_: "SERVFAIL" if name.endswith(".one.test") else None), NameServer(SECOND, names):
        resolves("api", A)
        resolves("only", A)


@suite.check("an IPv4 address is found although AAAA queries are dropped or fail")
def dropped_aaaa():
    configure()
    for fault in ("drop", "SERVFAIL", "NXDOMAIN"):
        with NameServer(FIRST, {"api.test": [A]}, lambda _, kind, __, fault=fault: fault if kind == "AAAA" else None):
            resolves("api.test", A)


@suite.check("the search continues although AAAA queries are dropped, and no-aaaa sends none")
def dropped_aaaa_in_search():
    with NameServer(FIRST, {"api.two.test": [A]}, lambda _, kind, __: "drop" if kind == "AAAA" else None) as server:
        configure("search one.test two.test", "options no-aaaa")
        resolves("api", A)
        same({kind for _, kind, _ in server.queries}, {"A"})
        configure("search one.test two.test")
        resolves("api", A)


@suite.check("the next name server is asked for an IPv6 address if the first one fails only that query")
def failing_aaaa():
    configure(servers=[FIRST, SECOND])
    names = {"six.test": [V6]}
    with NameServer(FIRST, names, lambda _, kind, __: "SERVFAIL" if kind == "AAAA" else None), NameServer(SECOND, names):
        same(echo.called_by(broker, "six.test"), V6)


@suite.check("a UDP response may exceed 512 bytes")
def large_datagram():
    configure()
    many = [f"127.0.2.{number}" for number in range(1, 41)]
    with NameServer(FIRST, {"many.test": many}, lambda _, __, protocol: "drop" if protocol == "tcp" else None):
        expect(echo.called_by(broker, "many.test") in many, "no address was found")
        same(by_glibc("many.test"), set(many))


@suite.check("use-vc sends queries only over TCP")
def only_tcp():
    configure("options use-vc")
    with NameServer(FIRST, {"api.test": [A]}, lambda _, __, protocol: "drop" if protocol == "udp" else None) as server:
        resolves("api.test", A)
        same({protocol for *_, protocol in server.queries}, {"tcp"})


@suite.check("a truncated response is requested again over TCP")
def truncation():
    configure()
    many = [f"127.0.2.{number}" for number in range(1, 201)]
    with NameServer(FIRST, {"many.test": many}, lambda _, __, protocol: "truncate" if protocol == "udp" else None) as server:
        expect(echo.called_by(broker, "many.test") in many, "no address was found")
        expect(("many.test", "A", "tcp") in server.queries, server.queries)
        same(by_glibc("many.test"), set(many))


@suite.check("CNAME records are followed")
def aliases():
    configure("search corp.test")
    with NameServer(FIRST, {"www.corp.test": "edge.cdn.test", "edge.cdn.test": "host.cdn.test", "host.cdn.test": [A], "dangling.test": "gone.test"}):
        resolves("www", A)
        resolves("dangling.test", None)


@suite.check("a name and a name server can have only IPv6, and an address without a route is not used")
def ipv6():
    configure(servers=[V6])
    with NameServer(V6, {"six.test": [V6], "routed.test": ["192.0.2.1", V6]}):
        resolves("six.test", V6)
        same(echo.called_by(broker, "routed.test"), V6)


@suite.check("without resolv.conf, or without a server in it, the local name server is used")
def missing_files():
    with NameServer(LOCAL, {"api.test": [A], "api.corp.test": [B]}):
        configure("search corp.test", servers=[])
        resolves("api", B)
        for name in ("resolv.conf", "hosts"):
            (ETC / name).unlink()
            resolves("api.test", A)


@suite.check("lines of resolv.conf that are unknown or invalid are ignored")
def unusual_lines():
    with NameServer(FIRST, {"api.corp.test": [A]}):
        for line in ("; comment", "options edns0 trust-ad single-request-reopen future:1", "lookup file bind", "nameserver invalid",
                     "nameserver fe80::1%lo", "sortlist 10.0.0.0/255.0.0.0", "options ndots:x", "search corp.test ."):
            configure("search corp.test", line)
            same((line, echo.called_by(broker, "api"), by_glibc("api")), (line, A, {A}))


@suite.check("an invalid search domain does not prevent other lookups")
def invalid_domain():
    with NameServer(FIRST, {"api.corp.test": [A]}):
        configure("search corp.test a..b")
        resolves("api.corp.test", A)
        resolves("api", A)


@suite.check("changed files and records apply to the next lookup")
def changes():
    with NameServer(FIRST, {}) as first, NameServer(SECOND, {"api.test": [C]}):
        configure()
        resolves("api.test", None)
        for address in (A, B):
            first.names["api.test"] = [address]
            resolves("api.test", address)
        configure(servers=[SECOND])
        resolves("api.test", C)
        configure(hosts=f"{A} api.test\n")
        resolves("api.test", A)


@suite.check("a failed lookup is logged with its reason, once per name")
def warnings():
    configure()
    faults = {"silent.test": "drop", "failing.test": "SERVFAIL"}
    with NameServer(FIRST, {"good.test": [A]}, lambda name, *_: faults.get(name)):
        for name in ("typo.test", "typo.test", "silent.test", "failing.test", "good.test"):
            same(echo.called_by(broker, name), A if name == "good.test" else None)
    for name, reason in {"typo.test": "it does not exist", "silent.test": f"{FIRST} does not respond", "failing.test": f"name server {FIRST}"}.items():
        lines = broker.log_lines(WARNING, name)
        same(len(lines), 1)
        contains(lines[0], "WARN", reason)
    same(broker.log_lines(WARNING, "good.test"), [])


@suite.check("failed lookups are logged for at most 100 names per minute")
def many_warnings():
    configure()
    with NameServer(FIRST, {"good.test": [A]}), Broker(partitions=1, flags=connectors()) as fresh:
        started = time.monotonic()
        for number in range(105):
            same(echo.called_by(fresh, f"typo-{number}.test"), None)
        count, minutes = len(fresh.log_lines(WARNING)), (time.monotonic() - started) // 60
        expect(100 <= count <= 100 * (minutes + 1), f"{count} warnings")
        same(echo.called_by(fresh, "good.test"), A)


@suite.check("a broker listens on 0.0.0.0 instead of [::] if the kernel lacks IPv6")
def without_ipv6():
    port = free_port()
    fresh = Broker(partitions=1, flags=["--metrics-addr", f"[::]:{port}"])
    fresh.popen = {"preexec_fn": deny_ipv6()}
    with fresh, socket.socket(socket.AF_INET6) as client:
        Api(f"{A}:{port}").get("/health")
        same(client.connect_ex((V6, port)), errno.ECONNREFUSED)


@suite.check("the command line resolves names, with LOCALDOMAIN and RES_OPTIONS")
def command_line():
    configure("search other.test")
    port = broker.grpc.split(":")[1]
    with NameServer(FIRST, {"broker.test": [LOCAL], "broker.eu": [A], "broker.eu.corp.test": [LOCAL]}):

        def status(name, **variables):
            environment = {"TIDEMILL_ADDRESS": f"{name}:{port}"} | variables
            return broker.run("status", environment=environment, check=False)

        same(status("broker.test").returncode, 0)
        same(status("broker.eu", LOCALDOMAIN="corp.test", RES_OPTIONS="ndots:2").returncode, 0)
        failed = status("absent.test")
        expect(failed.returncode > 0, failed)
        contains(failed.stderr, "absent.test")


@suite.check("a broker ends its wait for a quorum when its name is deleted, but not in an outage or if only its peers know the name")
def deleted_name():
    def problems(broker):
        return broker.log_lines("does not resolve, so other brokers")

    configure()
    (ETC / "other.conf").write_text(f"nameserver {SECOND}\n")
    names = {f"broker{number}.test": [LOCAL] for number in range(3)}
    with (
        NameServer(FIRST, names) as server,
        NameServer(SECOND, names | {"broker1.test": None}),
        Cluster(partitions=1, flags=["--stop-patience-seconds", 3600], start=False) as cluster,
    ):
        first, second, third = cluster.brokers
        for name, broker in zip(names, cluster.brokers, strict=True):
            broker.membership["--advertised-peer-addr"] = broker.membership["--peer-addr"].replace(LOCAL, name)
        second.prefix = ["unshare", "--mount", "sh", "-c", 'mount --no-mtab --bind /etc/other.conf /etc/resolv.conf && exec "$@"', "sh"]
        cluster.start()
        cluster.wait_for_leaders()
        eventually("the unknown name", lambda: problems(second))
        third.stop()
        cluster.wait_for_leaders([first, second])
        for broker in (first, second):
            broker.process.terminate()
        eventually("the delays", lambda: first.log_lines("delaying the shutdown") and second.log_lines("delaying the shutdown"))
        server.fault = lambda *_: "SERVFAIL"
        eventually("the outage", lambda: problems(first))
        server.fault, server.names = lambda *_: None, {}
        server.queries.clear()
        eventually("the next lookup", lambda: server.queries)
        same([first.process.poll(), second.process.poll()], [None, None])
        same([it.process.wait(TIMEOUT_SECONDS) for it in (first, second)], [0, 0])
        same([len(it.log_lines("host name was deleted")) for it in (first, second)], [1, 0])


if __name__ == "__main__":
    enter_namespaces(suite.name, __spec__.name)
    with temporary_directory() as etc:
        replace_etc(etc)
        echo = Echo()
        with Broker(partitions=1, flags=connectors()) as broker:
            sys.exit(suite.main())

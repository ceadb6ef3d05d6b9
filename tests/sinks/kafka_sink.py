"""The Kafka sink against a real Kafka server.

  python -m tests.sinks.kafka_sink [--rounds N] [--seed N] [--two-brokers] [WORD...]
"""

import argparse
import base64
import contextlib
import functools
import json
import os
import pathlib
import socket
import struct
import sys
import tempfile
import threading
import time
import urllib.parse

from confluent_kafka import admin

from tests.broker.rest_connector import Mock
from tests.harness import PROCESSES, Authority, Broker, Suite, expect, free_address
from tests.harness.certificates import P256
from tests.sinks.exports import (
    add,
    create,
    expected_documents,
    statuses,
    survive_faults,
    wait_for_failure,
    wait_until_exported,
)
from tests.sinks.kafka_server import Server, Topics

suite = Suite("kafka sink")
stack = contextlib.ExitStack()
directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="tidemill-kafka-")))
# SCRAM must escape the name, and Kafka does not normalize the password.
SCRAM_USER, PASSWORD = "team=a,b", "hunter2-\u00e4\u2168"


@functools.cache
def authority():
    return Authority(directory, "ca", P256)


@functools.cache
def kafka():
    """The server that all checks share."""
    certificate, key = authority().sign("server", "127.0.0.1", "IP")
    (directory / "keystore.pem").write_text(key.read_text() + certificate.read_text())
    login = "listener.name.sasl.{}.sasl.jaas.config"
    scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    settings = {
        login.format("plain"): 'org.apache.kafka.common.security.plain.PlainLoginModule required user_app="hunter2" user_slow="hunter2";',
        login.format("scram-sha-256"): scram,
        login.format("scram-sha-512"): scram,
        # Kafka's default validator accepts unsigned tokens, and checks their expiry and their scope.
        login.format("oauthbearer"): "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
                                     'unsecuredLoginStringClaim_sub="kafka" unsecuredValidatorRequiredScope="write";',
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
        "super.users": "User:ANONYMOUS",
        "num.partitions": 2,
        "quota.window.num": 2,
    }
    return stack.enter_context(Server(directory, (authority().pem, directory / "keystore.pem"), settings=settings))


@contextlib.contextmanager
def started(partitions=1):
    with Broker(partitions=partitions, flags=["--sink-dir", str(directory)]) as broker:
        broker.run("deploy", PROCESSES / "straight.bpmn", PROCESSES / "one_task.bpmn")
        yield broker


def sink(listener="LINKED", **settings):
    return {"type": "kafka", "url": kafka().addresses[listener]} | {name.replace("_", "-"): value for name, value in settings.items()}


def with_login(topic, username="app", password="hunter2", mechanism="plain"):
    (directory / f"{topic}.password").write_text(password, encoding="utf-8")
    secret = {"file": f"{directory}/{topic}.password"}
    return sink("SASL", single_topic=topic, ca_file=str(authority().pem), sasl_mechanism=mechanism, username=username, password=secret)


def expect_test_failure(broker, name, settings, *causes):
    add(broker, name, settings)
    status, response = broker.request("POST", f"/sinks/{name}/test")
    expect(status != 200 and any(cause in response for cause in causes) and "hunter2" not in response, f"{name}: {response}")


@suite.check("topics, keys, values and partitions are those of the community exporter, with each compression")
def formats():
    def size(topic):
        return sum(path.stat().st_size for path in kafka().directory.glob(f"data/{topic}-[0-9]/*.log"))

    kinds = {"record_types": ["event", "command", "rejection"]}
    codecs = ("none", "gzip", "snappy")
    with started(partitions=3) as broker:
        for _ in range(3):
            create(broker, "one_task", type="a", text='naïve "東京"\n' * 5000)
            create(broker, "one_task")
        broker.post("/v2/messages/publication", {"name": "m"})
        broker.post("/v2/jobs/activation", {"type": "a", "timeout": 10**6, "maxJobsToActivate": 1})
        add(broker, "default", sink(url=f"{free_address()}, kafka://{kafka().addresses['LINKED']}"))
        for codec in codecs:
            add(broker, codec, sink(single_topic=codec, compression=codec, topic_partitions=4, **kinds))
        for name in ("default", *codecs):
            wait_until_exported(broker, name, 3)
        records = list(broker.records())
        # On a slow machine, a write can fail because a new topic is not ready, and then repeats records of other topics.
        errors = [it["errors"] for it in statuses(broker, "default")]
        kafka().check("zeebe", expected_documents(records), deduplicates=not any(errors))
        topics = kafka().topics("zeebe")
        expect(len(topics) >= 9 and all(len(it) == 2 for it in topics.values()), f"the cluster's defaults apply: {topics}")
        for codec in codecs:
            kafka().check(codec, expected_documents(records, lambda it: True), is_single=True)
            expect(len(kafka().topics(codec)[codec]) == 4, "topic-partitions applies")
        expect(0 < size("gzip") < size("snappy") < size("none") / 2, [size(codec) for codec in codecs])
        expect(kafka().addresses["LINKED"] in json.dumps(broker.post("/sinks/default/test")), "the test names the broker")

        kafka().link.cut()
        create(broker)
        wait_until_exported(broker, "default", 3)
        expect([it["errors"] for it in statuses(broker, "default")] == errors, "a closed idle connection is not an error")
        kafka().check("zeebe", expected_documents(broker.records()), deduplicates=not any(errors))


@suite.check("a record above a topic's limit goes to the dead-letter file, and a large batch is split without duplicates")
def size_limits():
    for name in ("small", "small-deployment", "small-process"):
        kafka().create(name, 1)
    kafka().create("small-process-instance", 1, config={"max.message.bytes": "5000"})
    kafka().create("small-variable", 1, config={"max.message.bytes": "20000"})
    with started() as broker:
        for length in (1, 30_000, 1, 1_200_000, 1):
            create(broker, text="x" * length)
        add(broker, "small", sink(topic_prefix="small"))
        wait_until_exported(broker, "small", 1)
        expected = expected_documents(broker.records())
        letters = [json.loads(line) for line in (broker.data_dir / "sinks/dead-letters/small/1.jsonl").read_text().splitlines()]
        reasons = sorted({it["reason"] for it in letters})
        expect(reasons == [f"cannot write to the topic {name}: MessageTooLarge" for name in ("small-variable", "small")], reasons)
        expect(all(expected.pop((1, it["record"]["position"])) == it["record"] for it in letters), "the letters have the records")
        expect(len(letters) == 3 == statuses(broker, "small")[0]["deadLetters"], statuses(broker, "small"))
        kafka().check("small", expected)


@suite.check("a missing topic or permission stops the sink with its cause, and loses no record")
def topics_and_permissions():
    rule = (admin.ResourceType.TOPIC, "denied", admin.ResourcePatternType.LITERAL, "User:app", "*")
    describe, write = (admin.AclBinding(*rule, it, admin.AclPermissionType.ALLOW) for it in (admin.AclOperation.DESCRIBE, admin.AclOperation.WRITE))
    kafka().admin.create_acls([describe])[describe].result()
    kafka().create("denied", 1)
    with started() as broker:
        create(broker)
        expect_test_failure(broker, "manual", sink(single_topic="manual", create_topics=False), "manual does not exist")
        add(broker, "replicas", sink(single_topic="replicas", replication_factor=3))
        add(broker, "denied", with_login("denied"))
        wait_for_failure(broker, "manual", "create-topics is false")
        wait_for_failure(broker, "replicas", "cannot create the topic replicas: InvalidReplicationFactor")
        wait_for_failure(broker, "denied", "cannot write to the topic denied: TopicAuthorizationFailed")
        expect(not kafka().topics("manual"), "the lookup does not create the topic")
        kafka().create("manual", 1)
        kafka().admin.create_acls([write])[write].result()
        for name in ("manual", "denied"):
            wait_until_exported(broker, name, 1)
            kafka().check(name, expected_documents(broker.records()), is_single=True)


@suite.check("OAuth tokens are requested, shared and checked, and impossible topics fail the test")
def oauth():
    def issue(request):
        form = dict(urllib.parse.parse_qsl(request.body.decode()))
        if form.get("client_secret") != "hunter2":
            return 401, [], {"error": "invalid_client"}
        parts = [{"alg": "none"}, {"sub": "app", "exp": int(time.time()) + 3600, "scope": form["scope"]}]
        token = "".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") + "." for part in parts)
        return 200, [], {"access_token": token, "expires_in": 3600}

    provider = Mock(issue)
    (directory / "client.secret").write_text("hunter2")
    settings = sink("SASL", single_topic="oauth", ca_file=str(authority().pem), sasl_mechanism="oauthbearer", scope="write",
                    token_url=provider.url, client_id="app", client_secret={"file": f"{directory}/client.secret"},
                    sasl_extensions={"logicalCluster": "lkc-1"})
    with started() as broker:
        create(broker)
        add(broker, "oauth", settings)
        wait_until_exported(broker, "oauth", 1)
        broker.run("sinks", "test", "oauth")
        kafka().check("oauth", expected_documents(broker.records()), is_single=True)
        expect(len(provider.requests) == 2, "one token was requested, in the header and then in the body")
        expect_test_failure(broker, "scope", settings | {"scope": "read"}, "rejected the access token")
        expect_test_failure(broker, "client", settings | {"client-secret": {"file": str(authority().pem)}}, "invalid_client")
        expect_test_failure(broker, "replicas", sink(topic_prefix="many", replication_factor=9), "InvalidReplicationFactor")


@suite.check("TLS, client certificates and each SASL mechanism work, and wrong credentials are reported")
def security():
    for mechanism in (admin.ScramMechanism.SCRAM_SHA_256, admin.ScramMechanism.SCRAM_SHA_512):
        change = admin.UserScramCredentialUpsertion(SCRAM_USER, admin.ScramCredentialInfo(mechanism, 4096), PASSWORD.encode(), os.urandom(16))
        kafka().admin.alter_user_scram_credentials([change])[SCRAM_USER].result()
    certificate, key = authority().sign("client", "client")
    key.write_text(key.read_text(), encoding="utf-16")
    trust = {"ca_file": str(authority().pem)}
    working = {
        "plain": with_login("plain"),
        "sha256": with_login("sha256", SCRAM_USER, PASSWORD, "scram-sha-256"),
        "sha512": with_login("sha512", SCRAM_USER, PASSWORD, "SCRAM-SHA-512"),
        "mutual": sink("MUTUAL", single_topic="mutual", cert_file=str(certificate), key_file=str(key), **trust),
    }
    with started() as broker:
        create(broker)
        for name, settings, *causes in (
            ("untrusted", sink("MUTUAL", tls=True), "invalid peer certificate"),
            ("no-certificate", sink("MUTUAL", **trust), "TLS settings"),
            ("no-key", working["mutual"] | {"key-file": str(certificate)}, "no unencrypted private key"),
            ("no-tls", sink("SASL"), "TLS settings"),
            ("no-login", sink("SASL", **trust), "may require SASL"),
            ("no-sasl", {name: it for name, it in with_login("a").items() if name != "ca-file"} | sink(), "does not accept SASL"),
            ("wrong", with_login("wrong", password="hunter2!"), "rejected the credentials"),
        ):
            expect_test_failure(broker, name, settings, *causes)
            broker.post(f"/sinks/{name}/remove")
        expect_test_failure(broker, "rotated", with_login("rotated", SCRAM_USER, "hunter2", "scram-sha-512"), "rejected the credentials")
        (directory / "rotated.password").write_text(PASSWORD, encoding="utf-8")
        for name, settings in working.items():
            add(broker, name, settings)
        for name in (*working, "rotated"):
            wait_until_exported(broker, name, 1)
            kafka().check(name, expected_documents(broker.records()), is_single=True)
        expect("hunter2" not in broker.log(), "the log has no password")


@suite.check("a quota slows the sink down, but causes no duplicates")
def quota():
    kafka().limit_rate("slow", 100_000)
    with started() as broker:
        for _ in range(2):
            create(broker, text="x" * 100_000)
        add(broker, "slow", with_login("slow", "slow"))
        wait_until_exported(broker, "slow", 1)
        create(broker)
        wait_until_exported(broker, "slow", 1)
        kafka().check("slow", expected_documents(broker.records()), is_single=True)


@suite.check("invalid settings and servers that are not Kafka cause clear errors")
def invalid():
    def serve(response):
        def run():
            while True:
                with contextlib.suppress(OSError), listener.accept()[0] as connection:
                    connection.recv(1000)
                    connection.sendall(response)
                    connection.recv(1000)

        listener = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=run, daemon=True).start()
        return {"type": "kafka", "url": f"127.0.0.1:{listener.getsockname()[1]}"}

    valid, login = {"type": "kafka", "url": free_address()}, {"username": "a", "password": {"env": "SINK_A"}}
    urls = ("", f"{valid['url']},", "127.0.0.1:0", "127.0.0.1:99999", "ssl://127.0.0.1:1", "a:hunter2@127.0.0.1:1")
    urls += ("::1", "::1:9092", "[::1]9092")
    cases = [
        *(({"url": url}, "HOST:PORT") for url in urls),
        ({"single-topic": "a b"}, "single-topic must be"),
        ({"topic-prefix": ".."}, "topic-prefix must be"),
        ({"single-topic": "a", "topic-prefix": "b"}, "cannot be combined"),
        ({"topic-partitions": 0}, "topic-partitions"),
        ({"create-topics": False, "replication-factor": 3}, "require create-topics"),
        ({"compression": "zstd"}, "snappy"),
        ({"tls": False, "ca-file": "a"}, "require tls"),
        ({"cert-file": "a"}, "together"),
        ({"cert-file": "a", "key-file": "../a"}, "--sink-dir"),
        (login, "together"),
        (login | {"sasl-mechanism": "gssapi"}, "scram-sha-512"),
        (login | {"sasl-mechanism": "plain", "password": "hunter2"}, "cannot be given directly"),
    ]
    with started() as broker:
        for settings, cause in cases:
            status, response = broker.request("POST", "/sinks/a", valid | settings)
            expect(status == 400 and cause in response and "hunter2" not in response, f"{settings}: {status} {response}")
        expect_test_failure(broker, "down", valid, "refused")
        expect_test_failure(broker, "http", serve(b"HTTP/1.1 400 Bad Request\r\n\r\n"), "not a valid Kafka message")
        expect_test_failure(broker, "corrupt", serve(struct.pack(">iihi", 10, 1, 0, 2**31 - 1)), "not a valid Kafka message")
        expect_test_failure(broker, "old", serve(struct.pack(">iihi", 10, 1, 0, 0)), "does not support version 4 of Metadata")
        expect_test_failure(broker, "stalled", serve(struct.pack(">i", 10)), "did not respond in time")


@suite.check("no record is lost or reordered under random faults")
def random_faults():
    return survive_faults([Topics(kafka(), "faults")], options.rounds, options.seed)


def two_brokers():
    with Server(directory, joins=kafka()) as second, started() as broker:
        kafka().create("pair-process-instance", 1, replica_assignment=[[2, 1]])
        kafka().create("pair-variable", 1, replica_assignment=[[1, 2]])
        # The only bootstrap server is the one that fails.
        add(broker, "pair", sink(url=second.addresses["LINKED"], topic_prefix="pair", replication_factor=2))
        create(broker, a=1)
        wait_until_exported(broker, "pair", 1)
        kafka().check("pair", expected_documents(broker.records()))
        second.kill()
        create(broker, a=2)
        wait_until_exported(broker, "pair", 1)
        kafka().check("pair", expected_documents(broker.records()), deduplicates=False)


parser = argparse.ArgumentParser()
parser.add_argument("--rounds", type=int, default=3)
parser.add_argument("--seed", type=int, default=52, help="the default causes three different faults")
parser.add_argument("--two-brokers", action="store_true", help="also test a failover between two Kafka brokers")
parser.add_argument("words", nargs="*")
options = parser.parse_args()
if options.two_brokers:
    suite.check("topics with different leaders are written, also after one of two Kafka brokers fails")(two_brokers)
with stack:
    sys.exit(suite.main(only=options.words))

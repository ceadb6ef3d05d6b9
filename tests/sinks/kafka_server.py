"""A real Kafka server on loopback, and a reader that is based on librdkafka."""

import collections
import contextlib
import json
import pathlib
import shutil
import socket
import struct
import subprocess

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.harness import TARGET, TIMEOUT_SECONDS, Skipped, eventually, expect, free_port
from tests.sinks.exports import Link, check_documents, expected_documents

LIBRARIES = TARGET / "tools" / "kafka"
# These options reduce the CPU time of a start.
QUICK_JVM = ["-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
# The value types that have their own topic in the reference configuration of the community exporter.
OWN_TOPIC = """deployment deployment-distribution error incident job job-batch message message-subscription process
    process-event process-instance process-instance-result process-message-subscription timer variable""".split()


def topic_of(record, prefix):
    name = record["valueType"].lower().replace("_", "-")
    if name == "message-start-event-subscription":
        return f"{prefix}-message-subscription-start-event"
    return f"{prefix}-{name}" if name in OWN_TOPIC else prefix


class Server:
    """A broker that is also the controller, unless it `joins` another one.

    The listener DIRECT is for the test's own clients, and `link` can cut the connections to LINKED. With `tls`, which is
    a CA certificate and a file with the server's key and certificate, SASL requires a login and MUTUAL a certificate.
    """

    def __init__(self, directory, tls=None, joins=None, jvm=QUICK_JVM, settings=None):
        if not shutil.which("java") or not any(LIBRARIES.glob("kafka_*.jar")):
            raise Skipped("Kafka needs Java and `./test install/kafka`")
        self.node = 2 if joins else 1
        self.directory, self.jvm, self.process = pathlib.Path(directory) / f"kafka{self.node}", jvm, None
        protocols = {"DIRECT": "PLAINTEXT", "LINKED": "PLAINTEXT"} | ({"SASL": "SASL_SSL", "MUTUAL": "SSL"} if tls else {})
        self.ports = {name: free_port() for name in [*protocols, *([] if joins else ["CONTROLLER"])]}
        self.link = Link(self.ports["LINKED"])
        advertised = {name: self.ports[name] for name in protocols} | {"LINKED": self.link.port}
        self.addresses = {name: f"127.0.0.1:{port}" for name, port in advertised.items()}
        self.properties = {
            "process.roles": "broker" if joins else "broker,controller",
            "node.id": self.node,
            "log.dirs": self.directory / "data",
            "listeners": ",".join(f"{name}://127.0.0.1:{port}" for name, port in self.ports.items()),
            "advertised.listeners": ",".join(f"{name}://{address}" for name, address in self.addresses.items()),
            "listener.security.protocol.map": ",".join(map(":".join, (protocols | {"CONTROLLER": "PLAINTEXT"}).items())),
            "inter.broker.listener.name": "DIRECT",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"1@127.0.0.1:{(joins or self).ports['CONTROLLER']}",
            "num.network.threads": 1,
            "log.cleaner.dedupe.buffer.size": 2 << 20,
            "log.segment.delete.delay.ms": 0,
            # Consumers look for a coordinator, which creates this topic.
            "offsets.topic.num.partitions": 1,
            "offsets.topic.replication.factor": 1,
            **(settings or {}),
        }
        if tls:
            self.properties |= {
                "ssl.truststore.type": "PEM",
                "ssl.truststore.location": tls[0],
                "ssl.keystore.type": "PEM",
                "ssl.keystore.location": tls[1],
                "listener.name.mutual.ssl.client.auth": "required",
                "listener.name.sasl.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
            }

    def java(self, *arguments):
        with (self.directory / "log").open("ab") as log:
            command = ["java", *self.jvm, "-cp", f"{LIBRARIES}/*", *arguments]
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory)

    def log(self):
        return (self.directory / "log").read_text(errors="replace")[-3000:]

    def __enter__(self):
        self.directory.mkdir()
        (self.directory / "server.properties").write_text("".join(f"{name}={value}\n" for name, value in self.properties.items()))
        formatting = self.java("kafka.tools.StorageTool", "format", "-t", "dGlkZW1pbGwtc2lua3MtMQ", "-c", "server.properties")
        expect(formatting.wait() == 0, self.log())
        self.client_settings = {"bootstrap.servers": self.addresses["DIRECT"], "log_level": 0, "reconnect.backoff.max.ms": 200}
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_):
        self.kill()

    def start(self):
        def is_ready():
            expect(self.process.poll() is None, f"Kafka exited: {self.log()}")
            with contextlib.suppress(KafkaException):
                return self.node in self.admin.list_topics(timeout=1).brokers

        self.process, self.admin = self.java("kafka.Kafka", "server.properties"), AdminClient(self.client_settings)
        eventually("the start of Kafka", is_ready, seconds=3 * TIMEOUT_SECONDS, pause=0.2)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def topics(self, prefix):
        """The partitions of the topics with a prefix, by topic."""
        topics = self.admin.list_topics(timeout=TIMEOUT_SECONDS).topics
        return {name: topic.partitions for name, topic in topics.items() if name == prefix or name.startswith(f"{prefix}-")}

    def create(self, name, *arguments, **more):
        """Takes the arguments of `NewTopic`."""
        self.admin.create_topics([NewTopic(name, *arguments, **more)])[name].result()
        eventually("the new topic", lambda: name in self.topics(name))

    def limit_rate(self, user, bytes_per_second):
        """Sets a produce quota with an AlterClientQuotas request, which librdkafka does not implement."""

        def text(value):
            return struct.pack(">h", len(value)) + value.encode()

        entry = struct.pack(">i", 1) + text("user") + text(user)
        entry += struct.pack(">i", 1) + text("producer_byte_rate") + struct.pack(">d?", bytes_per_second, False)
        request = struct.pack(">hhi", 49, 0, 1) + text("test") + struct.pack(">i", 1) + entry + b"\0"
        with socket.create_connection(("127.0.0.1", self.ports["DIRECT"]), TIMEOUT_SECONDS) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            expect(connection.makefile("rb").read(18)[16:] == b"\0\0", "Kafka accepts the quota")

    def messages(self, prefix):
        """All messages of the topics with a prefix. librdkafka verifies their checksums."""
        settings = {"group.id": "test", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
        unread = {(name, index) for name, partitions in self.topics(prefix).items() for index in partitions}
        messages = []

        def is_done():
            while unread and (message := consumer.poll(0.1)) is not None:
                if not message.error():
                    messages.append(message)
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    unread.discard((message.topic(), message.partition()))
            return not unread

        with contextlib.closing(Consumer(self.client_settings | settings | {"fetch.wait.max.ms": 10})) as consumer:
            consumer.assign([TopicPartition(name, index, OFFSET_BEGINNING) for name, index in unread])
            eventually(f"the end of {prefix}", is_done)
        return messages

    def check(self, prefix, expected, is_single=False, deduplicates=True):
        """Compares the topics, partitions, keys and values with the expected documents."""
        topics, found = self.topics(prefix), collections.defaultdict(list)
        for message in self.messages(prefix):
            document = json.loads(message.value())
            key = f'{{"partitionId":{document["partitionId"]},"position":{document["position"]}}}'
            expect(message.key() == key.encode(), f"the key is {message.key()} instead of {key}")
            expect(message.partition() == document["partitionId"] % len(topics[message.topic()]), f"{key} is in the wrong partition")
            found[message.topic()].append(document)
        by_topic = collections.defaultdict(dict)
        for key, document in expected.items():
            by_topic[prefix if is_single else topic_of(document, prefix)][key] = document
        expect(found.keys() == by_topic.keys() and found, f"the topics are {sorted(found)} instead of {sorted(by_topic)}")
        return sum(check_documents(found[name], documents, deduplicates) for name, documents in by_topic.items())


class Topics:
    """The target for `survive_faults`."""

    name = "kafka"

    def __init__(self, server, prefix):
        self.server, self.prefix = server, prefix
        self.kill, self.start, self.link = server.kill, server.start, server.link

    def settings(self):
        return {"type": "kafka", "url": self.server.addresses["LINKED"], "topic-prefix": self.prefix, "topic-partitions": 2}

    def check(self, records):
        return self.server.check(self.prefix, expected_documents(records), deduplicates=False)

"""What the committed records of all copies say: whether copies are the same, and whether everything happened once.

Records are read as they stream by; kept of them are counts, checksums and the keys of instances and jobs.
"""
import hashlib
import http.client
import json
import time

# What the check needs; other lines are not parsed.
INTENTS = (b'"COMPLETED"', b'"ELEMENT_COMPLETED"', b'"ELEMENT_ACTIVATED"')


class Compacted(AssertionError):
    """The log was cut under the reader."""


class Copy:
    """One broker's copy of a partition, read as far as it was committed there."""

    def __init__(self, broker, partition, first=0, each=None, topic="default"):
        self.broker, self.partition, self.each, self.topic = broker, partition, each, topic
        self.next, self.count, self.first, self.error = first, 0, None, None
        self.digest = hashlib.blake2b(digest_size=16)

    def read(self, count_max=None):
        """Reads on to the end, or to so many records in all; False while the broker cannot be asked."""
        try:
            while count_max is None or self.count < count_max:
                before = self.count
                # A page of about a MiB, whole or not at all.
                for line in self.page().splitlines(keepends=True):
                    if count_max is None or self.count < count_max:
                        self.take(line)
                if self.count == before:
                    break
        except (OSError, http.client.HTTPException) as error:
            self.error = error
            return False
        return True

    def page(self):
        connection = http.client.HTTPConnection(self.broker.http, timeout=60)
        try:
            connection.request("GET", f"/records?topic={self.topic}&partition={self.partition}&from={self.next}&wait_ms=0")
            answer = connection.getresponse()
            body = answer.read()
        finally:
            connection.close()
        if b"compacted" in body[:500] and answer.status != 200:
            raise Compacted(f"broker {self.broker.node}: {body[:500]}")
        if answer.status != 200:
            raise AssertionError(f"broker {self.broker.node}: {body[:500]}")
        return body

    def take(self, line):
        position = position_of(line)
        assert position >= self.next, f"partition {self.partition}: position {position} twice"
        self.next, self.count = position + 1, self.count + 1
        self.first = position if self.first is None else self.first
        self.digest.update(line)
        if self.each:
            self.each(line)

    def state(self):
        return self.count, self.digest.digest()


def position_of(line):
    at = line.index(b'"position":') + len(b'"position":')
    end = at
    while line[end : end + 1].isdigit():
        end += 1
    return int(line[at:end])


def same_from(brokers, partition, first):
    """Whether all brokers have the same records of a partition from a position on, and some."""
    copies = [Copy(broker, partition, first=first) for broker in brokers]
    if not all(copy.read() and copy.count for copy in copies):
        return False
    return len({(copy.state(), copy.next) for copy in copies}) == 1


class ExactlyOnce:
    """Counts what the records of a cluster say, beside what clients were told."""

    def __init__(self, cluster, reader=0, brokers=None):
        self.cluster, self.reader = cluster, reader
        self.created, self.completed, self.jobs, self.twice = set(), set(), set(), []
        self.told = {"instance": set(), "job": set()}
        self.copies = {
            partition: [Copy(broker, partition, each=self.each if broker.node == reader else None)
                        for broker in brokers or cluster.brokers]
            for partition in range(1, cluster.partitions + 1)
        }

    def told_of(self, keys):
        """What the load tool was told of, `Load.finish`."""
        for kind, told in self.told.items():
            told.update(keys[kind])

    def each(self, line):
        if b'"EVENT"' not in line or not any(intent in line for intent in INTENTS):
            return
        record = json.loads(line)
        kind, intent, key = record["valueType"], record["intent"], record["key"]
        if record["recordType"] != "EVENT":
            return
        if kind == "JOB" and intent == "COMPLETED":
            self.once(self.jobs, key, "job completed")
        elif kind == "PROCESS_INSTANCE" and record["value"]["bpmnElementType"] == "PROCESS":
            if intent == "ELEMENT_COMPLETED":
                self.once(self.completed, key, "instance completed")
            elif intent == "ELEMENT_ACTIVATED":
                self.once(self.created, key, "instance activated")

    def once(self, seen, key, what):
        if key in seen:
            self.twice.append(f"{what}: {key}")
        seen.add(key)

    def check(self, wait=180):
        """Waits until all copies are the same and everything acknowledged has ended; says how much that was."""
        began = time.monotonic()
        for partition, copies in self.copies.items():
            self.until_same(partition, copies, began + wait)
        lost = self.told["instance"] - self.completed
        while lost and time.monotonic() - began < wait:
            # The last ones of a load are completed after it.
            time.sleep(0.2)
            for copies in self.copies.values():
                next(copy for copy in copies if copy.broker.node == self.reader).read()
            lost = self.told["instance"] - self.completed
        assert not lost, f"{len(lost)} acknowledged instances are lost, such as {sorted(lost)[:3]}"
        lost_jobs = self.told["job"] - self.jobs
        assert not lost_jobs, f"{len(lost_jobs)} acknowledged jobs are lost, such as {sorted(lost_jobs)[:3]}"
        assert not self.twice, f"{len(self.twice)} things happened twice, such as {self.twice[:3]}"
        return f"{len(self.told['instance'])} instances and {len(self.told['job'])} jobs acknowledged, each once"

    def until_same(self, partition, copies, deadline):
        while True:
            heard = [copy.read() for copy in copies]
            if all(heard) and all(copy.state() == copies[0].state() for copy in copies) and copies[0].count:
                return
            firsts = [copy.first for copy in copies]
            if all(heard) and None not in firsts and len(set(firsts)) > 1:
                # One has begun anew behind a snapshot: what all have is compared.
                if same_from([copy.broker for copy in copies], partition, max(firsts)):
                    return
            if time.monotonic() > deadline:
                raise AssertionError(self.difference(partition, copies))
            time.sleep(0.1)

    def difference(self, partition, copies):
        counts = [copy.count for copy in copies]
        again = [Copy(copy.broker, partition, first=max(copy.first or 0 for copy in copies)) for copy in copies]
        shortest = min(counts)
        for copy in again:
            copy.read(shortest)
        diverged = len({copy.state() for copy in again if copy.count}) > 1
        what = "differ" if diverged else "do not catch up"
        errors = [copy.error for copy in copies if copy.error]
        return f"partition {partition}: copies {what}: {counts} records; {errors}\n{self.cluster.logs()}"

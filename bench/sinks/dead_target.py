"""Measures how sinks with a dead target and the skip policy affect the broker's latency.

    python3 -m bench.sinks.dead_target [--tidemill BINARY] [--rate N] [--rounds N] [--seconds N]

Three brokers run the same steady load in alternating rounds. The first has no sink. The others each have a Kafka sink and
a webhook sink, whose target either refuses connections or never responds. All logs are filled beyond the sinks' limit
first, so that the measurement includes the skipping of records.
"""

import contextlib
import pathlib
import socket
import sys
import tempfile

from tests.harness import free_address

from . import common

P99_RATIO_MAX = 1.1
LOG_FLAGS = ("--log-retention-bytes", "0", "--snapshot-log-bytes", "32M")
SINK_LOG_BYTES = 128 << 20
FILLER_BYTES = 1 << 20


def add_sinks(broker: common.SinkSystem, address: str) -> None:
    policy = {"on-lag": "skip", "log-bytes": SINK_LOG_BYTES}
    broker.api.post("/sinks/kafka", {"type": "kafka", "url": address, **policy})
    broker.api.post("/sinks/webhook", {"type": "webhook", "url": f"http://{address}/", **policy})


def fill_log(broker: common.SinkSystem) -> None:
    """A message is in the log at least twice: as a command and as an event."""
    for _ in range(SINK_LOG_BYTES // FILLER_BYTES):
        broker.api.post("/v2/messages/publication", {"name": "filler", "variables": {"text": "x" * FILLER_BYTES}})


def main() -> int:
    parser = common.argument_parser(__doc__)
    parser.add_argument("--rate", type=common.positive, default=2_000, help="instances per second")
    parser.set_defaults(rounds=6, seconds=3)
    options = parser.parse_args()
    in_turn, results = common.in_turn, []
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.directory))).resolve()
        # The kernel completes connections to this socket, but nothing reads from them.
        silent = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        targets = {"no-sink": None, "refusing": free_address(), "hanging": f"127.0.0.1:{silent.getsockname()[1]}"}
        brokers = {}
        for name, address in targets.items():
            broker = common.SinkSystem(name, options.tidemill, directory, log_flags=LOG_FLAGS)
            brokers[name] = stack.enter_context(contextlib.closing(broker))
            if address:
                add_sinks(broker, address)
            fill_log(broker)
        for number, point, system in in_turn.rounds([it.system for it in brokers.values()], [options.rate], options.rounds):
            broker = brokers[system.name]
            report = broker.load(options.rate, options.seconds, warmup=0.5)
            skipped = sum(sink["skippedRecords"] for sink in broker.api.get("/sinks")["sinks"])
            results.append({**report, "system": system.name, "point": point, "round": number, "skipped": skipped})
            common.measuring.keep(options, results[-1])
    figures = [*in_turn.figures("instances"), in_turn.Figure("skipped records", lambda result: result["skipped"])]
    print(in_turn.table(results, [options.rate], list(targets), figures))
    p99 = next(figure for figure in figures if figure.title == "p99 ms")
    ratio = max(cell.ratio for cell in in_turn.compare(results, options.rate, list(targets), p99)[1:])
    print(f"p99 with a dead target: {ratio:.2f} times that without a sink (goal: at most {P99_RATIO_MAX})")
    return int(ratio > P99_RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())

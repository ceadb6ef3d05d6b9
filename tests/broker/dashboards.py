"""The dashboard and the alerts: everything that they ask for is in `/metrics` of a broker that works.

Prometheus answers a question about a metric or a label that is not there with silence, and an alert that is silent for
that reason looks like one that is silent because all is well.
"""

import json
import re
import sys

import promql_parser
import yaml

from tests.harness import ORDER, ROOT, Broker, Suite, eventually, expect, temporary_directory

DASHBOARDS = ROOT / "dashboards"
# Of Prometheus itself, or only where there are several brokers or certificates.
ELSEWHERE = {"up", "tidemill_partition_replication_lag", "tidemill_certificate_expiry_timestamp_seconds"}
# Zeebe's names of values that also fall.
ZEEBE_GAUGES = {"zeebe_pending_incidents_total", "zeebe_banned_instances_total"}
# What a scraper adds.
SCRAPED_LABELS = {"job", "instance"}
SERIES = re.compile(r"^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? \S+$")
LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
suite = Suite("dashboards")


def selectors(expression):
    """All selectors in an expression, however deep."""
    if isinstance(expression, promql_parser.VectorSelector):
        yield expression
    for name in ("lhs", "rhs", "expr", "args", "vector_selector", "param"):
        inner = getattr(expression, name, None)
        for part in inner if isinstance(inner, list) else [inner]:
            if part is not None:
                yield from selectors(part)


def expressions():
    """Title and text of each, with Grafana's variables replaced as it does."""
    for rule in yaml.safe_load((DASHBOARDS / "alerts.yaml").read_text())["groups"][0]["rules"]:
        yield f"alert {rule['alert']}", rule["expr"]
    for panel in json.loads((DASHBOARDS / "tidemill.json").read_text())["panels"]:
        for target in panel.get("targets", []):
            text = target["expr"].replace("$__rate_interval", "1m")
            yield f"panel {panel['title']}", re.sub(r"\$\w+", ".*", text)


def series_of(text):
    """Names with the labels of each series."""
    found = {}
    for line in text.splitlines():
        if match := SERIES.match(line):
            found.setdefault(match[1], []).append(dict(LABEL.findall(match[2] or "")))
    return found


def is_met(matcher, labels):
    value, operator = labels.get(matcher.name, ""), str(matcher.op)
    is_pattern = operator in ("MatchOp.Re", "MatchOp.NotRe")
    holds = re.fullmatch(matcher.value, value) is not None if is_pattern else value == matcher.value
    return holds != operator.startswith("MatchOp.Not")


def missing(expression, series):
    """What the expression asks for in vain."""
    for selector in selectors(promql_parser.parse(expression)):
        if selector.name in ELSEWHERE:
            continue
        if selector.name not in series:
            yield f"{selector.name} is not in /metrics"
            continue
        matchers = [it for it in selector.matchers.matchers if it.name not in SCRAPED_LABELS]
        if not any(all(is_met(matcher, labels) for matcher in matchers) for labels in series[selector.name]):
            yield f"no series of {selector.name} has {[(it.name, it.value) for it in matchers]}"


def work(broker):
    """Instances that end, wait, fail and time out, so that there is something of everything."""
    broker.run("deploy", ORDER)
    for number in range(8):
        variables = json.dumps({"orderId": f"A-{number}", "total": 1250})
        broker.run("create", "order", "--variables", variables)
    broker.run("worker", "check-credit", "--jobs", "6")


@suite.check("every expression finds its metrics and labels")
def everything_is_there():
    with (
        temporary_directory() as store,
        Broker(flags=["--backup-store", f"file://{store}"]) as broker,
        Broker(flags=["--standby-of", f"file://{store}"]) as standby,
    ):
        work(broker)
        eventually("jobs are counted", lambda: broker.metric("tidemill_waiting_jobs") >= 1)
        # A background task publishes the metrics by process, independently of the others.
        eventually("processes are counted", lambda: broker.metric("tidemill_process_running_instances") >= 1)
        text = broker.get("/metrics") + standby.get("/metrics")
        series, types = series_of(text), re.findall(r"^# TYPE (\S+) (\w+)$", text, re.MULTILINE)
        mistyped = {name for name, kind in types if name.endswith("_total") != (kind == "counter")}
        expect(mistyped == ZEEBE_GAUGES, f"the names and types of these metrics disagree: {mistyped}")
        asked = list(expressions())
        expect(len(asked) > 50, f"only {len(asked)} expressions were found")
        lacking = [f"{title}: {gap}" for title, text in asked for gap in missing(text, series)]
        expect(not lacking, "\n".join(lacking))
        eventually("running instances are counted", lambda: broker.metric("tidemill_process_instances") == 8)
        return f"{len(asked)} expressions"


@suite.check("an expression that asks in vain is found")
def gaps_are_found():
    series = series_of('a_total{partition="1",action="created"} 3\n')
    for expression in ["b_total", 'sum(rate(a_total{action="gone"}[5m]))', "a_total > on (x) b"]:
        expect(list(missing(expression, series)), expression)
    expect(not list(missing('a_total{action=~"created|x",job="any"}', series)), "a series that is there")


@suite.check("each alert has a severity and a section in the runbook")
def runbook_is_whole():
    page = (ROOT / "docs" / "operate" / "runbook.md").read_text()
    headings = {re.sub(r"[^a-z0-9 -]", "", line[3:].lower()) for line in page.splitlines() if line.startswith("## ")}
    for rule in yaml.safe_load((DASHBOARDS / "alerts.yaml").read_text())["groups"][0]["rules"]:
        expect(rule["labels"]["severity"] in ("page", "ticket"), rule["alert"])
        expect(rule["annotations"]["runbook"].split("#")[1] in headings, f"{rule['alert']} has no section")


if __name__ == "__main__":
    sys.exit(suite.main())

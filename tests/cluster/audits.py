"""The audit log over several brokers: each has the entries of all."""
import base64
import json
import subprocess
import time
import urllib.error
import urllib.request

from common import PATIENCE_SECONDS, ROOT

ORDER = ROOT / "samples" / "order.bpmn"
PASSWORD = "a long enough secret"
PEOPLE = {"root": "admin", "ann": "operator", "eye": "reader", "hand": "worker"}


def users(tidemill, folder):
    """A users file with these people."""
    path = folder / "users.toml"
    for name, role in PEOPLE.items():
        command = [tidemill, "user", "add", name, "--role", role, "--users-file", path, "--password-stdin"]
        subprocess.run([str(word) for word in command], input=PASSWORD, text=True, check=True, capture_output=True)
    return path


def login(name):
    return {"authorization": "Basic " + base64.b64encode(f"{name}:{PASSWORD}".encode()).decode()}


def ask(broker, name, method, path, body=None):
    """Status and JSON of a request by somebody."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"content-type": "application/json", **login(name)}
    request = urllib.request.Request(f"http://{broker.http}/v2/{path}", data, headers, method=method)
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as answer:
            text = answer.read()
            return answer.status, json.loads(text) if text else None
    except urllib.error.HTTPError as error:
        return error.code, json.loads(error.read())


def search(broker, filter=None, **more):
    status, answer = ask(broker, "eye", "POST", "audit-logs/search", {"filter": filter or {}, **more})
    assert status == 200, answer
    return answer


def until(broker, missing):
    """The answer once it lacks just these brokers."""
    end = time.monotonic() + PATIENCE_SECONDS
    while (answer := search(broker))["page"].get("missingBrokers", []) != missing:
        assert time.monotonic() < end, answer["page"]
    return answer


def audits(cluster, _):
    """Whoever is asked tells what was changed on any broker, and names those that do not answer."""
    cluster.brokers[0].run("deploy", ORDER)
    keys = []
    for broker in cluster.brokers:
        status, made = ask(broker, "ann", "POST", "process-instances", {"processDefinitionId": "order"})
        assert status == 200, made
        keys.append(made["processInstanceKey"])
        status, answer = ask(broker, "ann", "POST", f"process-instances/{keys[-1]}/cancellation", {})
        assert status == 204, answer
    gone, asked = cluster.brokers[2], cluster.brokers[0]
    status, _ = ask(gone, "hand", "POST", f"process-instances/{keys[0]}/cancellation", {})
    assert status == 403, "a worker cancels"
    status, _ = ask(asked, "hand", "POST", "audit-logs/search", {})
    assert status == 403, "a worker sees who changed what"

    answers = [until(broker, []) for broker in cluster.brokers]
    assert answers[0] == answers[1] == answers[2], "brokers disagree"
    told = [(it["actorId"], it["operationType"], it["entityKey"], it["result"]) for it in answers[0]["items"]]
    cancelled = [("ann", "CANCEL", key, "SUCCESS") for key in keys]
    assert told[0][:2] == ("root", "CREATE") and told[1:] == [*cancelled, ("hand", "CANCEL", keys[0], "FAIL")], told
    assert {it["brokerId"] for it in answers[0]["items"]} == {0, 1, 2}
    assert answers[0]["items"][1]["processDefinitionId"] == "order", answers[0]["items"][1]
    newest = search(asked, {"processInstanceKey": keys[0]}, sort=[{"field": "timestamp", "order": "DESC"}])["items"]
    assert [it["actorId"] for it in newest] == ["hand", "ann"], newest
    page = search(asked, page={"limit": 2})
    rest = search(cluster.brokers[1], page={"after": page["page"]["endCursor"]})
    assert page["items"] + rest["items"] == answers[0]["items"], "pages of two brokers do not fit together"

    (there,) = search(asked, {"result": "FAIL"})["items"]
    gone.kill()
    left = until(asked, [gone.node])["items"]
    assert left == answers[0]["items"], f"the others lack a copy: {left}"
    assert ask(asked, "eye", "GET", f"audit-logs/{there['auditLogKey']}") == (200, there)
    status, answer = ask(asked, "eye", "GET", f"audit-logs/{int(there['auditLogKey']) + 1}")
    assert status == 503, f"only the missing broker knows whether this entry exists: {answer}"
    gone.start()
    assert until(asked, [])["items"] == answers[0]["items"], "a killed broker has forgotten what was changed"
    assert ask(asked, "eye", "GET", f"audit-logs/{there['auditLogKey']}") == (200, there)
    return f"{len(told)} changes"

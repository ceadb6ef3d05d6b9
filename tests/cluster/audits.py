"""The audit log over several brokers: each has the entries of all."""


from tests.harness import ORDER, add_user, eventually

PEOPLE = {"root": "admin", "ann": "operator", "eye": "reader", "hand": "worker"}


def search(broker, filter=None, **more):
    return broker.client("eye").post("audit-logs/search", {"filter": filter or {}, **more})


def search_without(broker, missing):
    """Waits for a response that reports exactly these brokers as missing."""
    return eventually(f"missing brokers {missing}", lambda: (it := search(broker))["page"].get("missingBrokers", []) == missing and it)


def audits(cluster, _):
    """Every broker returns the changes made on any broker, and names the brokers that do not respond."""
    users = cluster.directory / "users.toml"
    for name, role in PEOPLE.items():
        add_user(users, name, "--role", role)
    for broker in cluster.brokers:
        broker.flags += ["--auth", "basic", "--users-file", users]
        broker.log_in("root")
    cluster.start()
    cluster.wait_for_leaders()
    cluster.brokers[0].run("deploy", ORDER)
    keys = []
    for broker in cluster.brokers:
        status, made = broker.client("ann").request("POST", "process-instances", {"processDefinitionId": "order"})
        assert status == 200, made
        keys.append(made["processInstanceKey"])
        status, answer = broker.client("ann").request("POST", f"process-instances/{keys[-1]}/cancellation", {})
        assert status == 204, answer
    gone, asked = cluster.brokers[2], cluster.brokers[0]
    status, _ = gone.client("hand").request("POST", f"process-instances/{keys[0]}/cancellation", {})
    assert status == 403, "a worker cancels"
    status, _ = asked.client("hand").request("POST", "audit-logs/search", {})
    assert status == 403, "a worker sees who changed what"

    answers = [search_without(broker, []) for broker in cluster.brokers]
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
    left = search_without(asked, [gone.node])["items"]
    assert left == answers[0]["items"], f"the others lack a copy: {left}"
    assert asked.client("eye").get(f"audit-logs/{there['auditLogKey']}") == there
    status, answer = asked.client("eye").request("GET", f"audit-logs/{int(there['auditLogKey']) + 1}")
    assert status == 503, f"only the missing broker knows whether this entry exists: {answer}"
    gone.start()
    assert search_without(asked, [])["items"] == answers[0]["items"], "a killed broker has forgotten what was changed"
    assert asked.client("eye").get(f"audit-logs/{there['auditLogKey']}") == there
    return f"{len(told)} changes"

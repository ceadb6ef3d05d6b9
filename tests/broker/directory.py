"""Names of groups, the last administrator, and the fallback to the default tenant.

  python -m tests.broker.directory [WORD...]
"""

import sys
from concurrent.futures import ThreadPoolExecutor

from tests.broker.task_permissions import MODEL
from tests.harness import PASSWORD, Broker, Cluster, Suite, add_user, contains, eventually, same, temporary_directory

ROOT_USER = {"root": "--role admin"}
GROUPS = """
[groups]
acme-fin = { name = "Finance", tenants = ["acme"] }
main-fin = { name = "Finance", tenants = ["<default>"] }
law = { name = "Légal's team" }
like-defined = { name = "board" }
like-joined = { name = "informal" }
board = { name = "Directors", roles = ["admin"], tenants = ["other"] }
"""
TOPICS = ("default", "acme")
# The groups of each user, and the offers that reach them. All users have both tenants.
PEOPLE = {
    "ann": (["acme-fin"], {("acme", "Finance")}),
    "bob": (["main-fin", "law"], {("default", "Finance"), *((topic, it) for topic in TOPICS for it in ("law", "Légal's team"))}),
    "cy": (["acme-fin", "main-fin"], {(topic, "Finance") for topic in TOPICS}),
    "dan": (["like-defined", "like-joined", "Directors"], set()),
    "eve": (["informal"], {(topic, "informal") for topic in TOPICS}),
}
suite = Suite("directory")


def new_user(broker, name, role, **entry):
    broker.post("/users", {"name": name, "password": PASSWORD, "roles": [role], **entry})
    return broker.client(name)


def tenants_of(client):
    return [tenant["tenantId"] for tenant in client.get("authentication/me")["tenants"]]


@suite.check("a group's name offers the tasks of its tenants, and grants nothing else")
def group_names():
    broker, tasks = Broker(users=ROOT_USER), {}
    broker.users_file.write_text(broker.users_file.read_text() + GROUPS)
    with broker:
        broker.run("topic", "create", "acme", "--tenant", "acme", "--partitions", 1)
        users = {name: new_user(broker, name, "clerk", groups=groups, tenants=["<default>", "acme"]) for name, (groups, _) in PEOPLE.items()}
        for topic in TOPICS:
            broker.deploy({"a.bpmn": MODEL.format(id="claim", more="")}, topic=topic)
            for group in ("Finance", "finance", "law", "Légal's team", "board", "informal"):
                instance = broker.create("claim", {"assignee": "", "groups": [group], "users": []}, topic)
                tasks[broker.find("user-tasks", processInstanceKey=instance)[0]["userTaskKey"]] = topic, group
        for name, user in users.items():
            offers = PEOPLE[name][1]
            same((user.get("authentication/me")["roles"], tenants_of(user)), (["clerk"], ["<default>", "acme"]))
            for conditions in ({}, {"state": "CREATED", "candidateGroup": {"$in": user.get("/console/session")["groups"]}}):
                same(sorted(tasks[it["userTaskKey"]] for it in user.search("user-tasks", page_size=2, **conditions)), sorted(offers))
            for key, offer in tasks.items():
                status, actions = user.request("GET", f"user-tasks/{key}/actions")
                is_listed = any(it["username"] == name and it["isCandidate"] for it in broker.get(f"user-tasks/{key}/assignees")["items"])
                claim = user.request("POST", f"user-tasks/{key}/assignment", {"assignee": name}).status
                found = (status, "claim" in actions.get("actions", []), is_listed, claim)
                same((name, offer, found), (name, offer, (200, True, True, 204) if offer in offers else (404, False, False, 403)))
                broker.call("DELETE", f"user-tasks/{key}/assignee")
        broker.call("PUT", "groups/acme-fin", {"name": "Accounting"})
        same(users["ann"].search("user-tasks"), [])


@suite.check("no route removes the last administrator")
def last_administrator():
    with Broker(partitions=1, users=ROOT_USER) as broker:

        def refused(path, method="DELETE", body=None):
            contains(broker.call(method, path, body, status=409)["detail"], "last administrator")

        broker.post("roles", {"roleId": "keeper", "name": "Keeper"})
        broker.call("PATCH", "/roles/keeper/permissions", {"add": ["system:read", "system:change"]})
        # No one can log in through these three.
        broker.post("/users", {"name": "passwordless", "roles": ["admin"]})
        broker.post("groups", {"groupId": "keepers", "name": "Keepers"})
        broker.post("mapping-rules", {"mappingRuleId": "rule", "name": "Rule", "claimName": "a", "claimValue": "b"})
        for member in ("groups/keepers", "mapping-rules/rule"):
            broker.call("PUT", f"roles/keeper/{member}")
        for path in ("roles/admin/users/root", "roles/admin/clients/root", "users/root"):
            refused(path)
        broker.fails("last administrator", "user", "remove", "root")
        broker.call("PUT", "groups/keepers/users/root")
        broker.call("DELETE", "roles/admin/users/root")
        for path in ("groups/keepers/users/root", "groups/keepers", "roles/keeper/groups/keepers", "roles/keeper"):
            refused(path)
        refused("/roles/keeper/permissions", "PATCH", {"remove": ["system:change"]})
        granted = next(it for it in broker.search("authorizations", ownerId="keeper") if "UPDATE" in it["permissionTypes"])
        path = f"authorizations/{granted['authorizationKey']}"
        refused(path)
        refused(path, "PUT", {"ownerId": "keeper", "ownerType": "ROLE", "resourceId": "*", "resourceType": "DOCUMENT", "permissionTypes": ["READ"]})
        # An administrator needs no tenant.
        broker.call("DELETE", "tenants/%3Cdefault%3E/users/root")
        same(tenants_of(broker), [])
        successor = new_user(broker, "successor", "admin")
        broker.call("DELETE", "users/root")
        successor.call("DELETE", "users/successor", status=409)


@suite.check("of two administrators who resign at once through different brokers, one remains")
def concurrent_resignations():
    names = ["ann", "bob"]
    with temporary_directory() as directory, ThreadPoolExecutor() as pool:
        for name in names:
            add_user(directory / "users.toml", name, "--role", "admin")
        cluster = Cluster(partitions=1, flags=["--auth", "basic", "--users-file", directory / "users.toml"])
        for broker, name in zip(cluster.brokers, [*names, "ann"]):
            broker.log_in(name)
        with cluster:
            cluster.wait_until_healthy()
            for _ in range(10):
                for broker in cluster.brokers[:2]:
                    eventually("the role", lambda it=broker: it.get("authentication/me")["roles"])
                statuses = list(pool.map(lambda it, name: it.request("DELETE", f"roles/admin/users/{name}").status, cluster.brokers, names))
                same(sorted(statuses), [204, 409])
                cluster.brokers[statuses.index(409)].call("PUT", f"roles/admin/users/{names[statuses.index(204)]}")


@suite.check("the fallback to the default tenant can be kept and turned off, which the doctor recommends once tenants exist")
def tenant_fallback():
    with Broker(partitions=1, users=ROOT_USER, flags=["--default-tenant-fallback=true"]) as broker:

        def is_recommended():
            addresses = ["--grpc-addr", broker.grpc, "--http-addr", broker.http, "--rest-addr", broker.rest]
            return "default-tenant-fallback false" in broker.run("doctor", "--data-dir", broker.data_dir, *addresses).stdout

        plain, assigned = new_user(broker, "plain", "operator"), new_user(broker, "assigned", "operator", tenants=["<default>"])
        broker.deploy({"a.bpmn": MODEL.format(id="claim", more="")})
        plain.create("claim")
        same(is_recommended(), False)
        broker.run("topic", "create", "acme", "--tenant", "acme", "--partitions", 1)
        same(is_recommended(), True)
        broker.run("config", "set", "default-tenant-fallback", "false")
        eventually("the setting", lambda: tenants_of(plain) == [])
        broker.stop()
        same(is_recommended(), False)
        broker.start()
        plain.post("process-instances", {"processDefinitionId": "claim"}, 403)
        same([len(it.search("process-instances")) for it in (plain, assigned, broker)], [0, 1, 1])
        later = new_user(broker, "later", "operator")
        broker.call("PUT", "tenants/acme/users/later")
        same(tenants_of(later), ["acme"])
        same([it["username"] for it in assigned.search("users")], ["assigned"])
        broker.run("config", "unset", "default-tenant-fallback")
        eventually("the flag's value", lambda: tenants_of(plain) == ["<default>"])
        broker.stop()
        broker.flags.remove("--default-tenant-fallback=true")
        broker.start()
        same(tenants_of(plain), [])


if __name__ == "__main__":
    sys.exit(suite.main())

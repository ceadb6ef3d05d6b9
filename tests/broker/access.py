"""Access to tenants, sessions and files, and errors that explain a limit.

  python -m tests.broker.access [WORD...]
"""

import sys
from concurrent.futures import ThreadPoolExecutor

from tests.broker.documents import Documents
from tests.broker.task_permissions import MODEL
from tests.harness import PASSWORD, Api, Broker, Suite, contains, eventually, same

suite = Suite("access")
broker = Broker(partitions=1, users={"root": "--role admin"}, flags=["--default-tenant-fallback"])
ROLE = '[roles.orders]\npermissions = ["process:change@order*"]\n'


def add_user(name, role, **entry):
    broker.post("/users", {"name": name, "password": PASSWORD, "roles": [role], **entry})
    return broker.client(name)


def add_tenant(name):
    broker.run("topic", "create", name, "--tenant", name, "--partitions", 1)


@suite.check("the tenant of a topic can be assigned")
def topic_tenant():
    user = add_user("new", "reader", tenants=[])
    broker.call("PUT", "tenants/first/users/new", status=404)
    add_tenant("first")
    broker.call("PUT", "tenants/first/users/new")
    same([tenant["tenantId"] for tenant in user.get("authentication/me")["tenants"]], ["first"])


@suite.check("permissions are added and removed concurrently, and an invalid change does nothing")
def permissions():
    broker.post("roles", {"roleId": "edited", "name": "Edited"})
    user, path = add_user("editee", "edited"), "/roles/edited/permissions"
    added = [f"process:read@p{number}" for number in range(8)] + ["topic:read"]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda it: broker.client("root").call("PATCH", path, {"add": [it, it]}), added))
    user.get("/topics")
    broker.call("PATCH", path, {"remove": ["topic:read"]})
    user.get("/topics", status=403)
    for change, status, text in (
        ({"add": ["topic:read", "process:fly"]}, 400, "process:fly"),
        ({"add": ["topic:read"], "remove": ["process:read"]}, 404, "does not have"),
        ({"add": ["topic:read"] * 1001}, 400, "at most 1000"),
    ):
        contains(broker.call("PATCH", path, change, status=status)["detail"], text)
    contains(broker.call("PATCH", "/roles/reader/permissions", {"add": ["system:change"]}, status=400)["detail"], "built-in")
    same(sorted(next(it for it in broker.get("/roles")["roles"] if it["name"] == "edited")["permissions"]), added[:-1])
    same(user.get("/console/session")["limitedPermissions"], ["process:read", "task:read"])
    user.call("PATCH", path, {"add": ["system:change"]}, status=403)


@suite.check("the metrics of a tenant do not name the sinks of others")
def sink_names():
    add_tenant("exported")
    broker.post("/sinks/private", {"type": "file", "path": "out", "tenants": ["exported"]})
    users = add_user("inside", "reader", tenants=["exported"]), add_user("outside", "reader")
    eventually("the series", lambda: ['sink="private"' in user.request("GET", "/metrics").text for user in users] == [True, False])


@suite.check("the documents of a deleted topic can be listed, read and deleted, but not added to")
def orphans():
    add_tenant("gone")
    add_user("stranger", "operator")
    store, query = Documents(broker, "root"), "?storeId=tenant-gone"
    document = store.upload(b"kept", query)
    broker.run("topic", "delete", "gone", "--yes", "--force")
    same(store.get(f"/documents{query}")["documents"], [document])
    store.has(document, b"kept")
    same([store.try_upload(b"", query).status, Documents(broker, "stranger").delete(document), store.delete(document)], [400, 400, 204])


@suite.check("a limited role deletes only the finished instances of its processes")
def deletion():
    user, keys = add_user("eraser", "orders"), [broker.create(name) for name in ("order", "salary")]
    for key, status in zip(keys, (204, 404)):
        broker.post(f"process-instances/{key}/cancellation", {})
        broker.find("process-instances", processInstanceKey=key, state="TERMINATED")
        user.post(f"process-instances/{key}/deletion", {}, status)
    same([item["processInstanceKey"] for item in broker.search("process-instances", state="TERMINATED")], keys[1:])


@suite.check("signing out ends a long poll")
def sign_out():
    origin = {"Origin": f"http://{broker.http}"}
    cookie = broker.client().request("POST", "/console/session", {"name": "root", "password": PASSWORD}, origin).headers["set-cookie"]
    browser = Api(broker.http, origin | {"Cookie": cookie.split(";")[0]})
    with ThreadPoolExecutor() as pool:
        poll = pool.submit(browser.post, "jobs/activation", {"type": "a", "timeout": 1, "maxJobsToActivate": 1, "requestTimeout": 25_000}, 401)
        broker.wait_for_requests(1)
        browser.call("POST", "/console/logout")
        contains(poll.result()["detail"], "session has ended")


@suite.check("the audit log names deployed and uploaded files")
def file_names():
    Documents(broker, "root").upload(b"", fileName="receipt.pdf")
    for names in ("order.bpmn, salary.bpmn", "receipt.pdf"):
        same(len(broker.search("audit-logs", entityDescription=names)), 1)


@suite.check("errors name the successor of a /v1 route, the limit of a batch, and the incident that delays a result")
def errors():
    contains(broker.post("/v1/tasks/search", {}, 501)["detail"], "/v2/user-tasks")
    broker.get("/v1/unknown", 404)
    body = {"processDefinitionId": "order", "variables": {f"v{number}": 1 for number in range(20_000)}}
    contains(broker.request("POST", "process-instances", body).body["detail"], "20000 records")
    broker.fails(["blocked by incident", "'task'", "tidemill resolve"], "create", "order", "--result", "--timeout", 1)


@suite.check("other users cannot enter the data directory, even if an earlier release created it")
def modes():
    broker.stop()
    same([path for path in broker.data_dir.rglob("*") if path.stat().st_mode & 0o007], [])
    broker.data_dir.chmod(0o755)
    broker.start()
    same(broker.data_dir.stat().st_mode & 0o777, 0o750)


if __name__ == "__main__":
    broker.users_file.write_text(broker.users_file.read_text() + ROLE)
    with broker:
        broker.deploy({f"{name}.bpmn": MODEL.format(id=name, more="") for name in ("order", "salary")})
        sys.exit(suite.main())

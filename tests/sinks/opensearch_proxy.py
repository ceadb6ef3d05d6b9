"""A proxy that adds what the test server lacks: TLS, authentication, ISM and ILM. It can also inject failures.

The policy APIs follow the documentation of OpenSearch and Elasticsearch. All other requests go to the real server.
"""

import fnmatch
import http.server
import json
import ssl
import threading
import urllib.parse


def error(status, kind, reason):
    return status, {"status": status, "error": {"type": kind, "reason": reason}}


class Proxy:
    def __init__(self, server, product="opensearch", tls=None):
        self.server, self.product = server, product
        # The required Authorization header.
        self.authorization = None
        # It gets the method, the path and the body, and may return a status and a response.
        self.intercept = lambda method, path, body: None
        # It gets a document of a bulk request, and may return an `error` for its item.
        self.fail_item = lambda document: None
        # The policies by name, and the policy of each index or template. ISM pins a revision of the policy to an index.
        self.policies, self.managed, self.revision = {}, {}, 0
        proxy = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

            def respond(self):
                body = self.rfile.read(int(self.headers.get("content-length", 0)))
                status, response = proxy.handle(self.command, self.path, self.headers, body)
                data = json.dumps(response).encode()
                self.send_response(status)
                self.send_header("content-length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

            do_GET = do_PUT = do_POST = respond

            def log_message(self, *_):
                pass

        self.listener = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.listener.socket = context.wrap_socket(self.listener.socket, server_side=True)
        threading.Thread(target=self.listener.serve_forever, daemon=True).start()
        self.url = f"{'https://localhost' if tls else 'http://127.0.0.1'}:{self.listener.server_port}"

    def handle(self, method, target, headers, body):
        if headers["authorization"] != self.authorization:
            return error(401, "security_exception", f"unable to authenticate with {headers['authorization']}")
        url = urllib.parse.urlsplit(target)
        if response := self.intercept(method, url.path, body):
            return response
        if url.path == "/_bulk":
            return self.bulk(target, body)
        emulate = self.ism if self.product == "opensearch" else self.elasticsearch
        request = json.loads(body or "null")
        return emulate(method, url.path.split("/")[1:], dict(urllib.parse.parse_qsl(url.query)), request) or self.server.request(method, target, request)

    def bulk(self, target, body):
        lines = body.splitlines(keepends=True)
        failures = [self.fail_item(json.loads(line)) for line in lines[1::2]]
        accepted = b"".join(action + line for action, line, failure in zip(lines[::2], lines[1::2], failures) if not failure)
        status, response = self.server.request("POST", target, accepted) if accepted else (200, {"items": []})
        if status != 200:
            return status, response
        items = iter(response["items"])
        return 200, {"items": [{"index": failure[1]} if failure else next(items) for failure in failures]}

    def indices(self, pattern):
        return fnmatch.filter(self.server.call("GET", "/_alias"), pattern)

    def ism(self, method, path, query, request):
        match method, path:
            case "GET", ["_plugins", "_ism", "policies", name]:
                return (200, self.policies[name]) if name in self.policies else error(404, "status_exception", "Policy not found")
            case "PUT", ["_plugins", "_ism", "policies", name]:
                current = self.policies.get(name)
                if query != ({"if_seq_no": str(current["_seq_no"]), "if_primary_term": "1"} if current else {}):
                    return error(409, "version_conflict_engine_exception", "version conflict")
                self.revision += 1
                self.policies[name] = {"_id": name, "_seq_no": self.revision, "_primary_term": 1, "policy": request["policy"]}
                return 200 if current else 201, self.policies[name]
            case "POST", ["_plugins", "_ism", "add" | "change_policy" as action, pattern]:
                indices = self.indices(pattern)
                failed = [index for index in indices if (index in self.managed) == (action == "add")]
                self.managed |= {index: self.policies[request["policy_id"]]["policy"] for index in indices if index not in failed}
                failures = [{"index_name": index, "reason": "unexpected state"} for index in failed]
                return 200, {"updated_indices": len(indices) - len(failed), "failures": bool(failed), "failed_indices": failures}

    def elasticsearch(self, method, path, _query, request):
        match method, path:
            case "GET", [""]:
                return 200, {"version": {"number": "8.15.0", "build_flavor": "default"}}
            case "PUT", ["_ilm", "policy", name]:
                self.policies[name] = request
                return 200, {"acknowledged": True}
            case "PUT", [pattern, "_settings"]:
                self.managed |= dict.fromkeys(self.indices(pattern), request["index.lifecycle.name"])
                return 200, {"acknowledged": True}
            case "PUT", ["_index_template", name]:
                # OpenSearch does not know this setting.
                self.managed[name] = request["template"]["settings"].pop("index.lifecycle.name", None)

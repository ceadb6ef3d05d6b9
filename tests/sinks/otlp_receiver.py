"""An OTLP/HTTP receiver that decodes with the official message types, and a naive model of the spans that it should get."""

import collections
import gzip
import http.server
import ssl
import threading

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span, SpanFlags, Status

from tests.harness import expect
from tests.sinks.exports import Link, is_event


def attributes(message):
    return {item.key: getattr(item.value, item.value.WhichOneof("value")) for item in message.attributes}


def key_of(span):
    return int(attributes(span)["tidemill.element_instance.key"])


class Receiver:
    """`respond(spans)` can return the status, headers and body of a response. Only a status of 200 stores the spans."""

    def __init__(self, name="otlp", tls=None):
        self.name, self.spans, self.resources, self.requests, self.is_up = name, [], [], [], True
        self.respond = lambda spans: None
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body = self.rfile.read(int(self.headers["content-length"]))
                if not receiver.is_up or len(body) < int(self.headers["content-length"]):
                    self.close_connection = True
                    return
                status, headers, response = receiver.receive(self.path, self.headers, body)
                self.send_response(status)
                for name, value in ({"content-type": "application/x-protobuf", "content-length": len(response)} | headers).items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(response)

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.handle_error = lambda *_: None
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.link = Link(self.server.server_port)
        self.url = f"{'https://localhost' if tls else 'http://127.0.0.1'}:{self.link.port}"

    def receive(self, path, headers, body):
        if not path.endswith("/traces") or headers["content-type"] != "application/x-protobuf":
            return 404, {}, b""
        request = ExportTraceServiceRequest.FromString(gzip.decompress(body) if headers["content-encoding"] == "gzip" else body)
        spans = [span for resource in request.resource_spans for scope in resource.scope_spans for span in scope.spans]
        self.requests.append({"path": path, "headers": headers, "bytes": len(body), "spans": len(spans)})
        response = self.respond(spans) or (200, {}, b"")
        if response[0] == 200:
            self.spans += spans
            self.resources += [attributes(resource.resource) for resource in request.resource_spans]
        return response

    def settings(self, **more):
        return {"type": "otlp", "url": self.url} | {name.replace("_", "-"): value for name, value in more.items()}

    def kill(self):
        self.is_up = False
        self.link.cut()

    def start(self):
        self.is_up = True

    def by_key(self):
        """The spans by element instance key. A span that was sent again must be identical."""
        spans = {}
        for span in list(self.spans):
            first = spans.setdefault(key_of(span), span)
            expect(first == span, f"{span} is a repeat of {first}")
        return spans

    def check(self, records, keeps=lambda element: True):
        """Compares all spans with the log. Every instance must have ended."""
        spans = self.by_key()
        expected = {key: element for key, element in elements(records).items() if element["is_sampled"] and keeps(element)}
        expect(expected and spans.keys() == expected.keys(), f"{self.name}: {len(spans)} spans instead of {len(expected)}")
        expect(len({(span.trace_id, span.span_id) for span in spans.values()}) == len(spans), "span IDs are unique")
        for key, element in expected.items():
            found, wanted = describe(spans[key]), element["span"]
            expect(found == wanted, f"{self.name}: {found} instead of {wanted}")
            caller = element["caller"]
            trace_id = caller[1] if caller else spans[element["root"]].trace_id.hex()
            parent_id = spans[element["parent"]].span_id.hex() if element["parent"] else caller[2] if caller else ""
            expect((spans[key].trace_id.hex(), spans[key].parent_span_id.hex()) == (trace_id, parent_id), f"the IDs of {found}")
            expect(len(trace_id) == 32 and len(spans[key].span_id) == 8, f"the length of the IDs of {found}")
        own_traces = [spans[key].trace_id for key, it in expected.items() if key == it["root"] and not it["caller"]]
        expect(len(set(own_traces)) == len(own_traces), "each root instance has its own trace")
        return len(spans)


def describe(span):
    return {
        "name": span.name,
        "kind": span.kind,
        "flags": span.flags,
        "times": (span.start_time_unix_nano, span.end_time_unix_nano),
        "status": (span.status.code, span.status.message),
        "attributes": attributes(span),
        "events": [(event.name, event.time_unix_nano, attributes(event)) for event in span.events],
        "dropped_events": span.dropped_events_count,
    }


def elements(records):
    """The ended element instances by key. The trace context comes only from the creation of the root instance."""
    events = collections.defaultdict(list)
    for record in filter(is_event, records):
        key = record["value"].get({"INCIDENT": "elementInstanceKey", "PROCESS_INSTANCE_CREATION": "processInstanceKey"}.get(record["valueType"]))
        events[record["valueType"], record["intent"], key or record["key"]].append(record)

    assigned = [record["value"] for (_, intent, _), found in events.items() if intent == "ASSIGNED" for record in found]
    business_ids = {value["processInstanceKey"]: value["businessId"] for value in assigned if "businessId" in value}

    def root_of(instance):
        parent = events["PROCESS_INSTANCE", "ELEMENT_ACTIVATING", instance][0]["value"]["parentProcessInstanceKey"]
        return instance if parent < 0 else root_of(parent)

    def element(end):
        key, value, state = end["key"], end["value"], end["intent"].removeprefix("ELEMENT_")
        root = root_of(value["processInstanceKey"])
        creation = events["PROCESS_INSTANCE_CREATION", "CREATED", root][0]["value"]
        caller = creation["traceparent"].split("-") if "traceparent" in creation else None
        flags = int(caller[3], 16) if caller else 1
        incidents = events["INCIDENT", "CREATED", key]
        error_type, message = ("TERMINATED", "The element instance was terminated") if state == "TERMINATED" else (None, "")
        if incidents:
            error_type, message = incidents[-1]["value"]["errorType"], incidents[-1]["value"]["errorMessage"]
        wanted = {
            "tidemill.process.id": value["bpmnProcessId"],
            "tidemill.process.version": value["version"],
            "tidemill.process_definition.key": str(value["processDefinitionKey"]),
            "tidemill.process_instance.key": str(value["processInstanceKey"]),
            "tidemill.root_process_instance.key": str(root),
            "tidemill.element_instance.key": str(key),
            "tidemill.element.type": value["bpmnElementType"],
            "tidemill.element.state": state,
            "tidemill.element.event_type": value["bpmnEventType"].removeprefix("UNSPECIFIED"),
            "tidemill.business_id": business_ids.get(key),
            "tidemill.incident.count": len(incidents),
            "error.type": error_type,
        }
        remote = SpanFlags.SPAN_FLAGS_CONTEXT_IS_REMOTE_MASK if caller and key == root else 0
        span = {
            "name": value["elementId"],
            "kind": Span.SPAN_KIND_INTERNAL,
            "flags": flags | SpanFlags.SPAN_FLAGS_CONTEXT_HAS_IS_REMOTE_MASK | remote,
            "times": (events["PROCESS_INSTANCE", "ELEMENT_ACTIVATING", key][0]["timestamp"] * 10**6, end["timestamp"] * 10**6),
            "status": (Status.STATUS_CODE_ERROR if error_type else Status.STATUS_CODE_UNSET, message[:1024] + "…" * (len(message) > 1024)),
            "attributes": {name: it for name, it in wanted.items() if it},
            "events": [("incident", it["timestamp"] * 10**6, {"tidemill.incident.key": str(it["key"])}) for it in incidents[-1:]],
            "dropped_events": len(incidents[:-1]),
        }
        parent = next((it for it in (value["flowScopeKey"], value["parentElementInstanceKey"]) if it > 0), None)
        return {"span": span, "root": root, "parent": parent, "caller": caller, "is_sampled": flags & 1}

    intents = ("ELEMENT_COMPLETED", "ELEMENT_TERMINATED")
    return {record["key"]: element(record) for record in records if record["intent"] in intents}

"""A gRPC client. It needs pyzeebe, for its generated stubs."""

import json

import grpc
from pyzeebe.proto import gateway_pb2 as protocol
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub

from .errors import BACKPRESSURE, Refused
from .paths import PROCESSES
from .waiting import TIMEOUT_SECONDS, retry

SERVICE = "/gateway_protocol.Gateway/"
# With a shared pool, a new client would inherit the reconnection backoff of one whose broker was restarted.
OPTIONS = [("grpc.max_send_message_length", -1), ("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0),
           ("grpc.use_local_subchannel_pool", 1)]


class Client:
    """One connection. `ca` is the path of a certificate, and enables TLS."""

    def __init__(self, address, topic=None, metadata=(), ca=None):
        self.metadata = (*metadata, *([("tidemill-topic", topic)] if topic else []))
        if ca:
            self.channel = grpc.secure_channel(address, grpc.ssl_channel_credentials(ca.read_bytes()), OPTIONS)
        else:
            self.channel = grpc.insecure_channel(address, OPTIONS)
        self.stub = GatewayStub(self.channel)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.channel.close()

    def call(self, name, request, timeout=TIMEOUT_SECONDS):
        """Returns the response, or a list for a stream, or raises `Refused`. Retries only `BACKPRESSURE`."""
        return retry(BACKPRESSURE, self.invoke, name, getattr(self.stub, name), request, timeout)

    def raw(self, name, body, stream=False):
        """Like `call`, but the request and the response are bytes."""
        kind = self.channel.unary_stream if stream else self.channel.unary_unary
        return retry(BACKPRESSURE, self.invoke, name, kind(name if name.startswith("/") else SERVICE + name), body)

    def invoke(self, name, method, request, timeout=TIMEOUT_SECONDS):
        try:
            response = method(request, timeout=timeout, metadata=self.metadata)
            return list(response) if isinstance(response, grpc.Call) else response
        except grpc.RpcError as error:
            raise Refused(error.code().name, error.details() or "", name) from None

    def deploy(self, *names, tenant=""):
        """Deploys models from tests/processes."""
        resources = [protocol.Resource(name=f"{name}.bpmn", content=(PROCESSES / f"{name}.bpmn").read_bytes()) for name in names]
        return self.call("DeployResource", protocol.DeployResourceRequest(resources=resources, tenantId=tenant))

    def deploy_text(self, name, text, tenant=""):
        resource = protocol.Resource(name=name, content=text.encode())
        return self.call("DeployResource", protocol.DeployResourceRequest(resources=[resource], tenantId=tenant))

    def create(self, process, **variables):
        request = protocol.CreateProcessInstanceRequest(bpmnProcessId=process, version=-1, variables=json.dumps(variables))
        return self.call("CreateProcessInstance", request).processInstanceKey

    def activate(self, job_type, count=100, wait_ms=-1, timeout_ms=60_000):
        request = protocol.ActivateJobsRequest(
            type=job_type, worker="test", timeout=timeout_ms, maxJobsToActivate=count, requestTimeout=wait_ms
        )
        return [job for part in self.call("ActivateJobs", request) for job in part.jobs]

    def complete(self, job, **variables):
        self.call("CompleteJob", protocol.CompleteJobRequest(jobKey=job.key, variables=json.dumps(variables)))

    def publish(self, name, correlation_key, ttl_ms=0, **variables):
        request = protocol.PublishMessageRequest(
            name=name, correlationKey=correlation_key, timeToLive=ttl_ms, variables=json.dumps(variables)
        )
        return self.call("PublishMessage", request).key

    def cancel(self, instance):
        self.call("CancelProcessInstance", protocol.CancelProcessInstanceRequest(processInstanceKey=instance))

"""The named signature schemes of webhooks. Each signature is made by the vendor's own library."""

import contextlib
import datetime
import functools
import json
import subprocess
import sys
import time
import urllib.parse

from slack_sdk.signature import SignatureVerifier
from standardwebhooks import Webhook
from stripe import WebhookSignature
from twilio.request_validator import RequestValidator

from tests.broker.webhooks import starting
from tests.harness import Broker, Http, Suite, contains, free_address, same
from tests.runner.install import TOOLS

suite, stack = Suite("webhook_signatures"), contextlib.ExitStack()
SECRET, OTHER = "whsec_c2lnbmluZy1rZXktb2YtdGVzdHM=", "whsec_YW5vdGhlci1zaWduaW5nLWtleQ=="
BODY, JSON = json.dumps({"id": "größe"}, ensure_ascii=False), {"Content-Type": "application/json"}
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
RESULT = {"resultExpression": "={id: request.body.id}", "synchronousResponse": "true",
          "inbound.responseExpression": "={body: correlation.variables}"}
address = free_address()


@functools.cache
def broker():
    flags = ["--connectors", "webhook", "--webhook-addr", address]
    return stack.enter_context(Broker(flags=flags, environment={"TIDEMILL_SECRET_KEY": SECRET}))


def deploy(context, scheme, status=200, **more):
    properties = {"inbound.hmacScheme": scheme, "inbound.hmacSecret": "{{secrets.KEY}}"} | RESULT
    return broker().deploy({"p.bpmn": starting(context, properties | {f"inbound.{name}": it for name, it in more.items()})}, status)


def send(status, path, body, headers):
    return Http(address).call("POST", f"/inbound/{path}", body.encode(), status, headers=headers)


def stripe(secret, body, seconds):
    signatures = [WebhookSignature._compute_signature(f"{seconds}.{body}", it) for it in (OTHER, secret)]
    header = f"t={seconds},v1={signatures[0]},v1={signatures[1]},v0=00"
    WebhookSignature.verify_header(body, header, secret)
    return {"Stripe-Signature": header}


def slack(secret, body, seconds):
    signature = SignatureVerifier(secret).generate_signature(timestamp=str(seconds), body=body)
    return {"X-Slack-Signature": signature, "X-Slack-Request-Timestamp": str(seconds)}


def standard(secret, body, seconds, prefix="webhook"):
    moment = datetime.datetime.fromtimestamp(seconds, datetime.UTC)
    signatures = " ".join(Webhook(it).sign("msg_1", moment, body) for it in (OTHER, secret))
    return {f"{prefix}-id": "msg_1", f"{prefix}-timestamp": str(seconds), f"{prefix}-signature": signatures}


def github(secret, body, _seconds):
    script = 'import {sign} from "@octokit/webhooks-methods"; console.log(await sign(...process.argv.slice(1)))'
    command = ["node", "--input-type=module", "-e", script, secret, body]
    return {"X-Hub-Signature-256": subprocess.check_output(command, cwd=TOOLS / "octokit", text=True).strip()}


@suite.check("Stripe, Slack, Standard Webhooks and GitHub cover the key, the body and the time")
def schemes():
    svix = functools.partial(standard, prefix="svix")
    for scheme, sign in (("stripe", stripe), ("slack", slack), ("standard-webhooks", standard), ("standard-webhooks", svix),
                         ("github", github)):
        now = int(time.time())
        deploy(scheme, scheme)
        same(send(200, scheme, BODY, JSON | sign(SECRET, BODY, now - 200)), json.loads(BODY))
        send(401, scheme, BODY, JSON | sign(OTHER, BODY, now))
        send(401, scheme, BODY + " ", JSON | sign(SECRET, BODY, now))
        send(401, scheme, BODY, JSON)
        if scheme != "github":
            for seconds in (now - 400, now + 400):
                contains(send(401, scheme, BODY, JSON | sign(SECRET, BODY, seconds))["detail"], "time")
            deploy(scheme, scheme, hmacTolerance="PT10M")
            send(200, scheme, BODY, JSON | sign(SECRET, BODY, now - 400))
    contains(deploy("bad", "paypal", 400)["detail"], "inbound.hmacScheme")
    contains(deploy("bad", "stripe", 400, shouldValidateHmac="disabled")["detail"], "inbound.hmacScheme")


@suite.check("Twilio covers the URL and a form, or the hash of another body")
def twilio():
    def signed(path, fields=None, host=address):
        return {"X-Twilio-Signature": validator.compute_signature(f"http://{host}/inbound/{path}", fields)}

    validator, fields = RequestValidator(SECRET), {"id": "größe & mehr", "From": "+47 1"}
    form, hashed = urllib.parse.urlencode(fields), f"twilio?bodySHA256={validator.compute_hash(BODY)}"
    deploy("twilio", "twilio")
    for host in (address, "127.0.0.1"):
        same(send(200, "twilio?b=1&a=2", form, FORM | signed("twilio?b=1&a=2", fields, host)), {"id": fields["id"]})
    send(401, "twilio?b=2&a=2", form, FORM | signed("twilio?b=1&a=2", fields))
    send(401, "twilio", form + "&x=1", FORM | signed("twilio", fields))
    send(200, hashed, BODY, JSON | signed(hashed))
    send(401, hashed, "{}", JSON | signed(hashed))
    send(401, "twilio", BODY, JSON | signed("twilio"))
    deploy("twilio", "", shouldValidateHmac="enabled", hmacHeader="X-Twilio-Signature", hmacAlgorithm="sha_1",
           hmacScopes="URL,PARAMETERS")
    send(200, hashed, BODY, JSON | signed(hashed))
    send(401, hashed, "{}", JSON | signed(hashed))


@suite.check("Camunda's Slack template receives events and commands, and Slack can verify the address")
def slack_template():
    properties = {"inbound.type": "io.camunda:slack-webhook:1", "inbound.slackSigningSecret": "{{secrets.KEY}}",
                  "resultExpression": "={id: request.body.id, text: connectorData.text}"}
    broker().deploy({"p.bpmn": starting("bot", RESULT | properties)})
    now, challenge, command = int(time.time()), '{"type": "url_verification", "challenge": "c"}', "command=%2Fgo&text=now"
    same(send(200, "bot", challenge, JSON | slack(SECRET, challenge, now)), {"challenge": "c"})
    send(401, "bot", challenge, JSON | slack(OTHER, challenge, now))
    same(send(200, "bot", BODY, JSON | slack(SECRET, BODY, now)), {"id": "größe", "text": None})
    same(send(200, "bot", command, FORM | slack(SECRET, command, now))["text"], "now")
    same(len(broker().find("process-instances", processDefinitionId="bot")), 2)


@suite.check("the payload of a Slack interaction is the body")
def slack_interaction():
    click = {"type": "block_actions", "id": "größe", "actions": [{"value": "A-17"}]}
    form = urllib.parse.urlencode({"payload": json.dumps(click)})
    headers = FORM | slack(SECRET, form, int(time.time()))
    template = {"inbound.type": "io.camunda:slack-webhook:1", "inbound.slackSigningSecret": "{{secrets.KEY}}",
                "activationCondition": '=request.body.type = "block_actions"'}
    for source, expected in (("body", click), ("request.body.payload", json.dumps(click))):
        broker().deploy({"p.bpmn": starting("button", RESULT | template | {"resultExpression": f"={{got: {source}}}"})})
        same(send(200, "button", form, headers), {"got": expected})
    deploy("scheme", "slack")
    same(send(200, "scheme", form, headers), {"id": "größe"})


if __name__ == "__main__":
    with stack:
        sys.exit(suite.main())

"""Runs the process on its own broker, with the real workers."""

from datetime import timedelta

from camunda_orchestration_sdk import CamundaClient, ConsistencyOptions, ElementInstanceKey, ProcessInstanceKey, models
from tidemill import Broker

VALID_IBAN = "DE89370400440532013000"
# Repeats a search until it returns a result.
WAIT = ConsistencyOptions(wait_up_to_ms=60_000, poll_interval_ms=100)


def submit(client: CamundaClient, category: str, amount: float, iban: str = VALID_IBAN) -> ProcessInstanceKey:
    variables = {"employee": "E-1042", "category": category, "amount": amount, "iban": iban}
    request = models.ProcessCreationById.from_dict({"processDefinitionId": "expense", "variables": variables})
    return client.create_process_instance(data=request).process_instance_key


def wait_for_review(client: CamundaClient, key: ProcessInstanceKey) -> models.UserTaskResult:
    query = models.UserTaskSearchQuery.from_dict({"filter": {"processInstanceKey": key, "state": "CREATED"}})
    return client.search_user_tasks(data=query, consistency=WAIT).items[0]


def review(client: CamundaClient, key: ProcessInstanceKey, approved: bool) -> None:
    completion = models.UserTaskCompletionRequest.from_dict({"variables": {"approved": approved}})
    client.complete_user_task(wait_for_review(client, key).user_task_key, data=completion)


def end_event(client: CamundaClient, key: ProcessInstanceKey) -> str:
    """Waits until the instance reaches an end event, and returns the event's ID."""
    query = models.ElementInstanceSearchQuery.from_dict({"filter": {"processInstanceKey": key, "type": "END_EVENT"}})
    return client.search_element_instances(data=query, consistency=WAIT).items[0].element_id


def test_small_expense_is_paid_without_review(client: CamundaClient) -> None:
    key = submit(client, "meals", 35)
    assert end_event(client, key) == "reimbursed"


def test_approved_expense_is_paid(client: CamundaClient) -> None:
    key = submit(client, "travel", 900)
    review(client, key, approved=True)
    assert end_event(client, key) == "reimbursed"


def test_rejected_expense_is_not_paid(client: CamundaClient) -> None:
    key = submit(client, "travel", 900)
    review(client, key, approved=False)
    assert end_event(client, key) == "rejected"


def test_managers_are_reminded_after_two_days(client: CamundaClient, tidemill: Broker) -> None:
    key = submit(client, "travel", 900)
    wait_for_review(client, key)
    tidemill.advance_clock(timedelta(hours=49))
    assert end_event(client, key) == "reminded"


def test_invalid_iban_raises_an_incident_that_can_be_resolved(client: CamundaClient) -> None:
    key = submit(client, "meals", 35, iban="DE89")
    query = models.IncidentSearchQuery.from_dict({"filter": {"processInstanceKey": key}})
    incident = client.search_incidents(data=query, consistency=WAIT).items[0]
    assert incident.error_message == "Invalid IBAN: DE89"
    assert incident.job_key is not None

    correction = models.SetVariableRequest.from_dict({"variables": {"iban": VALID_IBAN}})
    client.create_element_instance_variables(ElementInstanceKey(key), data=correction)
    client.update_job(incident.job_key, data=models.JobUpdateRequest(models.JobChangeset(retries=1)))
    client.resolve_incident(incident.incident_key)
    assert end_event(client, key) == "reimbursed"

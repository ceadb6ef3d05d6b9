"""The behavior that the four example applications share, checked through the API while their workers run."""

from tests.examples import api
from tests.examples.reader import Reader
from tests.harness import expect

# Differs from the IBAN in the examples' own tests and pages, so that their output cannot satisfy these checks.
IBAN = "NL91ABNA0417164300"
DAY_MS = 86_400_000


def submit(category: str, amount: float, iban: str = IBAN) -> str:
    return api.broker.create("expense", {"employee": "E-7", "category": category, "amount": amount, "iban": iban})


def review(key: str, approved: bool) -> None:
    task = api.broker.find("user-tasks", processInstanceKey=key, state="CREATED")[0]["userTaskKey"]
    form = api.broker.call("GET", f"/v2/user-tasks/{task}/form")
    expect(form["formId"] == "expense-review", f"the task has the form {form['formId']}")
    api.broker.call("POST", f"/v2/user-tasks/{task}/completion", {"variables": {"approved": approved}})


def expect_tasks(key: str, *tasks: str) -> None:
    completed = api.completed_tasks(key)
    expect(completed == {"check-policy", *tasks}, f"expected the tasks {tasks}, found {completed}")
    payment = api.variables_of(key).get("paymentId")
    expect(payment == (f"PAY-{key}" if "reimburse" in tasks else None), f"instance {key} has the payment ID {payment}")


def check_application(reader: Reader) -> None:
    small, approved, rejected = submit("meals", 49.5), submit("travel", 501), submit("equipment", 12)
    invalid = submit("travel", 77, iban=f"{IBAN} ")

    review(approved, approved=True)
    expect_tasks(small, "reimburse")
    expect_tasks(approved, "review", "reimburse")
    reader.expect_output(f"Paid 49.5 EUR to {IBAN}\nPaid 501 EUR to {IBAN}")

    incident = api.broker.find("incidents", processInstanceKey=invalid, state="ACTIVE")[0]
    expect(f"Invalid IBAN: {IBAN} " in incident["errorMessage"], f"unexpected incident: {incident}")
    expect("Paid 77" not in reader.transcript(), "the worker paid to an invalid IBAN")
    api.broker.call("PUT", f"/v2/element-instances/{invalid}/variables", {"variables": {"iban": IBAN}})
    api.broker.call("POST", f"/v2/process-instances/{invalid}/incident-resolution")
    expect_tasks(invalid, "reimburse")

    api.broker.find("user-tasks", processInstanceKey=rejected)
    expect("from E-7" not in reader.transcript(), "the reminder was sent too early")
    api.broker.call("POST", "/actuator/clock/add", {"offsetMilli": 2 * DAY_MS})
    reader.expect_output("Message to managers: An expense from E-7 is waiting for review.")
    review(rejected, approved=False)
    expect_tasks(rejected, "review", "send-reminder", "send-rejection")
    reader.expect_output("Message to E-7: Your expense of 12 EUR was rejected.")

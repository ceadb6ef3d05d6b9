package main

// These tests run the process on their own broker, with the real workers.

import (
	"testing"
	"time"

	"github.com/camunda/zeebe/clients/go/v8/pkg/zbc"
	"tidemilltest"
)

const validIBAN = "DE89370400440532013000"

var (
	broker *tidemilltest.Broker
	client zbc.Client
)

// setUp deploys the models and runs the workers. The broker is purged after the test.
func setUp(t *testing.T) {
	t.Helper()
	broker = tidemilltest.Shared(t)
	var err error
	client, err = zbc.NewClient(&zbc.ClientConfig{GatewayAddress: broker.GRPCAddress, UsePlaintextConnection: true})
	check(t, err)
	t.Cleanup(func() { check(t, client.Close()) })
	check(t, deployModels(t.Context(), client))
	t.Cleanup(startWorkers(client))
}

func submit(t *testing.T, category string, amount float64, iban string) int64 {
	t.Helper()
	command, err := client.NewCreateInstanceCommand().BPMNProcessId("expense").LatestVersion().
		VariablesFromMap(variables{"employee": "E-1042", "category": category, "amount": amount, "iban": iban})
	check(t, err)
	instance, err := command.Send(t.Context())
	check(t, err)
	return instance.ProcessInstanceKey
}

func review(t *testing.T, key int64, approved bool) {
	t.Helper()
	found := waitFor(t, "user-tasks", key, object{"state": "CREATED"})
	call(t, "POST", "user-tasks/"+found.UserTaskKey+"/completion", object{"variables": object{"approved": approved}})
}

func expectEndEvent(t *testing.T, key int64, want string) {
	t.Helper()
	if got := waitFor(t, "element-instances", key, object{"type": "END_EVENT"}).ElementID; got != want {
		t.Errorf("end event = %q, want %q", got, want)
	}
}

func TestSmallExpenseIsPaidWithoutReview(t *testing.T) {
	setUp(t)
	key := submit(t, "meals", 35, validIBAN)
	expectEndEvent(t, key, "reimbursed")
}

func TestApprovedExpenseIsPaid(t *testing.T) {
	setUp(t)
	key := submit(t, "travel", 900, validIBAN)
	review(t, key, true)
	expectEndEvent(t, key, "reimbursed")
}

func TestRejectedExpenseIsNotPaid(t *testing.T) {
	setUp(t)
	key := submit(t, "travel", 900, validIBAN)
	review(t, key, false)
	expectEndEvent(t, key, "rejected")
}

func TestManagersAreRemindedAfterTwoDays(t *testing.T) {
	setUp(t)
	key := submit(t, "travel", 900, validIBAN)
	waitFor(t, "user-tasks", key, object{"state": "CREATED"})
	broker.AdvanceClock(t, 49*time.Hour)
	expectEndEvent(t, key, "reminded")
}

func TestInvalidIBANRaisesAnIncidentThatCanBeResolved(t *testing.T) {
	setUp(t)
	ctx := t.Context()
	key := submit(t, "meals", 35, "DE89")
	incident := waitFor(t, "incidents", key, object{})
	if want := "Invalid IBAN: DE89"; incident.ErrorMessage != want {
		t.Errorf("error message = %q, want %q", incident.ErrorMessage, want)
	}

	correction, err := client.NewSetVariablesCommand().ElementInstanceKey(key).VariablesFromMap(variables{"iban": validIBAN})
	check(t, err)
	_, err = correction.Send(ctx)
	check(t, err)
	_, err = client.NewUpdateJobRetriesCommand().JobKey(incident.JobKey).Retries(1).Send(ctx)
	check(t, err)
	_, err = client.NewResolveIncidentCommand().IncidentKey(incident.IncidentKey).Send(ctx)
	check(t, err)
	expectEndEvent(t, key, "reimbursed")
}

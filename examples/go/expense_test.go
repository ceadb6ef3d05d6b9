package main

// These tests run the process on a development broker, with the real workers.

import (
	"context"
	"log"
	"testing"
	"time"

	"github.com/camunda/zeebe/clients/go/v8/pkg/zbc"
)

const validIBAN = "DE89370400440532013000"

var client zbc.Client

func TestMain(m *testing.M) {
	var err error
	if client, err = connect(); err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := deployModels(context.Background(), client); err != nil {
		log.Fatal(err)
	}
	stopWorkers := startWorkers(client)
	defer stopWorkers()
	m.Run()
}

func submit(t *testing.T, category string, amount float64, iban string) int64 {
	t.Helper()
	command, err := client.NewCreateInstanceCommand().BPMNProcessId("expense").LatestVersion().
		VariablesFromMap(variables{"employee": "E-1042", "category": category, "amount": amount, "iban": iban})
	check(t, err)
	instance, err := command.Send(context.Background())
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
	key := submit(t, "meals", 35, validIBAN)
	expectEndEvent(t, key, "reimbursed")
}

func TestApprovedExpenseIsPaid(t *testing.T) {
	key := submit(t, "travel", 900, validIBAN)
	review(t, key, true)
	expectEndEvent(t, key, "reimbursed")
}

func TestRejectedExpenseIsNotPaid(t *testing.T) {
	key := submit(t, "travel", 900, validIBAN)
	review(t, key, false)
	expectEndEvent(t, key, "rejected")
}

func TestManagersAreRemindedAfterTwoDays(t *testing.T) {
	key := submit(t, "travel", 900, validIBAN)
	waitFor(t, "user-tasks", key, object{"state": "CREATED"})

	call(t, "PUT", "clock", object{"timestamp": time.Now().Add(49 * time.Hour).UnixMilli()})
	t.Cleanup(func() { call(t, "POST", "clock/reset", object{}) })

	expectEndEvent(t, key, "reminded")
	_, err := client.NewCancelInstanceCommand().ProcessInstanceKey(key).Send(context.Background())
	check(t, err)
}

func TestInvalidIBANRaisesAnIncidentThatCanBeResolved(t *testing.T) {
	ctx := context.Background()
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

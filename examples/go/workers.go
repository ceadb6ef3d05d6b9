package main

import (
	"context"
	"fmt"
	"log"
	"regexp"
	"time"

	"github.com/camunda/zeebe/clients/go/v8/pkg/entities"
	"github.com/camunda/zeebe/clients/go/v8/pkg/worker"
	"github.com/camunda/zeebe/clients/go/v8/pkg/zbc"
)

const (
	jobTimeout = 30 * time.Second
	// Closing a worker waits for its current poll, so short polls make shutdown fast.
	pollTimeout = 2 * time.Second
)

var ibanPattern = regexp.MustCompile(`^[A-Z]{2}[0-9]{2}[A-Z0-9]{11,30}$`)

type variables = map[string]any

// A task handles one job and returns the variables to add to the process instance.
type task func(entities.Job) (variables, error)

func reimburse(job entities.Job) (variables, error) {
	var expense struct {
		Amount float64 `json:"amount"`
		IBAN   string  `json:"iban"`
	}
	if err := job.GetVariablesAs(&expense); err != nil {
		return nil, err
	}
	if !ibanPattern.MatchString(expense.IBAN) {
		return nil, fmt.Errorf("Invalid IBAN: %s", expense.IBAN)
	}
	// A job can be delivered more than once. A stable ID lets the bank detect duplicates.
	paymentID := fmt.Sprintf("PAY-%d", job.ProcessInstanceKey)
	log.Printf("Paid %v EUR to %s", expense.Amount, expense.IBAN)
	return variables{"paymentId": paymentID}, nil
}

func notify(job entities.Job) (variables, error) {
	var notification struct {
		Recipient string `json:"recipient"`
		Message   string `json:"message"`
	}
	if err := job.GetVariablesAs(&notification); err != nil {
		return nil, err
	}
	log.Printf("Message to %s: %s", notification.Recipient, notification.Message)
	return variables{}, nil
}

// startWorkers opens a worker for each job type and returns a function that stops them.
func startWorkers(client zbc.Client) (stop func()) {
	var workers []worker.JobWorker
	for jobType, run := range map[string]task{"reimburse": reimburse, "notify": notify} {
		handler := func(jobs worker.JobClient, job entities.Job) {
			if err := handle(jobs, job, run); err != nil {
				log.Printf("Cannot report the result of job %d: %v", job.Key, err)
			}
		}
		builder := client.NewJobWorker().JobType(jobType).Handler(handler)
		workers = append(workers, builder.Timeout(jobTimeout).RequestTimeout(pollTimeout).Open())
	}
	return func() {
		for _, w := range workers {
			w.Close()
		}
	}
}

// handle runs a task and completes or fails its job.
func handle(jobs worker.JobClient, job entities.Job, run task) error {
	ctx, cancel := context.WithTimeout(context.Background(), jobTimeout)
	defer cancel()

	result, failure := run(job)
	if failure != nil {
		// These tasks fail only on invalid input, so a retry would fail again.
		// With no retries left, the broker raises an incident.
		_, err := jobs.NewFailJobCommand().JobKey(job.Key).Retries(0).ErrorMessage(failure.Error()).Send(ctx)
		return err
	}
	command, err := jobs.NewCompleteJobCommand().JobKey(job.Key).VariablesFromMap(result)
	if err != nil {
		return err
	}
	_, err = command.Send(ctx)
	return err
}

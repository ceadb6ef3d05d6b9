package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	"google.golang.org/protobuf/types/known/durationpb"
)

// The variables of an instance, as `tidemill load` sends them.
type variables struct {
	BenchID string `json:"bench_id"`
}

// Pollers of the worker for each kind of task; the default of two is few for many workflows in flight.
const pollers = 8

const (
	backlogInFlight   = 16
	searchesPerSecond = 10
)

// The ID of the newest order.
var lastStarted atomic.Pointer[string]

func task(context.Context, variables) error { return nil }

func oneTask(ctx workflow.Context, given variables) error {
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: operationLimit})
	return workflow.ExecuteActivity(ctx, task, given).Get(ctx, nil)
}

// Each operation is a complete workflow: an order, or a single activity if there are no samples. This process is both
// the client and the worker.
func runInTemporal(samples []sample) subject {
	return func(addresses []string, _ int) (operation, func(), error) { return startWorker(addresses[0], samples) }
}

func registerNamespace(link client.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), operationLimit)
	defer cancel()
	_, err := link.WorkflowService().RegisterNamespace(ctx, &workflowservice.RegisterNamespaceRequest{
		Namespace: client.DefaultNamespace, WorkflowExecutionRetentionPeriod: durationpb.New(30 * 24 * time.Hour),
	})
	if _, exists := errors.AsType[*serviceerror.NamespaceAlreadyExists](err); exists {
		return nil
	}
	return err
}

func runOrder(ctx context.Context, link client.Client, options client.StartWorkflowOptions, given sample) error {
	started, err := link.ExecuteWorkflow(ctx, options, "order", json.RawMessage(given.Variables))
	if err != nil {
		return err
	}
	lastStarted.Store(&options.ID)
	var receipt string
	if err := started.Get(ctx, &receipt); err != nil {
		return err
	}
	if expected := options.ID + given.Receipt; receipt != expected {
		return fmt.Errorf("expected the receipt %s, but got %s", expected, receipt)
	}
	return nil
}

func dial(address string) (client.Client, error) {
	logger := log.NewStructuredLogger(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{
		Level: slog.LevelError,
	})))
	return client.Dial(client.Options{HostPort: address, Logger: logger})
}

// Starts workflows in a task queue that has no worker.
func createBacklog(address string, count int) error {
	link, err := dial(address)
	if err != nil {
		return err
	}
	defer link.Close()
	var clients sync.WaitGroup
	failures := make([]error, backlogInFlight)
	for first := range backlogInFlight {
		clients.Go(func() {
			for number := first; number < count && failures[first] == nil; number += backlogInFlight {
				options := client.StartWorkflowOptions{ID: fmt.Sprintf("waiting-%d", number), TaskQueue: "unattended"}
				_, failures[first] = link.ExecuteWorkflow(context.Background(), options, "oneTask", variables{options.ID})
			}
		})
	}
	clients.Wait()
	if err := errors.Join(failures...); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(map[string]int{"started": count, "errors": 0})
}

// Alternates between the newest running workflows and the last order that was started, until the measurement is over.
func searchInTemporal(address string, measured *measurement) {
	link, err := dial(address)
	if err != nil {
		measured.errors.Add(1)
		return
	}
	defer link.Close()
	measured.searches = newMeasurement(0, time.Until(measured.to), true)
	measured.searches.open(func(ctx context.Context, number int64) error {
		if id := lastStarted.Load(); id != nil && number%2 == 1 {
			_, err := link.DescribeWorkflowExecution(ctx, *id, "")
			return err
		}
		_, err := link.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{PageSize: 20, Query: "ExecutionStatus='Running'"})
		return err
	}, searchesPerSecond)
}

func startWorker(address string, samples []sample) (operation, func(), error) {
	link, err := dial(address)
	if err != nil {
		return nil, nil, err
	}
	if err := registerNamespace(link); err != nil {
		link.Close()
		return nil, nil, err
	}
	// A queue of this run alone: what an earlier one left behind does not count.
	queue := fmt.Sprintf("bench-%d", time.Now().UnixNano())
	work := worker.New(link, queue, worker.Options{
		MaxConcurrentWorkflowTaskPollers: pollers, MaxConcurrentActivityTaskPollers: pollers,
	})
	work.RegisterWorkflow(oneTask)
	work.RegisterActivity(task)
	work.RegisterWorkflow(order)
	work.RegisterWorkflow(shipment)
	work.RegisterActivity(perform)
	if err := work.Start(); err != nil {
		link.Close()
		return nil, nil, err
	}
	end := func() {
		work.Stop()
		link.Close()
	}
	return func(ctx context.Context, number int64) error {
		id := fmt.Sprintf("%s-%d", queue, number)
		options := client.StartWorkflowOptions{ID: id, TaskQueue: queue, EnableEagerStart: true}
		if len(samples) > 0 {
			return runOrder(ctx, link, options, samples[int(number)%len(samples)])
		}
		started, err := link.ExecuteWorkflow(ctx, options, oneTask, variables{id})
		if err != nil {
			return err
		}
		return started.Get(ctx, nil)
	}, end, nil
}

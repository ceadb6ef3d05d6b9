package main

// The order workload for Temporal, equivalent to tools/load/src/order.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"time"

	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/workflow"
)

const paymentSignal = "bench-payment"

// A line of `tidemill bench order-data`.
type sample struct{ Variables, Receipt string }

// The variables of an instance. Documents stay encoded, so that only the tasks that need one parse it.
type state struct {
	ID         string
	Warehouses []string
	Warehouse  string
	Customer   json.RawMessage
	Items      json.RawMessage
	Delivery   json.RawMessage
	Notes      json.RawMessage
	results
}

// The variables that tasks produce.
type results struct {
	Numbers map[string]int64
	Texts   map[string]string
}

func readSamples(path string) ([]sample, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var samples []sample
	for decoder := json.NewDecoder(file); decoder.More(); {
		var one sample
		if err := decoder.Decode(&one); err != nil {
			return nil, err
		}
		samples = append(samples, one)
	}
	if len(samples) == 0 {
		return nil, fmt.Errorf("%s contains no orders", path)
	}
	return samples, nil
}

func (s state) checksum() (sum int64) {
	for _, document := range [][]byte{s.Customer, s.Items, s.Delivery, s.Notes} {
		for _, one := range document {
			sum += int64(one)
		}
	}
	return sum
}

func perform(ctx context.Context, task string, in state) (out results, err error) {
	out = results{map[string]int64{}, map[string]string{}}
	var customer struct {
		Tier string
		Risk int64
	}
	var items []struct {
		Warehouse              string
		Quantity, Cents, Grams int64
	}
	time.Sleep(workTime)
	switch task {
	case "validate":
		err = errors.Join(json.Unmarshal(in.Customer, &customer), json.Unmarshal(in.Items, &items))
		out.Texts["tier"] = customer.Tier
		for _, item := range items {
			out.Numbers["total"] += item.Quantity * item.Cents
		}
	case "screen":
		err = json.Unmarshal(in.Customer, &customer)
		out.Numbers["risk"] = customer.Risk
	case "charge":
		out.Numbers["amount"] = in.Numbers["total"] * (100 - in.Numbers["discount"]) / 100
		err = pay(ctx, in.ID, out.Numbers["amount"])
	case "pack":
		err = json.Unmarshal(in.Items, &items)
		for _, item := range items {
			if item.Warehouse == in.Warehouse {
				out.Numbers[in.Warehouse] += item.Quantity * item.Grams
			}
		}
	case "label":
		out.Texts["label"] = fmt.Sprintf("%d-%d-%d", in.Numbers["north"], in.Numbers["south"], in.Numbers["west"])
	case "dispatch":
		out.Texts["tracking"] = fmt.Sprintf("%s/%d", in.Texts["label"], in.checksum())
	case "invoice":
		out.Texts["invoice"] = fmt.Sprintf("%s/%d/%d", in.ID, in.Numbers["paid"], in.Numbers["risk"])
	case "notify":
		out.Texts["receipt"] = fmt.Sprintf("%s/%s/%d", in.Texts["invoice"], in.Texts["tracking"], in.checksum())
	default:
		err = fmt.Errorf("unknown task %s", task)
	}
	return out, err
}

// An order whose delayed payment fails never ends, and so counts as an error.
func pay(ctx context.Context, id string, amount int64) error {
	link := activity.GetClient(ctx)
	if paymentTime == 0 {
		return link.SignalWorkflow(ctx, id, "", paymentSignal, amount)
	}
	time.AfterFunc(paymentTime, func() {
		if err := link.SignalWorkflow(context.Background(), id, "", paymentSignal, amount); err != nil {
			log.Print(err)
		}
	})
	return nil
}

// The rules of discount.dmn.
func discount(tier string, total int64) int64 {
	switch {
	case tier == "gold" && total >= 600_000:
		return 15
	case tier == "gold":
		return 10
	case tier == "silver" && total >= 600_000:
		return 7
	case tier == "silver":
		return 5
	case total >= 700_000:
		return 2
	}
	return 0
}

func (s state) start(ctx workflow.Context, task string) workflow.Future {
	return workflow.ExecuteActivity(workflow.WithStartToCloseTimeout(ctx, instanceLimit), perform, task, s)
}

func (s state) merge(ctx workflow.Context, futures ...workflow.Future) error {
	for _, future := range futures {
		var out results
		if err := future.Get(ctx, &out); err != nil {
			return err
		}
		maps.Copy(s.Numbers, out.Numbers)
		maps.Copy(s.Texts, out.Texts)
	}
	return nil
}

func (s state) sequence(ctx workflow.Context, tasks ...string) error {
	for _, task := range tasks {
		if err := s.merge(ctx, s.start(ctx, task)); err != nil {
			return err
		}
	}
	return nil
}

func shipment(ctx workflow.Context, s state) (results, error) {
	err := s.sequence(ctx, "label", "dispatch")
	return s.results, err
}

// The timer starts together with the request, because the signal may arrive before the activity has completed.
func (s state) collectPayment(ctx workflow.Context) error {
	timerContext, cancelTimer := workflow.WithCancel(ctx)
	defer cancelTimer()
	deadline := workflow.NewTimer(timerContext, time.Hour)
	err := s.sequence(ctx, "charge")
	if err != nil {
		return err
	}
	var paid int64
	workflow.NewSelector(ctx).
		AddReceive(workflow.GetSignalChannel(ctx, paymentSignal), func(c workflow.ReceiveChannel, _ bool) { c.Receive(ctx, &paid) }).
		AddFuture(deadline, func(workflow.Future) { err = errors.New("the order was not paid") }).
		Select(ctx)
	s.Numbers["paid"] = paid
	return err
}

func order(ctx workflow.Context, s state) (string, error) {
	s.ID, s.results = workflow.GetInfo(ctx).WorkflowExecution.ID, results{map[string]int64{}, map[string]string{}}
	if err := s.sequence(ctx, "validate"); err != nil {
		return "", err
	}
	s.Numbers["discount"] = discount(s.Texts["tier"], s.Numbers["total"])
	if err := s.sequence(ctx, "screen"); err != nil {
		return "", err
	}
	if err := s.collectPayment(ctx); err != nil {
		return "", err
	}
	var parcels []workflow.Future
	for _, s.Warehouse = range s.Warehouses {
		parcels = append(parcels, s.start(ctx, "pack"))
	}
	if err := s.merge(ctx, parcels...); err != nil {
		return "", err
	}
	if err := s.merge(ctx, workflow.ExecuteChildWorkflow(ctx, shipment, s)); err != nil {
		return "", err
	}
	err := s.sequence(ctx, "invoice", "notify")
	return s.Texts["receipt"], err
}

// Command expenses deploys the expense models and runs the job workers.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/camunda/zeebe/clients/go/v8/pkg/zbc"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()

	client, err := connect()
	if err != nil {
		return err
	}
	defer client.Close()

	if err := deployModels(ctx, client); err != nil {
		return err
	}
	stopWorkers := startWorkers(client)
	defer stopWorkers()

	log.Print("Waiting for jobs")
	<-ctx.Done()
	return nil
}

// connect creates a client. ZEEBE_ADDRESS and ZEEBE_INSECURE_CONNECTION override these settings.
func connect() (zbc.Client, error) {
	return zbc.NewClient(&zbc.ClientConfig{GatewayAddress: "localhost:26500", UsePlaintextConnection: true})
}

func deployModels(ctx context.Context, client zbc.Client) error {
	_, err := client.NewDeployResourceCommand().
		AddResourceFile("../models/expense.bpmn").
		AddResourceFile("../models/expense-policy.dmn").
		AddResourceFile("../models/expense-review.form").
		Send(ctx)
	return err
}

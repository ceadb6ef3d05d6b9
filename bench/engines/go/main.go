// Puts load on a system that Tidemill is measured beside, and prints one JSON object with the keys of `tidemill load
// --output json` for each measurement.
//
//	load etcd|nats|temporal -addresses HOST:PORT,... [-mode closed|open] [-amount 1,64,1024] [-seconds 8] [-warmup 2]
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// An operation returns when the system has acknowledged it. Numbers are unique within a run of this program.
type operation func(ctx context.Context, number int64) error

// What each subject does once for a measurement, and its end.
type subject func(addresses []string, bytes int) (operation, func(), error)

// The times of a job and of the payment of an order. If the payment takes time, a client also searches.
var workTime, paymentTime time.Duration

var subjects = map[string]subject{"etcd": putInEtcd, "nats": publishToNats, "temporal": runInTemporal(nil)}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

func run(arguments []string) error {
	if len(arguments) == 0 || subjects[arguments[0]] == nil {
		return errors.New("the first argument is etcd, nats or temporal")
	}
	flags := flag.NewFlagSet(arguments[0], flag.ExitOnError)
	addresses := flags.String("addresses", "", "of the system, comma-separated")
	mode := flags.String("mode", "closed", "closed: a fixed number in flight; open: a fixed rate; backlog: start workflows that wait")
	amounts := flags.String("amount", "64", "in flight, or a second; several are measured one after the other")
	bytes := flags.Int("bytes", 256, "size of a record")
	seconds := flags.Float64("seconds", 8, "of a measurement")
	warmup := flags.Float64("warmup", 2, "seconds of the same load before it")
	orders := flags.String("orders", "", "for temporal: run the orders in this output of `tidemill bench order-data`")
	flags.DurationVar(&workTime, "work", 0, "for orders: the time of each activity")
	flags.DurationVar(&paymentTime, "payment", 0, "for orders: the time until the payment arrives")
	if err := flags.Parse(arguments[1:]); err != nil {
		return err
	}
	connect := subjects[arguments[0]]
	if *orders != "" {
		samples, err := readSamples(*orders)
		if err != nil {
			return err
		}
		connect = runInTemporal(samples)
	}
	for text := range strings.SplitSeq(*amounts, ",") {
		amount, err := strconv.Atoi(text)
		if err == nil && *mode == "backlog" {
			return createBacklog(*addresses, amount)
		}
		if err != nil || amount <= 0 || *seconds <= 0 || *warmup < 0 || (*mode != "open" && *mode != "closed") {
			return fmt.Errorf("-mode %s -amount %s -seconds %g -warmup %g: not a load", *mode, text, *seconds, *warmup)
		}
		operate, end, err := connect(strings.Split(*addresses, ","), *bytes)
		if err != nil {
			return err
		}
		measured := newMeasurement(span(*warmup), span(*seconds), *orders != "")
		if *mode == "open" {
			var searches sync.WaitGroup
			if paymentTime > 0 {
				searches.Go(func() { searchInTemporal(*addresses, measured) })
			}
			measured.open(operate, amount)
			searches.Wait()
		} else {
			measured.closed(operate, amount)
		}
		end()
		if err := json.NewEncoder(os.Stdout).Encode(measured.report(amount)); err != nil {
			return err
		}
	}
	return nil
}

func span(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

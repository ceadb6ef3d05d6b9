package main

import (
	"context"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	operationLimit = 30 * time.Second
	instanceLimit  = 5 * time.Minute
	// After an error, so that a system that refuses everything is not flooded.
	pauseAfterError = 50 * time.Millisecond
	errorsShown     = 3
)

// Operations that end between from and to count.
type measurement struct {
	from, to time.Time
	// Orders are slow, so those that end later count too, and extend the measured time until lastEnd.
	isOrder bool
	lastEnd time.Time

	mutex        sync.Mutex
	microseconds *hdrhistogram.Histogram

	number, errors atomic.Int64

	// Nil unless a client has searched.
	searches *measurement
}

func newMeasurement(warmup, duration time.Duration, isOrder bool) *measurement {
	from := time.Now().Add(warmup)
	histogram := hdrhistogram.New(1, (2 * instanceLimit).Microseconds(), 3)
	return &measurement{from: from, to: from.Add(duration), isOrder: isOrder, microseconds: histogram}
}

// Latency counts from due, the intended start.
func (m *measurement) one(operate operation, due time.Time) {
	limit := operationLimit
	if m.isOrder {
		limit = instanceLimit
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	err := operate(ctx, m.number.Add(1))
	now := time.Now()
	if err != nil {
		if m.errors.Add(1) <= errorsShown {
			log.Print(err)
		}
		time.Sleep(pauseAfterError)
		return
	}
	if now.After(m.from) && (m.isOrder || now.Before(m.to)) {
		m.mutex.Lock()
		defer m.mutex.Unlock()
		m.lastEnd = now
		// Within the histogram's range, as no operation outlives its limit by much.
		_ = m.microseconds.RecordValue(now.Sub(due).Microseconds())
	}
}

func (m *measurement) closed(operate operation, inFlight int) {
	var clients sync.WaitGroup
	for range inFlight {
		clients.Go(func() {
			for time.Now().Before(m.to) {
				m.one(operate, time.Now())
			}
		})
	}
	clients.Wait()
}

func (m *measurement) open(operate operation, perSecond int) {
	var clients sync.WaitGroup
	step := time.Second / time.Duration(perSecond)
	for due := time.Now(); due.Before(m.to); due = due.Add(step) {
		time.Sleep(time.Until(due))
		clients.Go(func() { m.one(operate, due) })
	}
	clients.Wait()
}

func (m *measurement) report(amount int) map[string]any {
	count, seconds := m.microseconds.TotalCount(), max(m.to.Sub(m.from), m.lastEnd.Sub(m.from)).Seconds()
	report := map[string]any{
		"amount": amount, "started": m.number.Load(), "errors": m.errors.Load(),
		"completed": count, "completed_per_s": float64(count) / seconds, "latency_ms": m.percentiles(),
	}
	if m.searches != nil {
		report["errors"], report["search_latency_ms"] = m.errors.Load()+m.searches.errors.Load(), m.searches.percentiles()
	}
	return report
}

func (m *measurement) percentiles() map[string]float64 {
	at := func(percentile float64) float64 { return float64(m.microseconds.ValueAtPercentile(percentile)) / 1e3 }
	return map[string]float64{"p50": at(50), "p99": at(99)}
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"log"
	"math"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/loadgen"
)

const (
	// maxCallers limits the agents that are created or woken at once.
	maxCallers = 64
	// consumeTimeout is the time within which all agents must consume their messages.
	consumeTimeout = time.Minute
)

// actions holds the commands that prepare or check a trial, and then exit.
var actions = map[string]func(ctx context.Context, c *client.Client, numbers []int){
	"create": create, "wake": wake, "await-consumed": awaitConsumed, "fill-hub": fillHub, "create-senders": createSenders,
}

// forEach calls f with the numbers below count, and exits after an error.
func forEach(ctx context.Context, count int, f func(i int) error) {
	if err := loadgen.Each(ctx, count, maxCallers, f); err != nil {
		log.Fatal(err)
	}
}

// create creates agents. The numbers are their count, and the first fields of Weight in workers.py.
func create(ctx context.Context, c *client.Client, numbers []int) {
	count, smallest, largest, pastStep := numbers[0], float64(numbers[1]), float64(numbers[2]), numbers[3]
	var total atomic.Int64
	forEach(ctx, count, func(i int) error {
		state := []byte("{}")
		if largest > 0 {
			_, position := math.Modf(float64(i) * math.Phi)                                                        // every range of agents gets all sizes
			state = loadgen.GenerateState(uint64(i), int(smallest*math.Pow(largest/smallest, position)), pastStep) //nolint:gosec // i is not negative
		}
		total.Add(int64(len(state)))
		_, err := c.Agent(nameOf(i)).Save(ctx, state)
		return err
	})
	if largest > 0 {
		fmt.Printf("  the states have %d MB\n", total.Load()/1e6)
	}
}

// wake sends a message to each of the first agents.
func wake(ctx context.Context, c *client.Client, numbers []int) {
	forEach(ctx, numbers[0], func(i int) error {
		_, err := client.SendJSON(ctx, c, nameOf(i), "wake")
		return err
	})
}

// awaitConsumed waits until the first agents have empty inboxes.
func awaitConsumed(ctx context.Context, c *client.Client, numbers []int) {
	ctx, cancel := context.WithTimeout(ctx, consumeTimeout)
	defer cancel()
	for i := range numbers[0] {
		for hasMessage(ctx, c.Agent(nameOf(i))) {
			time.Sleep(reportInterval)
		}
	}
}

func hasMessage(ctx context.Context, a *client.Agent) bool {
	for m, err := range a.Messages(ctx) {
		must(m, err)
		return true
	}
	return false
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Support is a customer-service agent with an active and a passive process. One process answers,
// and the other follows its state and takes over when the first dies.
//
//	go run ./cmd/hawser dev --nodes 3               # in another terminal
//	go run ./examples/support serve one             # in a second; kill -9 it
//	go run ./examples/support serve two             # in a third
//	go run ./examples/support ask alice "Where is my parcel?"
//
// Customers may ask over HTTP, too; see web.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

const (
	desk = "support/desk"
	// customers is the prefix of the customers' agents, whose inboxes receive the answers.
	customers = "support/customer/"
	// ttl is the gap in service after the active process crashes.
	ttl = time.Second
	// remembered is the number of earlier exchanges that the model receives.
	remembered = 5
	// forgetEvery is the number of answers after which the model's results are removed from the
	// journal.
	forgetEvery = 1000
)

// exchange is a customer's question and its answer. Its number is its position in the conversation,
// starting at 1.
type exchange struct {
	Customer string `json:"customer"`
	Number   int    `json:"number,omitempty"`
	Question string `json:"question"`
	Answer   string `json:"answer,omitempty"`
	// By is the process that answered.
	By string `json:"by,omitempty"`
}

// conversations is the state of the desk: the newest exchanges of each customer.
type conversations struct {
	By       map[string][]exchange `json:"by"`
	Answered int                   `json:"answered"`
}

// answer answers the next question. One save consumes the question, extends the conversation and
// sends the answer, so a crash leaves either all of these or none.
func answer(c *client.Client) agent.Step[conversations] {
	return func(ctx context.Context, t *agent.Turn[conversations]) error {
		m, err := t.Message(ctx)
		if err != nil {
			return err
		}
		e, err := read(c, m)
		if err != nil {
			fmt.Fprintf(os.Stderr, "support: message %d is not a valid question: %v\n", m.Number, err)
			return nil // the save removes the invalid message from the inbox
		}
		said := t.State.By[e.Customer]
		if len(said) == 0 { // create the customer's agent, whose inbox receives the answer
			if err := enter(ctx, c, customers+e.Customer); err != nil {
				return err
			}
		}
		e.Number, e.By = 1, c.Instance()
		if len(said) > 0 {
			e.Number = said[len(said)-1].Number + 1
		}
		// Model calls are expensive. The effect records the result, so a process that repeats this
		// step after a crash does not call the model again.
		id := fmt.Sprint("message-", m.Number, "/", m.SentAt.UnixNano())
		e.Answer, err = client.EffectJSON(ctx, t, id, hawser.OnUnknownRetry, func(ctx context.Context, _ string) (string, error) {
			return model(ctx, said, e)
		})
		if err != nil {
			return err
		}
		said = append(said, e)
		if t.State.By == nil {
			t.State.By = map[string][]exchange{}
		}
		t.State.By[e.Customer] = said[max(0, len(said)-remembered):]
		if err := t.SendJSON(customers+e.Customer, e); err != nil {
			return err
		}
		if t.State.Answered++; t.State.Answered%forgetEvery == 0 {
			_, err = t.Claim().ForgetEffects(ctx, t.Version())
		}
		return err
	}
}

// read parses and validates a question from an untrusted sender.
func read(c *client.Client, m hawser.Message) (e exchange, err error) {
	if e, err = client.DecodeJSON[exchange](m.Payload); err == nil {
		_, err = hawser.NewAgentID(c.Namespace(), customers+e.Customer)
	}
	return e, err
}

// model simulates a model. After a delay it returns an answer derived from the question and the
// earlier exchanges.
func model(ctx context.Context, said []exchange, e exchange) (string, error) {
	select {
	case <-time.After(10 * time.Millisecond):
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if len(said) == 0 {
		return fmt.Sprintf("Welcome, %s. About %q: we are looking into it.", e.Customer, e.Question), nil
	}
	return fmt.Sprintf("About %q: the same applies as for %q, which you asked before.", e.Question, said[len(said)-1].Question), nil
}

// serve answers questions, or waits as the passive process, until ctx ends.
func serve(ctx context.Context, c *client.Client) error {
	return agent.Run(ctx, c, agent.Config[conversations]{Name: desk, TTL: ttl, Failover: true}, answer(c))
}

// enter creates an agent if it does not exist, so that it can receive messages. It reads first: if
// the leader changes during a save, the cluster may be unable to tell whether that save once
// created an agent that now has many versions.
func enter(ctx context.Context, c *client.Client, name string) error {
	found, err := c.Agent(name).Show(ctx)
	if err == nil && found.Version != nil {
		return nil
	}
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	_, err = c.Agent(name).Save(ctx, []byte("{}"), client.ExpectVersion(0))
	if errors.Is(err, hawser.ErrConflict) || errors.Is(err, hawser.ErrFenced) {
		return nil // the agent already exists
	}
	return err
}

// ask asks a question and waits for the answer. A customer asks one at a time.
func ask(ctx context.Context, c *client.Client, customer, question string) (e exchange, err error) {
	me := c.Agent(customers + customer)
	for _, name := range []string{desk, customers + customer} {
		if err := enter(ctx, c, name); err != nil {
			return e, err
		}
	}
	if _, err := client.SendJSON(ctx, c, desk, exchange{Customer: customer, Question: question}); err != nil {
		return e, err
	}
	for m, err := range me.Inbox(ctx) {
		if err != nil {
			return e, err
		}
		if e, err = client.DecodeJSON[exchange](m.Payload); err != nil {
			return e, err
		}
		// Consume the answer.
		if _, err := me.Save(ctx, m.Payload, client.Overwrite(), client.Consume(m.Number)); err != nil {
			return e, err
		}
		if e.Question == question {
			break // the answers skipped so far belong to earlier questions that timed out
		}
	}
	return e, nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := start(ctx, os.Args[1:]); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "support:", err)
		os.Exit(1)
	}
}

func start(ctx context.Context, args []string) error {
	command := ""
	if len(args) > 0 {
		command = fmt.Sprint(args[0], " ", len(args)-1)
	}
	switch command {
	case "serve 1", "serve 2", "web 1", "ask 2":
	case "probe 1":
		return probe(ctx, args[1])
	default:
		return errors.New("usage: support serve NAME [ADDRESS FOR PROBES] | support web ADDRESS | support ask CUSTOMER QUESTION | support probe URL")
	}
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	if args[0] == "serve" {
		cfg.Instance = args[1] // the name for "hawser agent handover"
	}
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	switch command {
	case "serve 1":
		return serve(ctx, c)
	case "serve 2":
		return serveWithProbes(ctx, c, args[2])
	case "web 1":
		return listen(ctx, args[1], front(c))
	}
	e, err := ask(ctx, c, args[1], args[2])
	if err == nil {
		fmt.Printf("%d. %s (answered by %s)\n", e.Number, e.Answer, e.By)
	}
	return err
}

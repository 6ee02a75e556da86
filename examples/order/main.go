// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Order is a shop in which three agents accept an order together or not at all: one records the
// order, one reduces the stock, and one charges the payment. Each agent is a process. You can kill
// any of them with -9.
//
//	go run ./cmd/hawser dev --nodes 3      # in another terminal
//	go run ./examples/order                # run all agents, and print the outcomes of 30 orders
//	go run ./examples/order stock          # run one agent, in this process
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
)

// These are the names of the agents. The customer places orders, and the clerk asks the book, the
// stock and the payment agent to decide on each order.
const (
	customerName = "order/customer"
	clerkName    = "order/clerk"
	bookName     = "order/book"
	stockName    = "order/stock"
	paymentName  = "order/payment"
)

const (
	orders = 30
	// timeLimit is the time that the three agents get to decide on an order.
	timeLimit = 10 * time.Second
	// credit is the highest accepted price of an order, in EUR.
	credit = 100
)

// initialStock lists the items for sale.
var initialStock = stock{Left: map[string]int{"rope": 20, "anchor": 8}}

type order struct {
	ID    string `json:"id"`
	Item  string `json:"item"`
	Count int    `json:"count"`
	Price int    `json:"price"` // total, in EUR
}

// nth is the nth order of the customer, from 1.
func nth(n int) order {
	o := order{ID: fmt.Sprintf("order-%d", n), Item: "rope", Count: 1 + n%2, Price: 10 * (1 + n%2)}
	if n%3 == 0 {
		o.Item, o.Count, o.Price = "anchor", 1, 40
	}
	if n%10 == 0 {
		o.Price = 500 // above the credit limit, so the order is refused
	}
	return o
}

// outcome is the result of an order.
type outcome struct {
	Order   order  `json:"order"`
	Receipt string `json:"receipt,omitempty"`
	Refused string `json:"refused,omitempty"`
}

// customer places orders and records their outcomes.
type customer struct {
	Placed   int       `json:"placed"`
	Outcomes []outcome `json:"outcomes"`
}

func buy(ctx context.Context, t *agent.Turn[customer]) error {
	switch {
	case t.State.Placed < orders:
		t.State.Placed++
		return t.SendJSON(clerkName, nth(t.State.Placed))
	case len(t.State.Outcomes) == orders:
		return agent.Done
	}
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	o, err := client.DecodeJSON[outcome](m.Payload)
	if err != nil {
		return err
	}
	t.State.Outcomes = append(t.State.Outcomes, o)
	return nil
}

// clerk runs a transaction for each order, one at a time.
type clerk struct {
	// Current is the order that is being decided.
	Current *attempt `json:"current,omitempty"`
}

// attempt holds the fields that identify a transaction when it is retried. The stored deadline
// makes a refusal final: a frozen clerk that resumes cannot begin another attempt.
type attempt struct {
	Order    order     `json:"order"`
	Deadline time.Time `json:"deadline"`
}

// take returns the clerk's step function. It receives an order in one step, and runs the order's
// transaction in the next step. The save between the steps lets another process resume the same
// transaction.
func take(c *client.Client) agent.Step[clerk] {
	return func(ctx context.Context, t *agent.Turn[clerk]) error {
		if t.State.Current == nil {
			m, err := t.Message(ctx)
			if err != nil {
				return err
			}
			var next attempt
			if next.Order, err = client.DecodeJSON[order](m.Payload); err != nil {
				return err
			}
			now, err := c.Now(ctx)
			next.Deadline = now.Add(timeLimit)
			t.State.Current = &next
			return err
		}
		o := t.State.Current.Order
		refused, err := decide(ctx, c, *t.State.Current)
		if err != nil {
			return err
		}
		t.State.Current = nil
		if refused != "" {
			return t.SendJSON(customerName, outcome{Order: o, Refused: refused})
		}
		t.Send(paymentName, nil) // wake the payment agent
		return nil
	}
}

// decide starts or joins the transaction of an order. It returns the reason if the order was
// refused, and "" if it was accepted.
func decide(ctx context.Context, c *client.Client, a attempt) (refused string, err error) {
	txn := client.Txn{ID: a.Order.ID, Once: true, Deadline: a.Deadline}
	info, err := client.TransactJSON(ctx, c, txn, map[string]order{bookName: a.Order, stockName: a.Order, paymentName: a.Order})
	if aborted, ok := errors.AsType[*hawser.TxnAbortedError](err); ok {
		return aborted.Txn.Reason, nil
	}
	switch {
	case errors.Is(err, hawser.ErrRequestExpired):
		// The transaction never began, or is older than the log. The book shows which.
		found, err := client.RestoreJSON[book](ctx, c.Agent(bookName))
		if _, taken := found.Orders[a.Order.ID]; err != nil || taken {
			return "", err
		}
		return "timed out", nil
	case errors.Is(err, hawser.ErrRequestMismatch):
		return "another order has this id", nil
	case errors.Is(err, hawser.ErrTxnUndone):
		return "the order was rolled back", nil
	case err == nil && info.Repeated && !info.DeadlineAt.Equal(a.Deadline):
		return "duplicate order", nil // a repeat with the same deadline only resumes this attempt
	}
	return "", err
}

// asked returns the order in a transaction's request.
func asked(req client.TxnRequest) (o order, err error) {
	if o, err = client.DecodeJSON[order](req.Payload); err != nil || o.Count < 1 {
		err = client.VoteNo("invalid order")
	}
	return o, err
}

// book holds the accepted orders.
type book struct {
	Orders map[string]order `json:"orders"`
}

func (b *book) prepare(req client.TxnRequest) error {
	o, err := asked(req)
	if err != nil {
		return err
	}
	if _, taken := b.Orders[o.ID]; taken {
		return client.VoteNo("duplicate order")
	}
	if b.Orders == nil {
		b.Orders = map[string]order{}
	}
	b.Orders[o.ID] = o
	return nil
}

// stock holds the remaining quantity of each item.
type stock struct {
	Left map[string]int `json:"left"`
}

func (s *stock) prepare(req client.TxnRequest) error {
	o, err := asked(req)
	if err != nil {
		return err
	}
	if s.Left[o.Item] < o.Count {
		return client.VoteNo(fmt.Sprintf("only %d left", s.Left[o.Item]))
	}
	s.Left[o.Item] -= o.Count
	return nil
}

// payment holds the pending and the completed charges.
type payment struct {
	Due  []order   `json:"due"`
	Paid []outcome `json:"paid"`
}

func (p *payment) prepare(req client.TxnRequest) error {
	o, err := asked(req)
	if err != nil {
		return err
	}
	if o.Price > credit {
		return client.VoteNo(fmt.Sprintf("%d EUR exceeds the limit", o.Price))
	}
	p.Due = append(p.Due, o)
	return nil
}

// charge charges the committed orders, and no others. The bank call is an effect with the order's
// id, so a crash in between does not charge the order twice.
func charge(bank func(ctx context.Context, key string, o order) (string, error)) agent.Step[payment] {
	return func(ctx context.Context, t *agent.Turn[payment]) error {
		if len(t.State.Due) == 0 {
			_, err := t.Message(ctx) // transactions can run during this wait
			return err
		}
		o := t.State.Due[0]
		receipt, err := client.EffectJSON(ctx, t, "charge "+o.ID, hawser.OnUnknownRetry, func(ctx context.Context, key string) (string, error) {
			return bank(ctx, key, o)
		})
		if err != nil {
			return err
		}
		paid := outcome{Order: o, Receipt: receipt}
		t.State.Due, t.State.Paid = t.State.Due[1:], append(t.State.Paid, paid)
		return t.SendJSON(customerName, paid)
	}
}

// idle is the step of an agent that only takes part in transactions.
func idle[S any](ctx context.Context, t *agent.Turn[S]) error {
	_, err := t.Message(ctx)
	return err
}

// takesPart returns a participant that calls prepare, which either changes the state or votes no.
func takesPart[S any](prepare func(*S, client.TxnRequest) error) agent.Participant[S] {
	return agent.Participant[S]{Prepare: func(_ context.Context, s *S, req client.TxnRequest) (*S, error) {
		return s, prepare(s, req)
	}}
}

// run runs one agent in this process, until it is done or ctx ends.
func run(ctx context.Context, c *client.Client, name string) error {
	quiet := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	switch name {
	case customerName:
		return agent.Run(ctx, c, agent.Config[customer]{Name: name, Failover: true, Once: true, Logger: quiet}, buy)
	case clerkName:
		return agent.Run(ctx, c, agent.Config[clerk]{Name: name, Failover: true, Once: true, Logger: quiet}, take(c))
	case bookName:
		return agent.Run(ctx, c, agent.Config[book]{Name: name, Failover: true, Once: true, Logger: quiet, Participant: takesPart((*book).prepare)}, idle)
	case stockName:
		return agent.Run(ctx, c, agent.Config[stock]{Name: name, Failover: true, Once: true, Logger: quiet, Participant: takesPart((*stock).prepare)}, idle)
	case paymentName:
		return agent.Run(ctx, c, agent.Config[payment]{Name: name, Failover: true, Once: true, Logger: quiet, Participant: takesPart((*payment).prepare)}, charge(bankAt(os.Getenv("BANK_URL"))))
	}
	return fmt.Errorf("%s is not one of %s", name, strings.Join(shop, ", "))
}

var shop = []string{customerName, clerkName, bookName, stockName, paymentName}

// open creates any missing agents, because messages and transactions need existing agents.
func open(ctx context.Context, c *client.Client) error {
	for _, name := range shop {
		var state any = struct{}{}
		if name == stockName {
			state = initialStock
		}
		_, err := client.SaveJSON(ctx, c.Agent(name), state, client.ExpectVersion(0))
		if err != nil && !errors.Is(err, hawser.ErrConflict) && !errors.Is(err, hawser.ErrFenced) {
			return err
		}
	}
	return nil
}

// superviseAll runs each agent as a process and restarts failed ones until the customer has all
// outcomes. It then prints them.
func superviseAll(ctx context.Context, c *client.Client, program string) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if err := open(ctx, c); err != nil {
		return err
	}
	bank := os.Getenv("BANK_URL")
	if bank == "" {
		var closeBank func()
		var err error
		if bank, closeBank, err = openBank(); err != nil {
			return err
		}
		defer closeBank()
	}
	errs := make([]error, len(shop))
	var all sync.WaitGroup
	for i, name := range shop {
		all.Go(func() {
			if errs[i] = supervise(ctx, c, program, name, bank); errs[i] != nil || name == customerName {
				stop() // stop the other agents, which are no longer needed
			}
		})
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return report(context.WithoutCancel(ctx), c)
}

func supervise(ctx context.Context, c *client.Client, program, name, bank string) error {
	build := recovery.Build{Name: "this", Command: []string{program, strings.TrimPrefix(name, "order/")}, Env: []string{"BANK_URL=" + bank}}
	child, err := recovery.StartProcess(ctx, recovery.Process{Agent: name, Client: c, Builds: []recovery.Build{build}, Output: os.Stderr})
	if err != nil {
		return err
	}
	defer func() { _ = child.Close() }() //nolint:contextcheck // must stop the process even after ctx has ended
	fmt.Fprintf(os.Stderr, "%s is process %d\n", name, child.PID())
	return recovery.Supervise(ctx, recovery.Config{Agent: name, Client: c, Subject: child, StableFor: 1})
}

func report(ctx context.Context, c *client.Client) error {
	found, err := client.RestoreJSON[customer](ctx, c.Agent(customerName))
	if err != nil {
		return err
	}
	left, err := client.RestoreJSON[stock](ctx, c.Agent(stockName))
	if err != nil {
		return err
	}
	slices.SortFunc(found.Outcomes, func(a, b outcome) int {
		return cmp.Or(cmp.Compare(len(a.Order.ID), len(b.Order.ID)), cmp.Compare(a.Order.ID, b.Order.ID))
	})
	for _, o := range found.Outcomes {
		became := "paid, " + o.Receipt
		if o.Refused != "" {
			became = "refused, " + o.Refused
		}
		fmt.Printf("%-9s %d %-7s %3d EUR  %s\n", o.Order.ID, o.Order.Count, o.Order.Item, o.Order.Price, became)
	}
	fmt.Printf("left: %d ropes, %d anchors\n", left.Left["rope"], left.Left["anchor"])
	return nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := start(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "order:", err)
	}
	os.Exit(recovery.ExitCode(err))
}

func start(ctx context.Context, args []string) error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if len(args) == 1 {
		return run(ctx, c, "order/"+args[0])
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return superviseAll(ctx, c, self)
}

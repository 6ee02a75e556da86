// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

type invoice struct{ Amount int }

// invoices has renamed a field twice.
func invoices() agent.Service[invoice] {
	rename := func(from, to string) func([]byte) ([]byte, error) {
		return func(data []byte) ([]byte, error) { return bytes.ReplaceAll(data, []byte(from), []byte(to)), nil }
	}
	return agent.Service[invoice]{Config: agent.Config[invoice]{
		New:        func() *invoice { return &invoice{Amount: 5} },
		Schema:     "3",
		Migrations: []agent.Migration{{From: "2", To: "3", Migrate: rename("Sum", "Amount")}, {To: "2", Migrate: rename("Cents", "Sum")}},
		Check: func(s *invoice) error {
			if s.Amount < 0 {
				return errors.New("the amount is negative")
			}
			return nil
		},
	}}
}

func (d deployment) save(state, schema string) {
	d.t.Helper()
	_, err := d.client.Agent(d.name).Save(d.t.Context(), []byte(state), client.Schema(schema), client.Overwrite())
	d.check(err)
}

// expectLoaded checks that both readers and then a step get the amount, and that the readers write nothing.
func (d deployment) expectLoaded(want int) {
	d.t.Helper()
	ctx, s := d.t.Context(), invoices()
	before, err := d.client.Agent(d.name).Show(ctx)
	d.check(err)
	for _, load := range []func(context.Context, *client.Client, string) (*invoice, error){s.Load, s.Config.Load} {
		got, err := load(ctx, d.client, d.name)
		d.check(err)
		if got.Amount != want {
			d.t.Errorf("a reader got %d, want %d", got.Amount, want)
		}
	}
	after, err := d.client.Agent(d.name).Show(ctx)
	d.check(err)
	if after.Head != before.Head {
		d.t.Errorf("a reader has moved the head from %d to %d", before.Head, after.Head)
	}
	d.check(tryChange(d, s.Config, func(got *invoice) {
		if got.Amount != want {
			d.t.Errorf("a step got %d, want %d", got.Amount, want)
		}
	}))
}

// Claim: a reader gets the state that the next step gets.
func TestLoad_EqualsAStep(t *testing.T) {
	deploy(t, func(d deployment) {
		d.save(`{"Cents":300}`, "")
		d.expectLoaded(300)
		d.expectLoaded(300)
	}, func(d deployment) {
		_, err := d.client.Send(d.t.Context(), d.name, nil, client.CreateRecipient())
		d.check(err)
		d.expectLoaded(5)
	}, func(d deployment) {
		d.save(`{"Coupon":"x"}`, "3")
		d.expectLoaded(0)
	}, func(d deployment) {
		d.save(`{"Sum":7}`, "2")
		d.save(`{"Amount":-1}`, "3")
		d.expectLoaded(7)
	})
}

// Claim: a reader gets an error, and no zero value, for a state that no step would get.
func TestLoad_Errors(t *testing.T) {
	deploy(t, func(d deployment) {
		ctx, s := d.t.Context(), invoices()
		load := func() error {
			_, err := s.Load(ctx, d.client, d.name)
			return err
		}
		if err := load(); !errors.Is(err, hawser.ErrNotFound) {
			d.t.Errorf("a missing agent: got %v, want ErrNotFound", err)
		}
		d.save(`{"Amount":-1}`, "3")
		if err := load(); !errors.Is(err, hawser.ErrCorrupt) {
			d.t.Errorf("no valid version: got %v, want ErrCorrupt", err)
		}
		d.save(`{"Amount":1}`, "4")
		d.expectSchemaError(load())
		d.save(`{"Amount":"many"}`, "3")
		d.expectSchemaError(load())

		d.save("", "") // only Serve accepts an empty save that has replaced a state
		d.check(load())
		_, err := s.Config.Load(ctx, d.client, d.name)
		d.expectSchemaError(err)
	})
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Claim: no call creates a name that ends in a space, and an existing agent with such a name stays
// usable. Method: the old agent is imported as a restore from an archive would import it.
func TestNames_NewOnesEndInNoSpace(t *testing.T) {
	c, ctx := hawsertest.Start(t), t.Context()
	if _, err := c.Agent("old ").Save(ctx, []byte("x"), client.Label(wire.LabelArchive, "a")); err != nil {
		t.Fatal(err)
	}
	second := func(_ any, err error) error { return err }
	calls := func(name string) []func() error {
		return []func() error{
			func() error { return second(c.Agent(name).Save(ctx, []byte("y"), client.Overwrite())) },
			func() error {
				return second(c.SaveAll(ctx, client.SaveOf(c.Agent("b"), nil, client.Overwrite()), client.SaveOf(c.Agent(name), nil, client.Overwrite())))
			},
			func() error {
				_, _, err := c.Agent(name).BeginEffect(ctx, "e", hawser.OnUnknownAsk)
				return err
			},
			func() error { return second(c.Cut(ctx, name, client.CutAgents("old "))) },
			func() error { return second(c.Lock(ctx, name)) },
			func() error { return second(c.Agent(name).Claim(ctx)) },
			func() error { return agent.Quarantine(ctx, c, name, "me", "a test") },
			func() error { return second(c.SetRetention(ctx, name, hawser.Retention{KeepLast: 5})) },
			func() error { return second(c.ClaimDue(ctx, client.DueRequest{Prefix: name, Serve: true, Max: 1})) },
			func() error {
				return c.Access().Grant(ctx, client.AccessRule{Identity: "ci", Role: "read", Namespace: "default", Prefix: name})
			},
		}
	}
	for _, name := range []string{"new ", "crew/new\u00a0"} {
		for i, call := range append(calls(name), func() error { return second(c.Agent("old ").Fork(ctx, name)) }) {
			if err := call(); !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), "end in a space") {
				t.Errorf("call %d with %q: %v", i, name, err)
			}
		}
	}
	for i, call := range calls("old ") {
		if err := call(); err != nil {
			t.Errorf("call %d with the old agent: %v", i, err)
		}
	}
}

// Claim: the client refuses text that is not UTF-8 as invalid. It does not retry, or report an unknown outcome.
func TestNames_OtherTextIsUTF8Too(t *testing.T) {
	c, ctx := hawsertest.Start(t), t.Context()
	const text = "J\xf6rg"
	saveEach(t, c, "a")
	_, saved := c.Agent("a").Save(ctx, nil, client.Overwrite(), client.Label("who", text))
	_, sent := c.Send(ctx, "a", nil, client.Label("who", text))
	_, cut := c.Cut(ctx, "c", client.CutAgents("a"), client.CutLabel(text))
	for i, err := range []error{saved, sent, cut} {
		if !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// limited returns the labels of a due agent in the queue "chat", under the named limit of one agent
// at a time and one start per hour. more holds further keys and values.
func limited(limit string, more ...string) client.SaveOption {
	labels := map[string]string{
		hawser.LabelQueue: "chat", hawser.LabelWake: "0", hawser.LabelLimit: limit, hawser.LabelConcurrency: "1", hawser.LabelRate: "1/3600000",
	}
	for i := 0; i < len(more); i += 2 {
		labels[more[i]] = more[i+1]
	}
	return client.Labels(labels)
}

// claimAll claims the due agents of the queue "chat", and returns their limit labels by name.
func claimAll(t *testing.T, worker *client.Client) map[string]string {
	t.Helper()
	claims, err := worker.ClaimDue(t.Context(), client.DueRequest{Prefix: "chat", Max: hawser.MaxDueClaims})
	if err != nil {
		t.Fatal(err)
	}
	limits := map[string]string{}
	for _, c := range claims {
		limits[c.Head().Agent.Name] = c.Head().Labels[hawser.LabelLimit]
	}
	return limits
}

// A token for chat/acme cannot take the slot or the next start of a limit of chat/globex, by any route.
// Each route gets the name of a limit, and uses the agent chat/acme/NAME.
func TestQueues_TenantCannotUseAnotherLimit(t *testing.T) {
	aged.Exempt(t, "the restore that ages a cluster counts as the one start per hour")
	simtest.Run(t, func(t *testing.T) {
		c := startWithQueues(t)
		admin := as(t, c, c.Leader(), guarded(t, c))
		rule := client.AccessRule{Identity: "acme", Role: "write", Namespace: hawser.DefaultNamespace, Prefix: "chat/acme"}
		acme := as(t, c, (c.Leader()+1)%3, identity(t, admin, rule))
		rule.Prefix = "scratch"
		identity(t, admin, rule)
		own := func(name string) *client.Agent { return acme.Agent("chat/acme/" + name) }
		routes := map[string]func(name string) error{
			"save": func(name string) error { return second(own(name).Save(t.Context(), nil, limited(name))) },
			"save-all": func(name string) error {
				return second(acme.SaveAll(t.Context(), client.SaveOf(own(name), nil, limited(name))))
			},
			"scope": func(name string) error { return second(own(name).Save(t.Context(), nil, limited("@chat//"+name))) },
			"fork": func(name string) error {
				saveDue(t, acme, "scratch/a", nil, limited(name))
				return second(acme.Agent("scratch/a").Fork(t.Context(), "chat/acme/"+name))
			},
			"rollback": func(name string) error {
				saveDue(t, acme, "chat/acme/"+name, nil, limited(name))
				saveDue(t, acme, "chat/acme/"+name, nil, client.Overwrite())
				return second(own(name).Rollback(t.Context(), 1, client.Overwrite()))
			},
			"claim": func(name string) error {
				saveDue(t, admin, "chat/acme/"+name, nil, limited(name))
				return second(own(name).Claim(t.Context()))
			},
			"numbers": func(name string) error {
				saveDue(t, admin, "chat/acme/"+name, nil, limited(name, hawser.LabelRate, "1/1"))
				return second(own(name).Save(t.Context(), nil, limited(name), client.Overwrite()))
			},
			"lease": func(name string) error {
				saveDue(t, admin, "chat/acme/"+name, nil, limited(name))
				if _, err := own("holder").Claim(t.Context()); err != nil {
					return err
				}
				holding, err := own("holder").Owner(t.Context())
				if err != nil {
					return err
				}
				return second(own(name).Save(t.Context(), nil, limited(name, hawser.LabelLease, holding.Holders[0].Lease.String()), client.Overwrite()))
			},
			"vote": func(name string) error {
				saveDue(t, acme, "chat/acme/"+name, nil)
				decided := make(chan error, 1)
				go func() {
					decided <- second(acme.Transact(t.Context(), client.Txn{ID: name, Participants: []client.TxnTask{{Agent: "chat/acme/" + name}}, Timeout: time.Minute}))
				}()
				c.Eventually("the transaction has begun", func() error { return second(acme.Txn(t.Context(), name)) })
				return errors.Join(own(name).VoteYes(t.Context(), name, nil, true, limited(name), client.ExpectVersion(1)), <-decided)
			},
		}
		for name, route := range routes {
			if err := route(name); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			for agent, limit := range claimAll(t, admin) {
				if limit != "@chat/acme//"+name {
					t.Errorf("%s: %s has the limit %q", name, agent, limit)
				}
			}
			saveDue(t, admin, "chat/globex/"+name, nil, limited(name))
			if got := claimAll(t, admin); got["chat/globex/"+name] != name {
				t.Errorf("%s: the other tenant's agent was not granted: %v", name, got)
			}
		}

		// A limit that the administrator has declared counts all tenants, also after a tenant's save.
		saveDue(t, admin, "chat/acme/shared", nil, limited("shared"))
		saveDue(t, acme, "chat/acme/shared", nil, limited("shared"), client.Overwrite())
		saveDue(t, admin, "chat/globex/shared", nil, limited("shared"))
		if got := claimAll(t, admin); len(got) != 1 || got["chat/acme/shared"] != "shared" {
			t.Errorf("the shared limit granted %v", got)
		}
		// A tenant's limit holds for the tenant's own agents.
		for i := range 2 {
			saveDue(t, acme, fmt.Sprint("chat/acme/private", i), nil, limited("private"))
		}
		if got := claimAll(t, admin); len(got) != 1 {
			t.Errorf("the tenant's limit granted %v", got)
		}
		if _, err := own("long").Save(t.Context(), nil, limited(strings.Repeat("k", 510))); !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("a limit that is too long with its prefix: %v", err)
		}
	})
}

// One identity cannot register all served prefixes of a namespace.
func TestQueues_TenantCannotUseUpServedPrefixes(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1)
		admin := as(t, c, 0, guarded(t, c))
		serveAll := func(tenant string) (count int) {
			conn := as(t, c, 0, identity(t, admin, client.AccessRule{Identity: tenant, Role: "write", Namespace: hawser.DefaultNamespace, Prefix: tenant}))
			for ; ; count++ {
				_, err := conn.ClaimDue(t.Context(), client.DueRequest{Prefix: fmt.Sprint(tenant, "/", count), Serve: true, Max: 1})
				if errors.Is(err, hawser.ErrRefused) {
					return count
				}
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		if acme, globex := serveAll("acme"), serveAll("globex"); acme != 900 || globex != 90 {
			t.Errorf("the tenants serve %d and %d prefixes, want 900 and 90", acme, globex)
		}
	})
}

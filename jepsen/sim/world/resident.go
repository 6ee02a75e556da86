// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/workload"
)

const (
	residentNamespace = "resident"
	residentID        = 9000
	// The resident keeps between minResidents and maxResidents agents, apart from those that expire.
	minResidents, maxResidents = 8, 16
	// maxBlob is the max size of a large state. Archives and some increments then need several requests.
	maxBlob = 320 << 10
)

// resident is a client that outlives the clusters. It creates and changes every kind of item that an
// archive contains, also the items of earlier clusters, with retention and purges. It records no
// history, because each restore is compared with the cluster's log. It is not safe for concurrent use,
// except for the method purgedAgents.
type resident struct {
	conn   *client.Client
	sender *client.Sender
	rng    *rand.Rand
	// agents lists the agents that may exist. No name is used again after a purge.
	agents []string
	// serial makes names unique.
	serial int

	mu     sync.Mutex // guards purged
	purged map[hawser.AgentID]bool
}

// newResident returns a resident that connects to the simulation's current cluster.
func (w *world) newResident() (*resident, error) {
	site := workload.Site{Connect: func(ctx context.Context, id int, address string) (net.Conn, error) {
		return w.current.Load().connect(ctx, id, address)
	}}
	conn, err := client.Dial(client.Config{
		Endpoints: w.endpoints(), Instance: residentNamespace, Namespace: residentNamespace, Files: w.backups.credentials(), DialOptions: site.Through(residentID),
	})
	if err != nil {
		return nil, err
	}
	return &resident{conn: conn, sender: conn.Sender(), rng: rand.New(rand.NewPCG(w.Seed, residentID)), purged: map[hawser.AgentID]bool{}}, nil
}

func (w *world) endpoints() (all []string) {
	for _, n := range w.nodes {
		all = append(all, n.cfg.ClientAddr)
	}
	return all
}

// prepare creates the first agents, policies and tokens.
func (r *resident) prepare(ctx context.Context) error {
	_, err := r.conn.SetRetention(ctx, "expiring", hawser.Retention{ExpireAfter: 2 * time.Second})
	err = errors.Join(err, r.setRetention(ctx, ""), r.changeAccess(ctx, ""))
	for i := 0; i < minResidents && err == nil; i++ {
		if err = r.create(ctx, ""); err == nil && i%2 == 1 {
			err = r.saveBlob(ctx, r.agents[i])
		}
	}
	return err
}

// run makes random changes until ctx is done.
func (r *resident) run(ctx context.Context) {
	actions := []func(context.Context, string) error{
		r.save, r.save, r.save, r.save, r.saveBlob, r.create, r.createExpiring, r.fork, r.rollBack, r.send, r.send, r.consume, r.runEffect, r.runEffect,
		r.transact, r.cut, r.deleteAndUndelete, r.purge, r.setRetention, r.changeAccess,
	}
	for async.Sleep(ctx, between(r.rng, 0, 700*time.Millisecond)) {
		calling, cancel := context.WithTimeout(ctx, 3*time.Second)
		_ = pick(r.rng, actions...)(calling, pick(r.rng, r.agents...)) // faults and earlier changes make many calls fail
		cancel()
	}
}

func (r *resident) newName(prefix string) string {
	r.serial++
	return fmt.Sprint(prefix, r.serial)
}

// newAgent returns the name of a new agent, and adds it to the agents that the resident uses.
func (r *resident) newAgent() string {
	r.agents = append(r.agents[max(0, len(r.agents)+1-maxResidents):], r.newName("agent/"))
	return r.agents[len(r.agents)-1]
}

func (r *resident) state(name string) []byte {
	return fmt.Appendf(nil, "%0500s %d", name, r.rng.Uint64())
}

func (r *resident) save(ctx context.Context, name string) error {
	tags := client.Tags(workload.RandomTags(r.rng)...)
	_, err := r.conn.Agent(name).Save(ctx, r.state(name), client.Overwrite(), client.Label("step", r.newName("")), tags)
	return err
}

func (r *resident) saveBlob(ctx context.Context, name string) error {
	blob := make([]byte, maxBlob/4+r.rng.IntN(maxBlob*3/4))
	_, _ = rand.NewChaCha8([32]byte([]byte(fmt.Sprintf("%032d", r.rng.Uint64())))).Read(blob) // never fails
	_, err := r.conn.Agent(name).Save(ctx, blob, client.Overwrite())
	return err
}

func (r *resident) create(ctx context.Context, _ string) error { return r.save(ctx, r.newAgent()) }

func (r *resident) createExpiring(ctx context.Context, _ string) error {
	return r.save(ctx, r.newName("expiring/"))
}

func (r *resident) fork(ctx context.Context, name string) error {
	_, err := r.conn.Agent(name).Fork(ctx, r.newAgent())
	return err
}

func (r *resident) rollBack(ctx context.Context, name string) error {
	head, err := r.conn.Agent(name).ShowVersion(ctx, 0)
	if err != nil || head.Parent == 0 {
		return err
	}
	if r.rng.IntN(3) == 0 {
		_, err = r.conn.Agent(name).Pin(ctx, head.Parent)
	} else {
		_, err = r.conn.Agent(name).Rollback(ctx, head.Parent, client.Overwrite())
	}
	return err
}

func (r *resident) send(ctx context.Context, name string) error {
	_, err := r.sender.Send(ctx, name, []byte(r.newName("message ")))
	return err
}

func (r *resident) consume(ctx context.Context, name string) error {
	head, err := r.conn.Agent(name).Restore(ctx)
	if err == nil && len(head.Messages) > 0 {
		_, err = r.conn.Agent(name).Save(ctx, r.state(name), client.Overwrite(), client.Consume(head.Messages[0].Number))
	}
	return err
}

// runEffect begins an effect, and usually finishes it.
func (r *resident) runEffect(ctx context.Context, name string) error {
	a, id := r.conn.Agent(name), r.newName("effect-")
	_, _, err := a.BeginEffect(ctx, id, hawser.OnUnknownRetry)
	if err == nil && r.rng.IntN(4) > 0 {
		_, err = a.FinishEffect(ctx, id, r.state(id))
	}
	return err
}

// transact begins a transaction of one agent. It either votes yes, or leaves the transaction undecided
// until its deadline.
func (r *resident) transact(ctx context.Context, name string) error {
	head, err := r.conn.Agent(name).ShowVersion(ctx, 0)
	if err != nil {
		return err
	}
	const voteAfter = 200 * time.Millisecond
	txn := client.Txn{ID: r.newName("txn-"), Once: r.rng.IntN(2) == 0, Participants: []client.TxnTask{{Agent: name}}, Timeout: time.Second}
	var initiator sync.WaitGroup
	defer initiator.Wait()
	initiator.Go(func() { _, _ = r.conn.Transact(ctx, txn) }) // every outcome is stored
	if r.rng.IntN(2) == 0 || !async.Sleep(ctx, voteAfter) {
		return nil
	}
	return r.conn.Agent(name).VoteYes(ctx, txn.ID, r.state(name), r.rng.IntN(2) == 0, client.ExpectVersion(head.Number))
}

// cut creates one of a few cuts. If the cut exists, it rolls back to the cut or deletes it.
func (r *resident) cut(ctx context.Context, name string) error {
	cut := fmt.Sprint("cut-", r.rng.IntN(2))
	_, err := r.conn.Cut(ctx, cut, client.CutAgents(name))
	switch {
	case err == nil:
	case r.rng.IntN(2) == 0:
		_, err = r.conn.RollbackTo(ctx, cut)
	default:
		err = r.conn.DeleteCut(ctx, cut)
	}
	return err
}

func (r *resident) deleteAndUndelete(ctx context.Context, name string) error {
	a := r.conn.Agent(name)
	err := a.Delete(ctx, client.Overwrite())
	if r.rng.IntN(2) == 0 && async.Sleep(ctx, between(r.rng, 0, time.Second)) {
		_, err = a.Undelete(ctx)
	}
	return err
}

func (r *resident) purge(ctx context.Context, name string) error {
	if len(r.agents) < minResidents {
		return nil
	}
	a := r.conn.Agent(name)
	r.agents = slices.DeleteFunc(r.agents, func(other string) bool { return other == name })
	r.mu.Lock()
	r.purged[a.ID()] = true
	r.mu.Unlock()
	return a.Delete(ctx, client.Overwrite(), client.Purge())
}

// purgedAgents returns the agents that the resident has tried to purge.
func (r *resident) purgedAgents() map[hawser.AgentID]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.purged)
}

// setRetention changes a policy, which also starts a pass of retention.
func (r *resident) setRetention(ctx context.Context, _ string) error {
	_, err := r.conn.SetRetention(ctx, "agent", hawser.Retention{KeepLast: 1 + r.rng.Uint64N(4)})
	return err
}

// changeAccess gives one of a few identities a token and a rule, or revokes them.
func (r *resident) changeAccess(ctx context.Context, name string) error {
	access, rule := r.conn.Access(), client.AccessRule{Identity: fmt.Sprint("user-", r.rng.IntN(3)), Role: "read", Namespace: residentNamespace}
	if name != "" && r.rng.IntN(3) == 0 {
		return errors.Join(access.RevokeTokens(ctx, rule.Identity), access.Revoke(ctx, rule))
	}
	_, _, err := access.CreateToken(ctx, rule.Identity, 0)
	return errors.Join(err, access.Grant(ctx, rule))
}

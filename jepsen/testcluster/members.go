// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

const (
	// changePause is the delay between attempts at a membership change.
	changePause = 100 * time.Millisecond
	// leavesWithin is the max time for a node to exit after it learns of its removal.
	leavesWithin = 10 * time.Second
)

// Risk reserves nodes for a fault that may destroy their data, until Safe is called. It returns
// false if that would put more than a minority at risk.
func (r *Rig) Risk(nodes ...int) bool { return r.roles.risk(nodes) }

// Safe releases a reservation made by Risk.
func (r *Rig) Safe(nodes ...int) { r.roles.safe(nodes) }

// AtRisk returns a node reserved by Risk, or -1.
func (r *Rig) AtRisk() int { return r.roles.atRisk() }

// Damaged records that a file of node i is damaged. The node may refuse to run until sound is
// called or the node is replaced.
func (r *Rig) Damaged(i int) (sound func()) {
	var renewed, at int
	r.roles.change(i, func(p *place) {
		p.damaged, renewed = p.damaged+1, p.renewed
		at = len(r.roles.damages)
		r.roles.damages = append(r.roles.damages, Damage{Begin: time.Now()})
	})
	return func() {
		r.roles.change(i, func(p *place) {
			if p.renewed == renewed {
				p.damaged--
			}
			r.roles.damages[at].End = time.Now()
		})
	}
}

// Damages returns the intervals in which files were damaged. Open intervals end at the current
// time.
func (r *Rig) Damages() []Damage {
	r.roles.mu.Lock()
	defer r.roles.mu.Unlock()
	list := slices.Clone(r.roles.damages)
	for i := range list {
		if list[i].End.IsZero() {
			list[i].End = time.Now()
		}
	}
	return list
}

// Renewals returns the number of nodes that have started in slot i with an empty disk.
func (r *Rig) Renewals(i int) int { return r.roles.get(i).renewed }

// Removing records that node i is about to be removed, so it may exit.
func (r *Rig) Removing(i int) { r.roles.change(i, func(p *place) { p.removed = true }) }

// Refuses reports whether node i has exited and refuses to run with its files, for a reason that a
// fault explains.
func (r *Rig) Refuses(i int) bool {
	p := r.Process(i)
	return p != nil && !r.Running(i) && r.roles.get(i).refusesWith(p.ExitCode())
}

// ID returns the ID of the last known voter in slot i.
func (r *Rig) ID(i int) string { return r.roles.get(i).id }

// Renew kills node i and starts a new node with an empty disk in its slot. The new node joins the
// cluster as a standby by itself.
func (r *Rig) Renew(i int) error {
	if err := r.clear(i); err != nil {
		return err
	}
	r.roles.change(i, func(p *place) { p.away, p.removed, p.damaged, p.renewed = false, false, 0, p.renewed+1 })
	return r.Start(i)
}

// clear kills node i and moves its files aside. It deletes the files of the slot's previous node.
func (r *Rig) clear(i int) error {
	if err := r.Kill(i); err != nil {
		return err
	}
	node, was := r.Nodes()[i], r.roles.get(i).replaced
	into, err := os.MkdirTemp(r.dir, node.Name+"-replaced-")
	if err != nil {
		return err
	}
	errs := []error{os.RemoveAll(was)}
	into = filepath.Join(into, "files")
	if r.Disks != nil {
		errs = append(errs, r.Disks[i].Wipe(into))
	} else if err := os.Rename(node.Dir, into); !errors.Is(err, os.ErrNotExist) {
		errs = append(errs, err)
	}
	r.roles.change(i, func(p *place) { p.replaced = filepath.Dir(into) })
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("an empty disk for node %s: %w", node.Name, err)
	}
	return nil
}

// Whole restores the original membership: the nodes in the first Size slots become voters, and all
// other members are removed. It replaces nodes that refuse to run. No fault may be active.
func (r *Rig) Whole(ctx context.Context) error {
	conn, err := r.Dial(client.Config{RequestTimeout: 2 * time.Second})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	for {
		if err := r.occupy(); err != nil {
			return err
		}
		open := r.approach(ctx, conn.Cluster())
		if open == nil {
			break
		}
		if !async.Sleep(ctx, changePause) {
			return &ShownError{What: "the cluster is not whole again", Err: open}
		}
	}
	return r.dismiss(ctx)
}

// occupy ensures that a node runs in every slot that should have one.
func (r *Rig) occupy() error {
	if err := r.Revive(); err != nil {
		return err
	}
	for i := range r.Size() {
		if r.Refuses(i) {
			if err := r.Renew(i); err != nil {
				return err
			}
		}
	}
	return nil
}

// approach makes the next membership change for Whole. It returns an error that describes the
// remaining work, or nil if there is none.
func (r *Rig) approach(ctx context.Context, cluster *client.Cluster) error {
	ids, err := r.identify(ctx)
	if err != nil {
		return err
	}
	members, err := cluster.Members(ctx)
	if err != nil {
		return fmt.Errorf("list the members: %w", err)
	}
	byID := map[string]client.Member{}
	for _, m := range members {
		byID[m.ID] = m
	}
	for _, id := range ids {
		switch m, ok := byID[id]; {
		case !ok:
			return fmt.Errorf("%s is no member", id)
		case m.Role != client.RoleVoter:
			return errors.Join(fmt.Errorf("%s is no voter", id), cluster.Promote(ctx, id))
		}
		delete(byID, id)
	}
	for id, m := range byID {
		if m.Name == r.Nodes()[r.Spare()].Name {
			r.Removing(r.Spare())
		}
		return errors.Join(fmt.Errorf("%s is still a member", id), cluster.Remove(ctx, id, false))
	}
	for i, id := range ids {
		r.roles.change(i, func(p *place) { p.id, p.removed = id, false })
	}
	return nil
}

// learn fetches and records the IDs of the nodes.
func (r *Rig) learn(ctx context.Context) error {
	ids, err := r.identify(ctx)
	for i, id := range ids {
		r.roles.change(i, func(p *place) { p.id = id })
	}
	return err
}

// identify fetches the IDs of the nodes in the first Size slots.
func (r *Rig) identify(ctx context.Context) ([]string, error) {
	ids := make([]string, r.Size())
	for i := range ids {
		s, err := r.Status(ctx, i)
		if err != nil {
			return nil, err
		}
		ids[i] = s.Self.ID
	}
	return ids, nil
}

// Status fetches the status directly from node i.
func (r *Rig) Status(ctx context.Context, i int) (client.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	node := r.Nodes()[i]
	conn, err := r.Dial(client.Config{Endpoints: []string{node.Client}})
	if err != nil {
		return client.Status{}, err
	}
	defer func() { _ = conn.Close() }()
	s, err := conn.Cluster().Status(ctx)
	if err != nil {
		return s, fmt.Errorf("status of node %s: %w", node.Name, err)
	}
	return s, nil
}

// dismiss empties the spare slot. If its node was removed from the cluster, dismiss waits for the
// node to exit by itself.
func (r *Rig) dismiss(ctx context.Context) error {
	i := r.Spare()
	if r.roles.isAway(i) {
		return nil
	}
	r.roles.change(i, func(p *place) { p.away = true })
	if !r.roles.get(i).removed {
		return r.Kill(i) // it never became a member
	}
	select {
	case <-r.Process(i).Done():
		if code := r.Process(i).ExitCode(); code != halt.Removed.ExitCode() {
			return fmt.Errorf("node %s was removed and ended with code %d", r.Nodes()[i].Name, code)
		}
		return nil
	case <-time.After(leavesWithin):
		return errors.Join(fmt.Errorf("node %s was removed and goes on", r.Nodes()[i].Name), r.Kill(i))
	case <-ctx.Done():
		return errors.Join(ctx.Err(), r.Kill(i))
	}
}

// Below returns the backing path of a file of node i.
func (r *Rig) Below(i int, path string) string {
	if r.WithoutDisks != "" {
		return path
	}
	return r.Disks[i].Below(path)
}

// Changed makes a change to a backing file visible to node i.
func (r *Rig) Changed(i int, path string) {
	if r.WithoutDisks == "" {
		r.Disks[i].Changed(path)
	}
}

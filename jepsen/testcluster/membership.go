// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/jepsen/runner"
)

const (
	// retryDelay is the delay between attempts at a membership change.
	retryDelay = 100 * time.Millisecond
	// leaveTimeout is the max time for a node to exit after it learns of its removal.
	leaveTimeout = 10 * time.Second
)

// Risk reserves nodes for a fault that may destroy their data, until Safe is called. It returns
// false if that would put more than a minority at risk.
func (r *Cluster) Risk(nodes ...int) bool { return r.slots.risk(nodes) }

// Safe records that the fault for which [Cluster.Risk] reserved the nodes no longer endangers their
// data.
func (r *Cluster) Safe(nodes ...int) { r.slots.safe(nodes) }

// AtRisk returns the index of a node whose data an active fault may destroy (see [Cluster.Risk]),
// or -1.
func (r *Cluster) AtRisk() int { return r.slots.atRisk() }

// Damaged records that a file of node i is damaged. The node is allowed to refuse to run until the
// caller calls the returned function, or until the node is replaced.
func (r *Cluster) Damaged(i int) (sound func()) {
	var renewed, at int
	r.slots.change(i, func(p *slot) {
		p.damaged, renewed = p.damaged+1, p.renewed
		at = len(r.slots.damages)
		r.slots.damages = append(r.slots.damages, Damage{Begin: time.Now()})
	})
	return func() {
		r.slots.change(i, func(p *slot) {
			if p.renewed == renewed {
				p.damaged--
			}
			r.slots.damages[at].End = time.Now()
		})
	}
}

// Damages returns the intervals in which files were damaged. Open intervals end at the current
// time.
func (r *Cluster) Damages() []Damage {
	r.slots.mu.Lock()
	defer r.slots.mu.Unlock()
	list := slices.Clone(r.slots.damages)
	for i := range list {
		if list[i].End.IsZero() {
			list[i].End = time.Now()
		}
	}
	return list
}

// Replacements returns how often a new node with an empty disk has started at node index i.
func (r *Cluster) Replacements(i int) int { return r.slots.get(i).renewed }

// Removing records that node i is about to be removed, so it may exit.
func (r *Cluster) Removing(i int) { r.slots.change(i, func(p *slot) { p.removed = true }) }

// Refuses reports whether node i has exited and refuses to run with its files, for a reason that a
// fault explains.
func (r *Cluster) Refuses(i int) bool {
	p := r.Process(i)
	return p != nil && !r.Running(i) && r.slots.get(i).refusesWith(p.ExitCode())
}

// ID returns the ID of the last known voter at node index i.
func (r *Cluster) ID(i int) string { return r.slots.get(i).id }

// Replace kills node i and starts a new node with an empty disk at the same index. The new node
// joins the cluster as a standby by itself.
func (r *Cluster) Replace(i int) error {
	if err := r.clear(i); err != nil {
		return err
	}
	r.slots.change(i, func(p *slot) { p.empty, p.removed, p.damaged, p.renewed = false, false, 0, p.renewed+1 })
	return r.Start(i)
}

// clear kills node i and moves its files aside. It deletes the files of the node that ran at index
// i before.
func (r *Cluster) clear(i int) error {
	if err := r.Kill(i); err != nil {
		return err
	}
	node, was := r.Nodes()[i], r.slots.get(i).replaced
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
	r.slots.change(i, func(p *slot) { p.replaced = filepath.Dir(into) })
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("create an empty disk for node %s: %w", node.Name, err)
	}
	return nil
}

// RestoreMembership restores the original membership: the nodes with the indexes 0 to Size-1 become
// voters, and all other members are removed. It replaces nodes that refuse to run. No fault may be
// active.
func (r *Cluster) RestoreMembership(ctx context.Context) error {
	conn, err := r.Dial(client.Config{RequestTimeout: runner.ResponseTime})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	var reason error
	for {
		if err := r.fillSlots(); err != nil {
			return err
		}
		open := r.reconcile(ctx, conn.Cluster())
		if open == nil {
			break
		}
		if reason == nil || ctx.Err() == nil { // an attempt that ctx has ended reveals nothing about the cluster
			reason = open
			r.Watchdog.note(reason)
		}
		if !async.Sleep(ctx, retryDelay) {
			return &BehaviorError{What: "the cluster does not regain all its members", Err: reason}
		}
	}
	return r.stopSpare(ctx)
}

// fillSlots restarts or replaces nodes until all Size nodes of the cluster are running.
func (r *Cluster) fillSlots() error {
	if err := r.Revive(); err != nil {
		return err
	}
	for i := range r.Size() {
		if r.Refuses(i) {
			if err := r.Replace(i); err != nil {
				return err
			}
		}
	}
	return nil
}

// reconcile makes the next membership change for RestoreMembership. It returns an error that
// describes the remaining work, or nil if there is none.
func (r *Cluster) reconcile(ctx context.Context, cluster *client.Cluster) error {
	ids, err := r.identify(ctx)
	if err != nil {
		return err
	}
	// Ask the leader, because a node that has missed its own removal still lists the old members.
	leader := r.Leader(ctx)
	if leader < 0 {
		return errors.New("no node responds as the leader")
	}
	status, err := r.Status(ctx, leader)
	if err != nil {
		return fmt.Errorf("list the members: %w", err)
	}
	byID := map[string]client.Member{}
	for _, m := range status.Members {
		byID[m.ID] = m
	}
	for _, id := range ids {
		switch m, ok := byID[id]; {
		case !ok:
			return fmt.Errorf("%s is not a member", id)
		case m.Role != client.RoleVoter:
			return errors.Join(fmt.Errorf("%s is not a voter", id), cluster.Promote(ctx, id))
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
		r.slots.change(i, func(p *slot) { p.id, p.removed = id, false })
	}
	return nil
}

// recordIDs fetches and records the IDs of the nodes.
func (r *Cluster) recordIDs(ctx context.Context) error {
	ids, err := r.identify(ctx)
	for i, id := range ids {
		r.slots.change(i, func(p *slot) { p.id = id })
	}
	return err
}

// identify fetches the IDs of the regular nodes, which have the indexes 0 to Size-1.
func (r *Cluster) identify(ctx context.Context) ([]string, error) {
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
func (r *Cluster) Status(ctx context.Context, i int) (client.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, runner.ResponseTime)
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

// stopSpare stops the extra node that membership faults add to the cluster. If that node was
// removed from the cluster, stopSpare waits for it to exit by itself.
func (r *Cluster) stopSpare(ctx context.Context) error {
	i := r.Spare()
	if r.slots.isEmpty(i) {
		return nil
	}
	r.slots.change(i, func(p *slot) { p.empty = true })
	if !r.slots.get(i).removed {
		return r.Kill(i) // the node never became a member
	}
	select {
	case <-r.Process(i).Done():
		if code := r.Process(i).ExitCode(); code != halt.Removed.ExitCode() {
			return fmt.Errorf("node %s was removed and exited with code %d", r.Nodes()[i].Name, code)
		}
		return nil
	case <-time.After(leaveTimeout):
		return errors.Join(fmt.Errorf("node %s was removed but is still running", r.Nodes()[i].Name), r.Kill(i))
	case <-ctx.Done():
		return errors.Join(ctx.Err(), r.Kill(i))
	}
}

// BackingPath returns the path at which the faultfs disk of node i actually stores a file.
func (r *Cluster) BackingPath(i int, path string) string {
	if r.WithoutDisks != "" {
		return path
	}
	return r.Disks[i].BackingPath(path)
}

// Invalidate makes a change to a backing file visible to node i.
func (r *Cluster) Invalidate(i int, path string) {
	if r.WithoutDisks == "" {
		r.Disks[i].Invalidate(path)
	}
}

// Copy copies the files of a stopped node, and returns the directory of the copy, which the caller
// must remove. The error matches fs.ErrNotExist if the node has no files.
func (r *Cluster) Copy(i int) (string, error) {
	node := r.Nodes()[i]
	from := r.BackingPath(i, node.Dir)
	if _, err := os.Stat(from); err != nil {
		return "", err
	}
	into, err := os.MkdirTemp(r.dir, node.Name+"-copy-")
	if err != nil {
		return "", err
	}
	return into, copyFiles(from, filepath.Join(into, "files"))
}

// PutBack kills a node and replaces its files with an older copy, like restoring a virtual machine.
func (r *Cluster) PutBack(i int, from string) error {
	if err := r.clear(i); err != nil {
		return err
	}
	return copyFiles(filepath.Join(from, "files"), r.BackingPath(i, r.Nodes()[i].Dir))
}

func copyFiles(from, to string) error {
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}

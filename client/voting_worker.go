// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
)

// votingWorker votes for the agents of a served prefix while they have no owner.
type votingWorker struct {
	prefix  string
	voter   stepping.MemoryVoter
	onReady func()
	// start runs the seat of an agent. end ends the worker with an error.
	start func(*seat)
	end   context.CancelCauseFunc
}

// VoteFor votes for the unclaimed agents of a served prefix, until leave is closed or an error occurs. It then
// waits for the running calls of the voter, whose contexts end with ctx. It calls onReady, which must not
// block, whenever the leader has accepted the prefix.
func (runnerLink) VoteFor(ctx context.Context, leave <-chan struct{}, c *Client, prefix string, voter stepping.MemoryVoter, onReady func()) error {
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return err
	}
	h, leaveHub, err := c.joinHub() //nolint:contextcheck // the hub outlives this call
	if err != nil {
		return err
	}
	defer leaveHub()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	ctx, endBinding := stepping.Outside(ctx) // as in Vote; the goroutines of the seats are new, so the context is enough
	defer endBinding()
	var seats sync.WaitGroup
	defer seats.Wait()
	w := &votingWorker{prefix: strings.TrimSuffix(prefix, "/"), voter: voter, onReady: onReady, end: end}
	w.start = func(t *seat) {
		seats.Go(func() { _ = t.run(ctx, leave) }) // the worker reports the error that has ended the seat
	}
	h.locked(func() {
		h.workers = append(h.workers, w)
		h.session.sendLocked(attachMessage(seatKey{name: w.prefix}, nil), true)
	})
	defer h.locked(func() { h.removeWorkerLocked(w) })
	select {
	case <-leave:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// removeWorkerLocked withdraws a worker's prefix. If another worker has the same prefix, it attaches again, so
// that the leader repeats the asks that the first one had.
func (h *votingHub) removeWorkerLocked(w *votingWorker) {
	h.workers = slices.DeleteFunc(h.workers, func(other *votingWorker) bool { return other == w })
	key := seatKey{name: w.prefix}
	h.session.sendLocked(detachMessage(key), true)
	if h.workerLocked(w.prefix) != nil {
		h.session.sendLocked(attachMessage(key, nil), true)
	}
}

func (h *votingHub) workerLocked(prefix string) *votingWorker {
	if at := slices.IndexFunc(h.workers, func(w *votingWorker) bool { return w.prefix == prefix }); at >= 0 {
		return h.workers[at]
	}
	return nil
}

// answerWorkersLocked passes the leader's answer to the workers of a prefix. refusal may be nil.
func (h *votingHub) answerWorkersLocked(prefix string, refusal *hawserv1.VoterRefused) {
	for _, w := range h.workers {
		switch {
		case w.prefix != prefix:
		case refusal != nil:
			w.end(refusalOf(refusal, prefix))
		default:
			w.onReady()
		}
	}
}

// startSeatLocked starts the seat of an unclaimed agent. It returns nil if no worker serves the prefix.
func (h *votingHub) startSeatLocked(s *votingSession, key seatKey, prefix string) *seat {
	w := h.workerLocked(prefix)
	if w == nil {
		return nil
	}
	t := h.newSeatLocked(key, h.client.Agent(key.name), w.voter)
	t.session = s
	t.isReady = true
	w.start(t)
	return t
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/testutil"
)

// book records the audit records that a Collector sends.
type book struct {
	sync.Mutex

	down  bool
	notes []audit.Note
	sent  int
}

func (b *book) send(_ context.Context, r *audit.Record) error {
	b.Lock()
	defer b.Unlock()
	if b.down {
		return errors.New("no leader is known")
	}
	b.notes = append(b.notes, r.Notes...)
	b.sent++
	return nil
}

// Claim: an unauthenticated caller that is rejected 100 times per second for an hour, from changing
// addresses, causes at most 65 audit notes per minute. The notes count every call, even across a
// period without a leader.
func TestCollector_LimitsDenials(t *testing.T) {
	testutil.Medium(t)
	synctest.Test(t, func(t *testing.T) {
		b := &book{}
		g := Start(Config{
			Node: "n1", Send: b.send, Logger: slog.New(slog.DiscardHandler),
			Settings: func() (audit.Settings, error) { return audit.Settings{}, nil },
		})
		denied := &hawser.Error{Code: hawser.CodeUnauthenticated}
		const calls = 360_000
		for i := range calls {
			b.Lock()
			b.down = i > calls/3 && i < calls/2
			b.Unlock()
			ctx := auth.With(t.Context(), auth.Caller{Address: fmt.Sprintf("10.0.%d.%d", i>>8&255, i&255)})
			g.Ended(ctx, "/hawser.v1.State/Restore", nil, denied)
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(2 * maxFlushInterval)
		g.Close()
		counted := uint64(0)
		for _, n := range b.notes {
			counted += n.Count
		}
		if counted != calls || b.sent > 70 || len(b.notes) > 65*b.sent {
			t.Errorf("%d calls in %d notes, sent %d times", counted, len(b.notes), b.sent)
		}
	})
}

// Claim: if reads are audited, a restore is recorded whether it succeeds or fails.
func TestCollector_RecordsRestore(t *testing.T) {
	g := &Collector{counts: map[callKey]uint64{}} // the Collector is not started, so it sends nothing
	g.reads.Store(true)
	for _, err := range []error{nil, &hawser.Error{Code: hawser.CodeNotFound}} {
		g.Ended(t.Context(), hawserv1.State_Restore_FullMethodName, &hawserv1.RestoreRequest{}, err)
		if order, _, _ := g.take(); len(order) != 1 {
			t.Errorf("%v: %d notes, want 1", err, len(order))
		}
	}
}

// Claim: the calls beyond the limit of groups keep their outcome.
func TestCollector_SurplusRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &book{}
		g := Start(Config{
			Node: "n1", Send: b.send, Logger: slog.New(slog.DiscardHandler),
			Settings: func() (audit.Settings, error) { return audit.Settings{}, nil },
		})
		for i := range 2 * maxKinds {
			ctx := auth.With(t.Context(), auth.Caller{Address: fmt.Sprint("10.0.0.", i)})
			g.Ended(ctx, "/hawser.v1.State/Restore", nil, hawser.ErrPermissionDenied)
		}
		time.Sleep(maxFlushInterval)
		g.Close()
		if last := b.notes[len(b.notes)-1]; last.Count != maxKinds || last.Code != hawser.CodePermissionDenied {
			t.Errorf("the last note is %+v, want %d denied calls", last, maxKinds)
		}
	})
}

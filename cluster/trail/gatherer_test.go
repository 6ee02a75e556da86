// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trail

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/trail"
	"github.com/hawserdb/hawser/internal/access"
	"github.com/hawserdb/hawser/internal/long"
)

// book takes what a Gatherer sends.
type book struct {
	sync.Mutex

	down  bool
	notes []trail.Note
	sent  int
}

func (b *book) send(_ context.Context, r *trail.Record) error {
	b.Lock()
	defer b.Unlock()
	if b.down {
		return errors.New("no leader is known")
	}
	b.notes = append(b.notes, r.Notes...)
	b.sent++
	return nil
}

// Claim: a stranger who is refused 100 times a second for an hour, from ever new addresses, causes
// 65 notes a minute at most, which count every call, also over a time without a leader.
func TestGatherer_BoundsWhatIsRefused(t *testing.T) {
	long.Medium(t)
	synctest.Test(t, func(t *testing.T) {
		b := &book{}
		g := Start(Config{
			Node: "n1", Send: b.send, Logger: slog.New(slog.DiscardHandler),
			Settings: func() (trail.Settings, error) { return trail.Settings{}, nil },
		})
		denied := &hawser.Error{Code: hawser.CodeUnauthenticated}
		const calls = 360_000
		for i := range calls {
			b.Lock()
			b.down = i > calls/3 && i < calls/2
			b.Unlock()
			ctx := access.With(t.Context(), access.Caller{Address: fmt.Sprintf("10.0.%d.%d", i>>8&255, i&255)})
			g.Note(ctx, "/hawser.v1.State/Restore", hawser.AgentID{}, denied)
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(2 * lastPause)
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

// Claim: where reads are noted, a restore is noted once, also if the node has to be asked a second time
// because the answer is too long to go with other calls.
func TestGatherer_NotesARestoreOnce(t *testing.T) {
	g := &Gatherer{counts: map[kind]uint64{}} // nothing is sent
	g.reads.Store(true)
	info := &grpc.UnaryServerInfo{FullMethod: hawserv1.State_Restore_FullMethodName}
	for _, tt := range []struct {
		name  string
		resp  any
		err   error
		notes int
	}{
		{"answered", &hawserv1.RestoreResponse{}, nil, 1},
		{"failed", nil, &hawser.Error{Code: hawser.CodeNotFound}, 1},
		{"to be repeated", nil, nil, 0},
	} {
		g.take()
		_, _ = g.Unary(t.Context(), &hawserv1.RestoreRequest{}, info, func(context.Context, any) (any, error) { return tt.resp, tt.err })
		if order, _, _ := g.take(); len(order) != tt.notes {
			t.Errorf("%s: %d notes, want %d", tt.name, len(order), tt.notes)
		}
	}
}

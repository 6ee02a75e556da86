// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// After a save with an unknown outcome, the handle's next save loses no step and does not conflict
// with the earlier save. This holds regardless of when, or whether, the earlier save is executed.
func TestSave_AfterAnUnknownOutcome(t *testing.T) {
	type late int
	const (
		never   late = iota
		before       // the first save is executed before its error is returned
		between      // the first save is executed after the next save has queried its outcome, but before the next save is sent
	)
	for when, want := range map[late]uint64{never: 2, before: 3, between: 3} {
		t.Run(fmt.Sprint(when), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster, c := start(t, 3)
				a := c.Agent("a")
				v, err := a.Save(t.Context(), []byte("1"))
				wantNumber(t, v, err, aged.Version(1))

				var straggler atomic.Pointer[fakecluster.Call]
				cluster.SetFault(fakecluster.Always("Save", func(ctx context.Context, call fakecluster.Call) (any, error) {
					straggler.Store(&call)
					if when == before {
						return fakecluster.Swallow(ctx, call)
					}
					return fakecluster.Hang(ctx, call)
				}))
				_, err = a.Save(t.Context(), []byte("2"))
				id := wantUnknown(t, err).RequestID
				cluster.SetFault(fakecluster.Script("Save", func(_ context.Context, call fakecluster.Call) (any, error) {
					if when == between {
						if _, err := straggler.Load().Execute(); err != nil {
							t.Error(err)
						}
					}
					return call.Execute()
				}))
				v, err = a.Save(t.Context(), []byte("3"))
				wantNumber(t, v, err, aged.Version(want))
				if when == never {
					if _, err := straggler.Load().Execute(); err == nil || cluster.Executions(id.Nonce) != 0 {
						t.Errorf("the straggler was executed over a newer version")
					}
				}
				v, err = a.Save(t.Context(), []byte("4"))
				wantNumber(t, v, err, aged.Version(want+1))
			})
		})
	}
}

// An unknown outcome does not hide another writer's save.
func TestSave_AfterAnUnknownOutcomeStillConflicts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		a := c.Agent("a")
		cluster.SetFault(fakecluster.Always("Save", fakecluster.Hang))
		_, err := a.Save(t.Context(), []byte("1"))
		wantUnknown(t, err)
		cluster.SetFault(nil)
		v, err := c.Agent("a").Save(t.Context(), []byte("other"))
		wantNumber(t, v, err, aged.Version(1))
		_, err = a.Save(t.Context(), []byte("2"))
		wantError(t, err, hawser.ErrConflict)
		if a.Head() != 0 {
			t.Errorf("the handle moved to %d", a.Head())
		}
	})
}

// After a delete with an unknown outcome, the handle's next write resolves that outcome, as it does
// after a save.
func TestDelete_UnknownOutcome(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		a := c.Agent("a")
		v, err := a.Save(t.Context(), []byte("1"))
		wantNumber(t, v, err, aged.Version(1))
		cluster.SetFault(fakecluster.Always("Delete", fakecluster.Swallow))
		unknown := wantUnknown(t, a.Delete(t.Context()))
		cluster.SetFault(nil)
		out, err := c.Outcome(t.Context(), unknown.RequestID)
		if err != nil || out.State != client.OutcomeDone || out.Number != aged.Version(2) {
			t.Errorf("outcome %+v, %v", out, err)
		}
		if err := c.Agent("a").Delete(t.Context(), client.WithRequestID(unknown.RequestID)); err != nil {
			t.Errorf("repeating the delete: %v", err)
		}
		v, err = a.Save(t.Context(), []byte("3"))
		wantNumber(t, v, err, aged.Version(3))
	})
}

// If the previous outcome cannot be queried, the next save sends nothing and is not reported as
// unknown.
func TestSave_PendingOutcomeUnavailable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		a := c.Agent("a")
		cluster.SetFault(fakecluster.Always("Save", fakecluster.Swallow))
		_, err := a.Save(t.Context(), []byte("1"))
		wantUnknown(t, err)
		cluster.SetFault(nil)
		cluster.Lead(-1)
		_, err = a.Save(t.Context(), []byte("2"))
		wantError(t, err, hawser.ErrUnavailable)
		if errors.Is(err, hawser.ErrOutcomeUnknown) {
			t.Errorf("the second save was never sent: %v", err)
		}
		cluster.Lead(1)
		v, err := a.Save(t.Context(), []byte("2"))
		wantNumber(t, v, err, aged.Version(2))
	})
}

// If a caller repeats an earlier request, the error reports an unknown outcome for as long as the
// outcome cannot be determined. Once the request is too old to be looked up, the error reports that
// it has expired.
func TestSave_RepeatOfAnEarlierRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		a := c.Agent("a")
		expect := uint64(0)
		id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestSave, Agent: a.ID(), Expect: &expect}
		cluster.Lead(-1)
		_, err := a.Save(t.Context(), nil, client.WithRequestID(id))
		wantUnknown(t, err)
		cluster.Lead(0)
		writer := c.Agent("a")
		for range hawser.IdempotencyWindow + 1 {
			if _, err := writer.Save(t.Context(), []byte("w")); err != nil {
				t.Fatal(err)
			}
		}
		_, err = a.Save(t.Context(), nil, client.WithRequestID(id))
		wantError(t, err, hawser.ErrRequestExpired)
		out, err := c.Outcome(t.Context(), id)
		if err != nil || out.State != client.OutcomeExpired {
			t.Errorf("outcome %+v, %v", out, err)
		}
	})
}

// Property: under arbitrary network faults, every save succeeds, fails without being executed, or
// has an unknown outcome. It is executed at most once, and the handle remains usable.
func TestSave_ReportedOutcomeIsAccurate(t *testing.T) {
	seed := testutil.Seed(t)
	bubble(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(seed, 1))
		cluster, c := start(t, 3)
		var mu sync.Mutex // guards rng and sent
		var sent hawser.Nonce
		cluster.SetFault(func(ctx context.Context, call fakecluster.Call) (any, error) {
			if call.Method != "Save" {
				return call.Execute()
			}
			mu.Lock()
			sent = hawser.Nonce(call.Request.(*hawserv1.SaveRequest).GetRequest().GetNonce())
			fault := randomFault(rng)
			mu.Unlock()
			return fault(ctx, call)
		})
		a := c.Agent("a")
		ends := map[string]int{}
		for step := range 400 {
			mu.Lock()
			sent = hawser.Nonce{}
			budget := time.Duration(1+rng.IntN(1500)) * time.Millisecond
			mu.Unlock()
			ctx, cancel := context.WithTimeout(t.Context(), budget)
			_, err := a.Save(ctx, fmt.Append(nil, "step ", step))
			cancel()
			mu.Lock()
			nonce := sent
			mu.Unlock()
			executed := cluster.Executions(nonce)
			switch {
			case err == nil:
				ends["success"]++
				if executed != 1 {
					t.Fatalf("step %d: success, executed %d times", step, executed)
				}
			case errors.Is(err, hawser.ErrOutcomeUnknown):
				ends["unknown"]++
				if nonce == (hawser.Nonce{}) {
					t.Fatalf("step %d: unknown, but never sent", step)
				}
			default:
				ends["failure"]++
				if executed != 0 && nonce != (hawser.Nonce{}) {
					t.Fatalf("step %d: %v, executed %d times", step, err, executed)
				}
			}
			if errors.Is(err, hawser.ErrConflict) {
				t.Fatalf("step %d: the only writer met a conflict: %v", step, err)
			}
			synctest.Wait()
		}
		if cluster.MaxExecutions() != 1 {
			t.Errorf("a request was executed %d times", cluster.MaxExecutions())
		}
		if ends["success"] == 0 || ends["unknown"] == 0 || ends["failure"] == 0 {
			t.Errorf("the faults do not reach every end: %v", ends)
		}
	})
}

func randomFault(rng *rand.Rand) fakecluster.Fault {
	faults := []fakecluster.Fault{
		fakecluster.Pass, fakecluster.Break, fakecluster.BreakAfter, fakecluster.Swallow, fakecluster.Hang,
		fakecluster.Refuse(hawser.CodeUnavailable), fakecluster.Refuse(hawser.CodeOverloaded),
		fakecluster.Refuse(hawser.CodeOutcomeUnknown), fakecluster.Refuse(hawser.CodeStorageFull),
		fakecluster.Redirect(wire.Leader{ID: "n3-00000003", Address: "node3.test:7420"}),
		func(context.Context, fakecluster.Call) (any, error) {
			return nil, status.Error(codes.Internal, "stream reset")
		},
	}
	return faults[rng.IntN(len(faults))]
}

// A late retry of an old request returns its version, and does not move the handle back to it.
func TestSave_LateRepeatDoesNotMoveTheHandleBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		a := c.Agent("a")
		cluster.SetFault(fakecluster.Always("Save", fakecluster.Swallow))
		_, err := a.Save(t.Context(), []byte("1"))
		id := wantUnknown(t, err).RequestID
		cluster.SetFault(nil)
		v, err := a.Save(t.Context(), []byte("2"))
		wantNumber(t, v, err, aged.Version(2))
		v, err = a.Save(t.Context(), []byte("1"), client.WithRequestID(id))
		wantNumber(t, v, err, aged.Version(1))
		v, err = a.Save(t.Context(), []byte("3"))
		wantNumber(t, v, err, aged.Version(3))
	})
}

// Claim: an overwrite reads first only if the client's last save of the agent is old, or far behind the
// head. A lost response leads to exactly one version, with or without that read.
func TestSave_RepeatedOverwrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		other, err := client.Dial(client.Config{Endpoints: cluster.Endpoints(), DialOptions: cluster.DialOptions()})
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		versions := uint64(0)
		overwrite := func(by *client.Client, times int) {
			t.Helper()
			for range times {
				versions++
				v, err := by.Agent("a").Save(t.Context(), fmt.Append(nil, versions), client.Overwrite())
				wantNumber(t, v, err, aged.Version(versions))
			}
		}
		wantReads := func(saves int, want int32) {
			t.Helper()
			var reads atomic.Int32
			cluster.SetFault(fakecluster.Always("Show", func(_ context.Context, call fakecluster.Call) (any, error) {
				reads.Add(1)
				return call.Execute()
			}))
			overwrite(c, saves)
			if got := reads.Load(); got != want {
				t.Errorf("%d saves made %d reads, want %d", saves, got, want)
			}
		}
		wantReads(2*hawser.IdempotencyWindow, 1)
		cluster.SetFault(fakecluster.Script("Save", fakecluster.Swallow))
		overwrite(c, 1)

		overwrite(other, hawser.IdempotencyWindow+1)
		wantReads(3, 2) // the rejected save reads for its handle and for its new id

		overwrite(other, hawser.IdempotencyWindow+1)
		time.Sleep(time.Second) // virtual time
		cluster.SetFault(fakecluster.Script("Save", fakecluster.Swallow))
		overwrite(c, 1)
	})
}

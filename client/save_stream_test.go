// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// States of any size and compressibility, saved in full or as large deltas, restore correctly in a
// new client.
func TestParts_RoundTrip(t *testing.T) {
	testutil.Medium(t)
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1) // with one endpoint, no attempt times out early on a slow machine
		for name, state := range map[string][]byte{
			"just inline": noise(record.MaxInline), "one byte more": noise(record.MaxInline + 1), "packed first": noise(1 << 20),
			"packs to little": make([]byte, 3<<20), "packed on the way": text(5 << 20), "not worth packing": noise(5 << 20),
			"packs to little on the way": make([]byte, 5<<20),
		} {
			a := c.Agent("a/" + name)
			var saves recorder[sent]
			cluster.SetFault(watchSaves(&saves, fakecluster.Pass))
			long := append(slices.Clone(state), noise(200<<10, 2)...) // large enough that a delta would be sent in parts
			for i, next := range [][]byte{state, append(slices.Clone(state), "little"...), long} {
				v, err := a.Save(t.Context(), next)
				wantNumber(t, v, err, aged.Version(uint64(i+1)))
				cp, err := dial(t, cluster).Agent(a.ID().Name).Restore(t.Context())
				if err != nil || !bytes.Equal(cp.State, next) {
					t.Errorf("%s: version %d: %d bytes restored: %v", name, i+1, len(cp.State), err)
				}
			}
			all := saves.take()
			if !all[1].delta || all[1].bytes > 100 || all[2].delta != (len(state) >= 1<<20 && name[:7] != "packs t") {
				t.Errorf("%s: sent as %+v", name, all)
			}
		}
	})
}

// A streamed save that breaks after any message is retried under the same id, executed once, and
// arrives intact.
func TestParts_BrokenAtEveryMessage(t *testing.T) {
	testutil.Medium(t)
	state := noise(5*record.PartSize + 7)
	faults := map[string]fakecluster.Fault{
		"lost answer": receiveAll(fakecluster.BreakAfter), "no answer": receiveAll(fakecluster.Swallow),
		"refused at once": fakecluster.Refuse(hawser.CodeUnavailable), "refused at the end": receiveAll(fakecluster.Refuse(hawser.CodeUnavailable)),
	}
	for n := 1; n <= 8; n++ { // eight messages: the request, six parts and the end
		faults[fmt.Sprint("after ", n)] = fakecluster.CutRequests(n)
		faults[fmt.Sprint("silent after ", n)] = func(ctx context.Context, call fakecluster.Call) (any, error) {
			for range n - 1 {
				if _, err := call.Receive(); err != nil {
					t.Error(err)
				}
			}
			return fakecluster.Hang(ctx, call)
		}
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster, c := start(t, 3)
				var saves recorder[sent]
				cluster.SetFault(watchSaves(&saves, fakecluster.Script("SaveParts", fault, fault)))
				v, err := c.Agent("a").Save(t.Context(), state)
				wantNumber(t, v, err, aged.Version(1))
				all := saves.take()
				for i, s := range all {
					if s.attempt != uint32(i) || s.nonce != all[0].nonce {
						t.Errorf("attempt %d: %+v", i, s)
					}
				}
				if len(all) != 3 || cluster.MaxExecutions() != 1 {
					t.Errorf("%d attempts, executed %d times", len(all), cluster.MaxExecutions())
				}
				if cp, err := dial(t, cluster).Agent("a").Restore(t.Context()); err != nil || !bytes.Equal(cp.State, state) {
					t.Errorf("restored %d bytes: %v", len(cp.State), err)
				}
			})
		})
	}
}

// receiveAll runs fault after all requests have arrived.
func receiveAll(fault fakecluster.Fault) fakecluster.Fault {
	return func(ctx context.Context, call fakecluster.Call) (any, error) {
		for {
			m, err := call.Receive()
			if errors.Is(err, io.EOF) || err == nil && m.(*hawserv1.SavePartsRequest).GetEnd() != nil {
				return fault(ctx, call)
			}
			if err != nil {
				return nil, err
			}
		}
	}
}

// A streamed save has an unknown outcome only if the client has sent its final message. Before that
// message, the save is known not to have been executed.
func TestParts_UnknownOnlyOnceTheEndWasSent(t *testing.T) {
	state := noise(5 << 20)
	for name, tc := range map[string]struct {
		fault   fakecluster.Fault
		unknown bool
	}{
		"cut early": {fakecluster.CutRequests(3), false},
		"swallowed": {receiveAll(fakecluster.Swallow), true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster, c := start(t, 3)
				cluster.SetFault(fakecluster.Always("SaveParts", tc.fault))
				a := c.Agent("a")
				ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
				defer cancel()
				_, err := a.Save(ctx, state)
				if err == nil || errors.Is(err, hawser.ErrOutcomeUnknown) != tc.unknown {
					t.Fatalf("error %v", err)
				}
				cluster.SetFault(nil)
				v, err := a.Save(t.Context(), state)
				wantNumber(t, v, err, map[bool]uint64{false: aged.Version(1), true: aged.Version(2)}[tc.unknown])
			})
		})
	}
}

// If a node permanently rejects a save while the state is still being sent in parts, the save
// fails.
func TestParts_FinalRefusalMidway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		cluster.SetFault(fakecluster.Always("SaveParts", func(ctx context.Context, call fakecluster.Call) (any, error) {
			if _, err := call.Receive(); err != nil {
				return nil, err
			}
			return fakecluster.Refuse(hawser.CodeStorageFull)(ctx, call)
		}))
		_, err := c.Agent("a").Save(t.Context(), noise(6<<20))
		wantError(t, err, hawser.ErrStorageFull)
		if errors.Is(err, hawser.ErrOutcomeUnknown) {
			t.Error(err)
		}
	})
}

// A restore that breaks after any message is retried and arrives intact.
func TestRestore_BrokenAtEveryMessage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		a := c.Agent("a")
		state := noise(3*record.PartSize + 7)
		save(t, a, state)
		state = append(state, noise(150<<10, 2)...) // the delta of this save is so large that it is sent in several parts
		save(t, a, state)
		state = append(state, "and on"...)
		save(t, a, state)
		messages := 0
		for n := 0; n <= messages; n++ {
			var calls int
			cluster.SetFault(fakecluster.Always("Restore", func(ctx context.Context, call fakecluster.Call) (any, error) {
				resp, err := call.Execute()
				if err != nil {
					return nil, err
				}
				messages = len(resp.(fakecluster.Messages))
				if calls++; calls > 2 {
					return resp, nil
				}
				return fakecluster.Cut(n)(ctx, call)
			}))
			cp, err := dial(t, cluster).Agent("a").Restore(t.Context())
			if err != nil || !bytes.Equal(cp.State, state) || calls != 3 {
				t.Errorf("cut after %d of %d: %d bytes in %d calls: %v", n, messages, len(cp.State), calls, err)
			}
		}
		if messages < 8 {
			t.Errorf("only %d messages", messages)
		}
	})
}

// A malformed response stream is reported as corrupt, and is not retried.
func TestRestore_MalformedStreams(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const part = record.PartSize
		type response = hawserv1.RestoreResponse
		for name, damage := range map[string]func(m fakecluster.Messages) fakecluster.Messages{
			"a part missing":  func(m fakecluster.Messages) fakecluster.Messages { return m[:len(m)-1] },
			"a part twice":    func(m fakecluster.Messages) fakecluster.Messages { return append(m, m[len(m)-1]) },
			"parts exchanged": func(m fakecluster.Messages) fakecluster.Messages { m[1], m[2] = m[2], m[1]; return m },
			"a short part": func(m fakecluster.Messages) fakecluster.Messages {
				m[1].(*response).Part = m[1].(*response).Part[1:]
				return m
			},
			"no parts announced": func(m fakecluster.Messages) fakecluster.Messages { m[0].(*response).Keyframe.Parts = 0; return m },
			"far too many parts": func(m fakecluster.Messages) fakecluster.Messages { m[0].(*response).Keyframe.Parts = 1 << 30; return m },
			"nothing in it":      func(fakecluster.Messages) fakecluster.Messages { return fakecluster.Messages{&response{}} },
			"no keyframe":        func(m fakecluster.Messages) fakecluster.Messages { m[0].(*response).Keyframe = nil; return m[:1] },
			"parts and data": func(m fakecluster.Messages) fakecluster.Messages {
				m[0].(*response).Keyframe.Data = make([]byte, part)
				return m
			},
			"more than one chain": func(m fakecluster.Messages) fakecluster.Messages { return append(m, endlessDeltas()) },
			"a delta among parts": func(m fakecluster.Messages) fakecluster.Messages { return slices.Insert(m, 2, any(endlessDeltas())) },
		} {
			cluster, c := start(t, 1)
			save(t, c.Agent("a"), noise(3*part+7))
			calls := 0
			cluster.SetFault(fakecluster.Always("Restore", func(_ context.Context, call fakecluster.Call) (any, error) {
				calls++
				resp, err := call.Execute()
				if err != nil {
					return nil, err
				}
				return damage(resp.(fakecluster.Messages)), nil
			}))
			_, err := dial(t, cluster).Agent("a").Restore(t.Context())
			if !errors.Is(err, hawser.ErrCorrupt) || calls != 1 {
				t.Errorf("%s: %d calls: %v", name, calls, err)
			}
		}
	})
}

func endlessDeltas() *hawserv1.RestoreResponse {
	m := &hawserv1.RestoreResponse{}
	for range record.MaxChain + 1 {
		m.Deltas = append(m.Deltas, &hawserv1.Payload{Encoding: hawserv1.Encoding_ENCODING_RAW, Data: []byte("x"), Size: 1})
	}
	return m
}

// The timeouts of a call and of its attempts grow with the size of the state.
func TestParts_Time(t *testing.T) {
	const size = 6 << 20 // this size adds 600 ms to each attempt
	state := noise(size)
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		var v visits
		cluster.SetFault(v.around(fakecluster.Always("SaveParts", receiveAll(fakecluster.Hang))))
		took := elapsed(func() {
			_, err := c.Agent("a").Save(t.Context(), state)
			wantUnknown(t, err)
		})
		if want := client.DefaultRequestTimeout + 1200*time.Millisecond; took != want {
			t.Errorf("took %v, want %v", took, want)
		}
		if n := len(v.take()); n < 4 || n > 8 { // expect three attempts of 1.1 s each, and then attempts of 2.2 s
			t.Errorf("%d attempts", n)
		}
	})
	bubble(t, func(t *testing.T) { // a client that restores the state does not know its size in advance
		cluster, c := start(t, 3)
		save(t, c.Agent("a"), state)
		cluster.SetFault(paced(15 * time.Millisecond))
		took := elapsed(func() {
			if _, err := dial(t, cluster).Agent("a").Restore(t.Context()); err != nil {
				t.Error(err)
			}
		})
		if took < 700*time.Millisecond || took > 900*time.Millisecond {
			t.Errorf("took %v", took)
		}
		// A response that stalls is still abandoned.
		cluster.SetFault(paced(time.Hour))
		took = elapsed(func() {
			_, err := dial(t, cluster).Agent("a").Restore(t.Context())
			wantError(t, err, hawser.ErrUnavailable)
			wantError(t, err, context.DeadlineExceeded)
		})
		if took != client.DefaultRequestTimeout {
			t.Errorf("gave up after %v", took)
		}
	})
	bubble(t, func(t *testing.T) { // once a response has begun to arrive, it may take longer than RequestTimeout
		cluster, c := start(t, 1)
		save(t, c.Agent("a"), state)
		cluster.SetFault(paced(15 * time.Millisecond))
		reader := dialWith(t, cluster, client.Config{RequestTimeout: 300 * time.Millisecond})
		if _, err := reader.Agent("a").Restore(t.Context()); err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_, err := dial(t, cluster).Agent("a").Restore(ctx)
		wantError(t, err, context.DeadlineExceeded)
	})
}

func paced(pause time.Duration) fakecluster.Fault {
	return fakecluster.Always("Restore", func(_ context.Context, call fakecluster.Call) (any, error) {
		resp, err := call.Execute()
		if err != nil {
			return nil, err
		}
		return fakecluster.Slow{Messages: resp.(fakecluster.Messages), Pause: pause}, nil
	})
}

// A call leaves no goroutines behind, however its stream ended.
func TestParts_LeaveNoGoroutines(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		a := c.Agent("a")
		state := noise(600 << 10)
		save(t, a, state)
		reader := dialWith(t, cluster, client.Config{MaxCachedBytes: -1}).Agent("a")
		if _, err := reader.Restore(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		before := goroutines()
		for i, fault := range []fakecluster.Fault{
			fakecluster.Cut(3), fakecluster.CutRequests(3), fakecluster.Refuse(hawser.CodePermissionDenied),
			fakecluster.Refuse(hawser.CodePermissionDenied), fakecluster.Hang, fakecluster.Hang,
		} {
			cluster.SetFault(fault)
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			if i%2 == 0 {
				_, _ = reader.Restore(ctx)
			} else {
				_, _ = a.Save(ctx, noise(600<<10, 2), client.ExpectVersion(aged.Version(1)))
			}
			cancel()
			synctest.Wait() // wait until the call's goroutines have exited
			if n := goroutines(); n > before {
				t.Errorf("call %d: %d goroutines, %d before", i, n, before)
			}
		}
	})
}

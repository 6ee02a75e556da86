// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// Restoring the head again fetches only the changes, and an outdated cached state does no harm.
func TestRestore_FromABase(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		writer, reader := c.Agent("a"), dial(t, cluster).Agent("a")
		state := text(50_000)
		var answers recorder[fakecluster.Messages]
		restore := func() {
			t.Helper()
			cp, err := reader.Restore(t.Context())
			if err != nil || !bytes.Equal(cp.State, state) {
				t.Fatalf("restored %d bytes: %v", len(cp.State), err)
			}
		}
		save(t, writer, state)
		restore()
		cluster.SetFault(fakecluster.Always("Restore", func(_ context.Context, call fakecluster.Call) (any, error) {
			resp, err := call.Execute()
			if err == nil {
				answers.add(resp.(fakecluster.Messages))
			}
			return resp, err
		}))
		wantDeltas := func(n int) {
			t.Helper()
			for _, messages := range answers.take() {
				m := messages[0].(*hawserv1.RestoreResponse)
				if m.GetKeyframe() != nil || len(m.GetDeltas()) != n {
					t.Errorf("keyframe: %v, %d deltas, want %d", m.GetKeyframe() != nil, len(m.GetDeltas()), n)
				}
			}
		}
		restore()
		wantDeltas(0)
		for range 3 {
			state = append(slices.Clone(state), "and on"...)
			save(t, writer, state)
		}
		restore()
		wantDeltas(3)
		state = noise(20_000)
		save(t, writer, state) // the first save is a keyframe
		restore()
		if m := answers.take()[0][0].(*hawserv1.RestoreResponse); m.GetKeyframe() == nil {
			t.Error("a base that is not on the path was used")
		}
	})
}

// A client without a cache can restore a history version by version, and each response contains
// only the changes. A later version, or a version of another agent, is not used as a base.
func TestRestore_FromBaseOption(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		writer := c.Agent("a")
		var states [][]byte
		for i := range 5 {
			states = append(states, append(text(20_000), bytes.Repeat([]byte("and on"), i)...))
			save(t, writer, states[i])
		}
		save(t, c.Agent("b"), text(20_000))
		reader := dialWith(t, cluster, client.Config{MaxCachedBytes: -1})
		keyframes := 0
		cluster.SetFault(fakecluster.Always("Restore", func(_ context.Context, call fakecluster.Call) (any, error) {
			resp, err := call.Execute()
			if err == nil && resp.(fakecluster.Messages)[0].(*hawserv1.RestoreResponse).GetKeyframe() != nil {
				keyframes++
			}
			return resp, err
		}))
		restore := func(agent string, number uint64, base client.Checkpoint, want []byte, wantKeyframes int) client.Checkpoint {
			t.Helper()
			keyframes = 0
			cp, err := reader.Agent(agent).Restore(t.Context(), client.AtVersion(aged.Version(number)), client.FromBase(base))
			if err != nil || !bytes.Equal(cp.State, want) || keyframes != wantKeyframes {
				t.Fatalf("restored %d bytes with %d keyframes: %v", len(cp.State), keyframes, err)
			}
			return cp
		}
		first := restore("a", 1, client.Checkpoint{}, states[0], 1)
		third := restore("a", 3, first, states[2], 0)
		last := restore("a", 5, third, states[4], 0)
		restore("a", 4, last, states[3], 1)
		restore("b", 1, first, text(20_000), 1)
	})
}

// Claim: with DeltaFrom, a restore returns a delta instead of the state. It returns the state if
// the base is a later version, belongs to another agent or has the wrong hash, or if the node's
// deltas do not apply.
func TestRestore_DeltaFrom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		writer, states := c.Agent("a"), [][]byte{text(100_000)}
		for i := range 5 {
			save(t, writer, states[i])
			states = append(states, append([]byte(fmt.Sprint(i)), states[i]...))
		}
		versions := make([]hawser.Version, 6)
		for i := 1; i < 6; i++ {
			var err error
			if versions[i], err = writer.ShowVersion(t.Context(), aged.Version(uint64(i))); err != nil {
				t.Fatal(err)
			}
		}
		for _, cached := range []int64{0, -1} { // the results must be the same with and without the client's cache
			reader := dialWith(t, cluster, client.Config{MaxCachedBytes: cached}).Agent("a")
			restore := func(number uint64, from hawser.Version, wantDelta bool) {
				t.Helper()
				cp, err := reader.Restore(t.Context(), client.AtVersion(aged.Version(number)), client.DeltaFrom(from))
				if err != nil || (cp.Delta != nil) != wantDelta || (cp.State == nil) != wantDelta || cp.Version.Number != aged.Version(number) {
					t.Fatalf("version %d from %d: %d bytes of state, %d of a delta, %v", number, from.Number, len(cp.State), len(cp.Delta), err)
				}
				state := cp.State
				if wantDelta {
					if state, err = delta.Apply(states[from.Number-aged.Version(1)], cp.Delta, 1<<20); err != nil || len(cp.Delta) > 100 {
						t.Fatalf("a delta of %d bytes: %v", len(cp.Delta), err)
					}
				}
				if !bytes.Equal(state, states[number-1]) {
					t.Errorf("version %d from %d gives another state", number, from.Number)
				}
			}
			restore(3, hawser.Version{}, false)
			restore(5, versions[1], true)
			restore(5, versions[4], true)
			restore(5, versions[5], true)
			restore(2, versions[4], false)
			other := versions[2]
			other.SHA256[0]++
			restore(3, other, false)
			other = versions[2]
			other.Size++
			restore(3, other, false)
			other = versions[2]
			other.Agent.Name = "b"
			restore(3, other, false)
		}
	})
}

// If a node's deltas do not apply to the base, the client requests the full state.
func TestRestore_DeltasThatDoNotFit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		a := c.Agent("a")
		state := text(50_000)
		save(t, a, state)
		cluster.SetFault(fakecluster.Script("Restore", func(_ context.Context, call fakecluster.Call) (any, error) {
			resp, err := call.Execute()
			if err != nil {
				return nil, err
			}
			delta, _ := record.EncodeDelta(state, text(50_001))
			m := resp.(fakecluster.Messages)[0].(*hawserv1.RestoreResponse)
			m.Deltas = append(m.Deltas, &hawserv1.Payload{
				Encoding: hawserv1.Encoding_ENCODING_RAW, Data: delta.Data, Crc32C: delta.CRC32C, Size: delta.Size,
			})
			return resp, nil
		}))
		cp, err := a.Restore(t.Context())
		if err != nil || !bytes.Equal(cp.State, state) {
			t.Errorf("restored %d bytes: %v", len(cp.State), err)
		}
	})
}

// A client that has not cached the previous version sends the full state. With ReadBase it sends a
// delta, whatever the save's condition is.
func TestSave_ReadBase(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		state := text(50_000)
		save(t, c.Agent("a"), state)
		var saves recorder[sent]
		cluster.SetFault(watchSaves(&saves, func(_ context.Context, call fakecluster.Call) (any, error) { return call.Execute() }))
		number := aged.Version(1)
		for name, test := range map[string]struct {
			options func() []client.SaveOption
			delta   bool
		}{
			"without": {func() []client.SaveOption { return []client.SaveOption{client.ExpectVersion(number)} }, false},
			"version": {func() []client.SaveOption {
				return []client.SaveOption{client.ReadBase(), client.ExpectVersion(number)}
			}, true},
			"whatever the head is": {func() []client.SaveOption {
				return []client.SaveOption{client.ReadBase(), client.Overwrite()}
			}, true},
		} {
			state = append(slices.Clone(state), name...)
			fresh := dial(t, cluster)
			v, err := fresh.Agent("a").Save(t.Context(), state, test.options()...)
			number++
			wantNumber(t, v, err, number)
			if s := saves.take(); len(s) != 1 || s[0].delta != test.delta {
				t.Errorf("%s: sent %+v", name, s)
			}
		}
	})
}

// Claim: a command that saves a small state for an agent with a long history learns the outcome of
// the save, even if the first attempt is interrupted.
func TestReadBase_RepeatsOverALongHistory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		writer := c.Agent("a")
		for range hawser.IdempotencyWindow + 10 {
			save(t, writer, []byte("old"))
		}
		cluster.SetFault(fakecluster.Script("Save", fakecluster.Break))
		v, err := dial(t, cluster).Agent("a").Save(t.Context(), []byte("new"), client.Overwrite(), client.ReadBase())
		if err != nil || v.Number != aged.Version(hawser.IdempotencyWindow+11) {
			t.Errorf("version %d: %v", v.Number, err)
		}
	})
}

// Claim: no kind of save sends a state whose hash differs from the expected one.
func TestSave_ExpectSHA256(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c := start(t, 1)
		a, expect := c.Agent("a"), client.ExpectSHA256(sha256.Sum256([]byte("this")))
		_, alone := a.Save(t.Context(), []byte("that"), expect)
		_, together := c.SaveAll(t.Context(), client.SaveOf(a, []byte("that"), expect))
		if !errors.Is(alone, hawser.ErrInvalid) || !errors.Is(together, hawser.ErrInvalid) {
			t.Errorf("got %v and %v, want ErrInvalid", alone, together)
		}
		if v, err := a.Save(t.Context(), []byte("this"), expect); err != nil || v.Number != aged.Version(1) {
			t.Errorf("saved version %d: %v", v.Number, err)
		}
	})
}

// Claim: if one node's copy of a version is corrupt, the client restores it from another node. This
// holds whether the node or the client detects the corruption, and even if no other node is
// configured. If every copy is corrupt, the restore fails as corrupt.
func TestRestore_AsksAnotherNode(t *testing.T) {
	flip := func(_ context.Context, call fakecluster.Call) (any, error) {
		resp, err := call.Execute()
		if err == nil {
			resp.(fakecluster.Messages)[0].(*hawserv1.RestoreResponse).Keyframe.Data[0] ^= 1
		}
		return resp, err
	}
	refuse := func(context.Context, fakecluster.Call) (any, error) {
		return nil, wire.ToStatus(&hawser.Error{Code: hawser.CodeCorrupt, Op: "version", Msg: "damaged"}, wire.Leader{})
	}
	for name, damage := range map[string]fakecluster.Fault{"found by the client": flip, "found by the node": refuse} {
		for where, endpoints := range map[string][]int{"all endpoints": nil, "one endpoint": {0}} {
			t.Run(name+", "+where, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					cluster, c := start(t, 3)
					save(t, c.Agent("a"))
					asked := 0
					damaged := func(node int) bool { return node == asked }
					cluster.SetFault(fakecluster.Always("Restore", func(ctx context.Context, call fakecluster.Call) (any, error) {
						if damaged(call.Node) {
							return damage(ctx, call)
						}
						return call.Execute()
					}))
					for asked = range 3 {
						cp, err := dial(t, cluster, endpoints...).Agent("a").Restore(t.Context())
						if err != nil || cp.Version.Number != aged.Version(1) {
							t.Errorf("damaged on node %d: version %d, %v", asked, cp.Version.Number, err)
						}
					}
					damaged = func(int) bool { return true }
					_, err := dial(t, cluster, endpoints...).Agent("a").Restore(t.Context(), client.AtVersion(aged.Version(1)))
					wantError(t, err, hawser.ErrCorrupt)
				})
			})
		}
	}
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"io"
	"iter"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// Claim: a program appears to hang only if it has saved regularly and then shows no activity. Its
// next run gets more time.
func TestWitness_Hang(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		saves, runs             int
		every                   time.Duration
		writes, computes, isCut bool
		listens                 bool
		// effect is the duration of an effect that begins after the saves. If isOld is true, an
		// earlier run began the effect.
		effect time.Duration
		isOld  bool
		want   time.Duration
	}{
		"it saves and stops":                 {saves: 5, every: time.Second, want: 21 * time.Second},
		"its second run":                     {saves: 5, every: time.Second, runs: 1, want: 85 * time.Second},
		"it saves seldom":                    {saves: 3, every: time.Minute, want: 241 * time.Second},
		"it never saves":                     {want: never},
		"it has saved once":                  {saves: 1, every: time.Second, want: never},
		"it writes":                          {saves: 5, every: time.Second, writes: true, want: never},
		"it computes":                        {saves: 5, every: time.Second, computes: true, want: never},
		"it is a server":                     {saves: 5, every: time.Second, listens: true, want: never},
		"it hangs in an effect":              {saves: 5, every: time.Second, effect: never, want: 601 * time.Second},
		"its second run in an effect":        {saves: 5, every: time.Second, runs: 1, effect: never, want: 2405 * time.Second},
		"it hangs after a long effect":       {saves: 5, every: time.Second, effect: 45 * time.Second, want: 66 * time.Second},
		"it hangs after a short effect":      {saves: 5, every: time.Second, effect: 10 * time.Second, want: 31 * time.Second},
		"an earlier run left an effect open": {saves: 5, every: time.Second, effect: never, isOld: true, want: 21 * time.Second},
		"the store is away":                  {saves: 5, every: time.Second, isCut: true, want: never},
	} {
		synctest.Test(t, func(t *testing.T) {
			var version uint64
			var away error
			var used, silent time.Duration
			effects := &oneEffect{}
			w := &Witness{
				journal:  effects,
				head:     func(context.Context) (uint64, error) { return version, away },
				computed: func(int) time.Duration { return used }, files: procfs.Files(t.TempDir()),
				listens: func(int) bool { return c.listens },
			}
			for range c.runs + 1 {
				w.Begin(t.Context())
				w.Started(1)
				for range c.saves {
					time.Sleep(c.every)
					version++
					w.Running(t.Context())
				}
				*effects = oneEffect{begun: time.Now(), takes: c.effect, head: version}
				if c.isOld {
					effects.head = 0
				}
				for silent = 0; silent < never && w.Running(t.Context()).Hang == ""; silent += time.Second {
					time.Sleep(time.Second)
					switch {
					case c.writes:
						_, _ = io.WriteString(w, ".")
					case c.computes:
						used += time.Second / 10
					case c.isCut:
						away = hawser.ErrUnavailable
					}
				}
				w.Stopping()
			}
			if silent != c.want {
				t.Errorf("%s: hangs after %v, want %v", name, silent, c.want)
			}
		})
	}
}

// oneEffect is a journal that contains one effect of a given duration. If the duration is 0, the
// journal is empty.
type oneEffect struct {
	begun time.Time
	takes time.Duration
	head  uint64
}

func (j *oneEffect) ShowEffect(context.Context, string) (hawser.Effect, error) {
	e := hawser.Effect{ID: "think", State: hawser.EffectOpen, BegunAt: j.begun, Head: j.head}
	if time.Since(j.begun) >= j.takes {
		e.State, e.FinishedAt = hawser.EffectDone, j.begun.Add(j.takes)
	}
	return e, nil
}

func (j *oneEffect) Effects(ctx context.Context, _ ...client.ListOption) iter.Seq2[hawser.Effect, error] {
	return func(yield func(hawser.Effect, error) bool) {
		if j.takes > 0 {
			yield(j.ShowEffect(ctx, ""))
		}
	}
}

// Claim: a killed program counts as out of memory only if the OOM killer terminated a process.
func TestWitness_KilledForMemory(t *testing.T) {
	root := t.TempDir()
	w := &Witness{head: func(context.Context) (uint64, error) { return 0, nil }, files: procfs.Files(root)}
	w.Begin(t.Context())
	w.Started(1)
	if kind, _ := Classify(w.Ended(t.Context(), exitKilled, time.Second), Limits{}); kind != Crash {
		t.Errorf("killed by somebody: %v", kind)
	}
	if err := os.Mkdir(filepath.Join(root, "proc"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "proc", "vmstat"), []byte("oom_kill 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if kind, _ := Classify(w.Ended(t.Context(), exitKilled, time.Second), Limits{}); kind != ExhaustedResources {
		t.Errorf("killed by the kernel: %v", kind)
	}
}

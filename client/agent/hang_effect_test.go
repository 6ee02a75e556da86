// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// logLines collects the lines of a logger.
type logLines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logLines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// has reports whether one line contains both texts.
func (l *logLines) has(message, reason string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		if strings.Contains(line, message) && strings.Contains(line, reason) {
			return true
		}
	}
	return false
}

// Claim: a long effect does not count as a hang, so each kind of effect runs once although a
// standby is waiting. If the step hangs afterwards, the standby takes over within 30 s, and both
// processes log the reason.
func TestRun_LongEffectsAreNoHang(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := instance(t, cluster, "first")
		think := func(ctx context.Context, _ string) ([]byte, error) {
			async.Sleep(ctx, 45*time.Second)
			return nil, context.Cause(ctx)
		}
		quick := func(context.Context, string) ([]byte, error) { return nil, nil }
		var hung atomic.Pointer[time.Time]
		wake := make(chan struct{})
		defer close(wake)
		step := func(ctx context.Context, turn *agent.Turn[tally]) (err error) {
			turn.State.N++
			switch turn.State.N {
			case 2:
				var others sync.WaitGroup
				others.Go(func() { _, _ = turn.Effect(ctx, "quick", hawser.OnUnknownRetry, quick) })
				_, err = turn.Effect(ctx, "turn", hawser.OnUnknownRetry, think)
				others.Wait()
			case 3:
				_, err = turn.Claim().Effect(ctx, "claim", hawser.OnUnknownRetry, think)
			case 4:
				if _, _, err = turn.Claim().BeginEffect(ctx, "halves", hawser.OnUnknownRetry); err == nil {
					_, _ = think(ctx, "")
					_, err = turn.Claim().FinishEffect(ctx, "halves", nil)
				}
				hung.Store(new(time.Now()))
				<-wake
			}
			return err
		}
		var first, second logLines
		logTo := func(l *logLines) func(*agent.Config[tally]) {
			return func(cfg *agent.Config[tally]) { cfg.Logger = slog.New(slog.NewTextHandler(l, nil)) }
		}
		cfg, _ := config("a", logTo(&first))
		start(t, c, cfg, step)
		eventually(t, "the first process owns the agent", func() bool { return ownerOf(t, c, "a") == "first" })
		cfg, _ = config("a", logTo(&second))
		err := agent.Run(t.Context(), instance(t, cluster, "second"), cfg, func(context.Context, *agent.Turn[tally]) error { return agent.Done })
		if err != nil || hung.Load() == nil {
			t.Fatalf("the standby took over during an effect, and ended with %v", err)
		}
		if took := time.Since(*hung.Load()); took < 20*time.Second || took > 30*time.Second {
			t.Errorf("the takeover came %v after the hang", took)
		}
		eventually(t, "the first process logs the reason", func() bool { return first.has("ownership lost", "seems to hang") })
		if !second.has("is taking over", "seems to hang") {
			t.Error("the second process did not log the reason")
		}
	})
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
)

// The environment variables that a test passes to its child processes, in addition to those of the
// supervisor.
const (
	envEndpoints = "RECOVERY_ENDPOINTS"
	envChecker   = "RECOVERY_JUDGE"
	envSteps     = "RECOVERY_STEPS"
)

const (
	stepTime = 200 * time.Millisecond
	drillTTL = time.Second
)

// drilled is the main function of an agent's process in TestDrill.
func drilled() error {
	if os.Getenv(recovery.EnvBuild) == "bad" {
		return errors.New("this build crashes on start")
	}
	name := os.Getenv(recovery.EnvAgent)
	steps, err := strconv.Atoi(os.Getenv(envSteps))
	if err != nil {
		return err
	}
	c, err := dialStore()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, stop := signalContext()
	defer stop()
	cfg := agent.Config[work]{Name: name, TTL: drillTTL, Grace: 500 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	cfg.Check = func(w *work) error {
		if w.N < 0 {
			return fmt.Errorf("the number of steps is %d", w.N)
		}
		return nil
	}
	var begun, loops bool
	return agent.Run(ctx, c, cfg, func(ctx context.Context, t *agent.Turn[work]) error {
		n := t.State.N
		if !begun {
			if _, _, err := post(ctx, os.Getenv(envChecker)+"/begin", url.Values{"agent": {name}}); err != nil {
				return err
			}
			begun = true
		}
		if n == steps {
			return agent.Done
		}
		for order := ""; ; {
			answer, err := t.Effect(ctx, fmt.Sprint("step-", n), hawser.OnUnknownRetry, func(ctx context.Context, key string) (result []byte, err error) {
				result, order, err = askChecker(ctx, name, n, key, t.Claim().Fence())
				return result, err
			})
			if err != nil {
				return err
			}
			switch {
			case order == "hog" && os.Getenv(recovery.EnvShed) == "0":
				hog()
			case loops || order == "loop": // repeat one effect forever, and complete no step
				loops = true // keep looping if the step restarts after a brief loss of the agent
				if sleepUnless(ctx, 10*time.Millisecond) {
					return ctx.Err()
				}
				continue
			}
			t.State.add(string(answer))
			sleepUnless(ctx, stepTime)
			return nil
		}
	})
}

func askChecker(ctx context.Context, name string, n int, key string, fence hawser.Fence) (result []byte, order string, err error) {
	return post(ctx, os.Getenv(envChecker)+"/step", url.Values{
		"agent": {name}, "n": {strconv.Itoa(n)}, "key": {key}, "token": {strconv.FormatUint(fence.Token, 10)},
	})
}

// signalContext returns a context that ends when the process is asked to exit.
func signalContext() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
}

// hog allocates memory until none is left.
func hog() {
	var all [][]byte
	for {
		b := make([]byte, 16<<20)
		for i := 0; i < len(b); i += 4096 {
			b[i] = 1
		}
		all = append(all, b)
		_ = all
	}
}

// sleepUnless sleeps for d, and reports whether ctx ended.
func sleepUnless(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return false
	case <-ctx.Done():
		return true
	}
}

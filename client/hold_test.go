// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// awaitedLine is a log writer that calls found when a line contains a given text.
type awaitedLine struct {
	text  string
	found func()
}

func (a awaitedLine) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(a.text)) {
		a.found()
	}
	return len(line), nil
}

// Claim: a caller that waits for a lock that it already holds logs the lock's name.
func TestLock_SelfDeadlockIsLogged(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		giveUp := time.AfterFunc(time.Minute, cancel)
		c, err := simtest.Client(client.Config{
			Endpoints: []string{simtest.StartCluster(t, 1).Endpoint(0)},
			Logger:    slog.New(slog.NewTextHandler(awaitedLine{"lock=default/deploy", cancel}, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		if _, err := c.Lock(ctx, "deploy"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Lock(ctx, "deploy"); err == nil || !giveUp.Stop() {
			t.Errorf("the log does not name the lock; the wait ended with %v", err)
		}
	})
}

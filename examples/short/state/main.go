// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// State takes notes. After a crash it resumes from the newest valid state.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/examples/short/internal/demo"
)

type notebook struct {
	Notes []string `json:"notes"`
}

func check(n *notebook) error {
	if len(n.Notes) == 0 {
		return errors.New("the notes are gone")
	}
	return nil
}

func main() {
	cfg := agent.Config[notebook]{Name: "short/state", Check: check}
	demo.Check(agent.Run(context.Background(), demo.Dial(), cfg, func(_ context.Context, t *agent.Turn[notebook]) error {
		t.State.Notes = append(t.State.Notes, "an idea")
		time.Sleep(100 * time.Millisecond)
		fmt.Println("notes", len(t.State.Notes))
		return nil
	}))
}

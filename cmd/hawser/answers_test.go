// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// reader is a slow consumer of a command's output.
type reader struct {
	bytes.Buffer
	read func()
}

func (r *reader) Write(p []byte) (int, error) {
	r.read()
	return r.Buffer.Write(p)
}

// Claim: a long response may take longer than --timeout in total. The error distinguishes a node
// that stalls during the response from a node that is down.
func TestStreaming_TimeoutPerMessage(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	for i := range 250 { // three pages
		if _, err := cluster.Client().Agent(fmt.Sprintf("a%d", i)).Save(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
	}
	list := func(timeout string, read func()) result {
		out, stderr := &reader{read: read}, new(bytes.Buffer)
		words := []string{"hawser", "agent", "list", "--limit", "0", "-o", "json", "--endpoints", cluster.Endpoint(0), "--timeout", timeout}
		code := run(t.Context(), words, strings.NewReader(""), out, stderr, cmdtest.NoEnv)
		return result{code, out.String(), stderr.String()}
	}

	pieces := 0
	got := list("3s", func() {
		if pieces++; pieces <= 4 {
			time.Sleep(time.Second) // longer than --timeout in total
		}
	})
	if all := decode[[]cmdutil.AgentView](t, got.stdout); got.code != cmdutil.ExitOK || len(all) != 250 || pieces < 4 {
		t.Errorf("code %d, %d agents in %d pieces, %s", got.code, len(all), pieces, got.stderr)
	}

	got = list("1s", func() { cluster.Freeze(0) })
	if got.code != cmdutil.ExitUnavailable || !strings.Contains(got.stderr, "a node answered, but has now been silent for 1s; --timeout gives it more time") {
		t.Errorf("a node that stops in between: code %d, %s", got.code, got.stderr)
	}
	got = list("1s", func() {})
	if got.code != cmdutil.ExitUnavailable || !strings.Contains(got.stderr, "check that nodes run there") {
		t.Errorf("a node that never answers: code %d, %s", got.code, got.stderr)
	}
}

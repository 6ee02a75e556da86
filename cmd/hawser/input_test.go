// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// duringInput is a reader that calls a function before it returns the first byte.
type duringInput struct {
	call func()
	io.Reader
}

func (d *duringInput) Read(b []byte) (int, error) {
	if d.call != nil {
		d.call()
		d.call = nil
	}
	return d.Reader.Read(b)
}

// piped runs a command line against a cluster, with the given stdin.
func piped(t *testing.T, cluster *hawsertest.Cluster, stdin io.Reader, args ...string) result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	env := map[string]string{"HAWSER_ENDPOINTS": cluster.Endpoint(0)}
	code := run(t.Context(), append([]string{"hawser"}, args...), stdin, &stdout, &stderr, func(k string) string { return env[k] })
	return result{code, stdout.String(), stderr.String()}
}

// Claim: a save from a pipe is conditional on the head from before the input began, whether or not
// the agent had a head.
func TestStateSave_NoticesWhoSavedWhileItRead(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	agent := cluster.Client().Agent("a")
	for _, theirs := range []string{"first", "second"} {
		got := piped(t, cluster, &duringInput{func() {
			if _, err := agent.Save(t.Context(), []byte(theirs), client.Overwrite()); err != nil {
				t.Error(err)
			}
		}, strings.NewReader("mine")}, "state", "save", "a")
		if got.code != cmdutil.ExitConflict || !strings.Contains(got.stderr, "--overwrite") {
			t.Errorf("%+v", got)
		}
		if restored, err := agent.Restore(t.Context()); err != nil || string(restored.State) != theirs {
			t.Errorf("the head is %q, %v; want %q", restored.State, err, theirs)
		}
	}
	if got := piped(t, cluster, strings.NewReader("mine"), "state", "save", "a"); got.code != cmdutil.ExitOK {
		t.Errorf("%+v", got)
	}
}

// Claim: separate commands that save a growing state store only the new data.
func TestStateSave_StoresWhatIsNew(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	random := rand.New(rand.NewPCG(1, 1))
	var state strings.Builder
	for range 20 {
		for range 1000 {
			fmt.Fprintf(&state, "%016x", random.Uint64())
		}
		for _, how := range [][]string{{}, {"--overwrite"}} {
			state.WriteString(strings.Join(how, ""))
			if got := piped(t, cluster, strings.NewReader(state.String()), append([]string{"state", "save", "a"}, how...)...); got.code != cmdutil.ExitOK {
				t.Fatalf("%+v", got)
			}
		}
	}
	info, err := cluster.Client().Agent("a").Show(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if most := int64(2 * state.Len()); info.StoredSize > most {
		t.Errorf("%d versions, the last of %d bytes, take %d", info.Versions, state.Len(), info.StoredSize)
	}
}

// Claim: empty input from a pipe changes nothing, and the error explains how to save an empty
// state.
func TestEmptyInput(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1)
	agent := cluster.Client().Agent("a")
	if _, err := agent.Save(t.Context(), []byte("good")); err != nil {
		t.Fatal(err)
	}
	for _, words := range []string{
		"state save a", "state save a -f -", "state save a --overwrite", "message send a", "effect resolve a e --done --reason r -f -",
	} {
		got := piped(t, cluster, strings.NewReader(""), strings.Fields(words)...)
		if got.code != cmdutil.ExitUsage || !strings.Contains(got.stderr, "-f "+os.DevNull) {
			t.Errorf("%s: %+v", words, got)
		}
	}
	if restored, err := agent.Restore(t.Context()); err != nil || string(restored.State) != "good" || len(restored.Messages) != 0 {
		t.Errorf("restored %+v, %v", restored, err)
	}
	for _, words := range []string{"message send a --label wake=yes", "message send a -f " + os.DevNull, "state save a -f " + os.DevNull} {
		if got := piped(t, cluster, strings.NewReader(""), strings.Fields(words)...); got.code != cmdutil.ExitOK {
			t.Errorf("%s: %+v", words, got)
		}
	}
	if restored, err := agent.Restore(t.Context()); err != nil || len(restored.State) != 0 || len(restored.Messages) != 2 {
		t.Errorf("restored %+v, %v", restored, err)
	}
}

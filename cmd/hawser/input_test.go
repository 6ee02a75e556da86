// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: input comes from stdin or a file. Input above the limit is rejected without being read
// completely, or without being read at all if its size is known.
func TestReadInput(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	if err := os.WriteFile(path, []byte("from file"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &program{stdin: strings.NewReader("from stdin")}
	for _, test := range []struct{ path, want string }{{path, "from file"}, {"-", "from stdin"}} {
		if got, err := p.readInput(test.path, "state", 100); err != nil || string(got) != test.want {
			t.Errorf("readInput(%q) = %q, %v", test.path, got, err)
		}
	}
	p.stdin = endless{}
	if _, err := p.readInput("", "state", 100); !errors.Is(err, hawser.ErrTooLarge) {
		t.Errorf("an endless state: %v", err)
	}
	p.stdin = bytes.NewReader(make([]byte, 100))
	if got, err := p.readInput("", "state", 100); err != nil || len(got) != 100 {
		t.Errorf("the largest state: %d bytes, %v", len(got), err)
	}
	if _, err := p.openInput(path+"none", "state", 100); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file that is not there: %v", err)
	}
	if _, err := p.openInput(path, "state", len("from file")-1); !errors.Is(err, hawser.ErrTooLarge) {
		t.Errorf("a file that is too large: %v", err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if _, err := f.Seek(int64(len("from ")), io.SeekStart); err != nil {
		t.Fatal(err)
	}
	p.stdin = f
	if got, err := p.readInput("", "state", len("file")); err != nil || string(got) != "file" {
		t.Errorf("the rest of a file on stdin: %q, %v", got, err)
	}
}

type endless struct{}

func (endless) Read(b []byte) (int, error) { return len(b), nil }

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
		if got.code != codeConflict || !strings.Contains(got.stderr, "--overwrite") {
			t.Errorf("%+v", got)
		}
		if restored, err := agent.Restore(t.Context()); err != nil || string(restored.State) != theirs {
			t.Errorf("the head is %q, %v; want %q", restored.State, err, theirs)
		}
	}
	if got := piped(t, cluster, strings.NewReader("mine"), "state", "save", "a"); got.code != codeOK {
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
			if got := piped(t, cluster, strings.NewReader(state.String()), append([]string{"state", "save", "a"}, how...)...); got.code != codeOK {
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
		if got.code != codeUsage || !strings.Contains(got.stderr, "-f "+os.DevNull) {
			t.Errorf("%s: %+v", words, got)
		}
	}
	if restored, err := agent.Restore(t.Context()); err != nil || string(restored.State) != "good" || len(restored.Messages) != 0 {
		t.Errorf("restored %+v, %v", restored, err)
	}
	for _, words := range []string{"message send a --label wake=yes", "message send a -f " + os.DevNull, "state save a -f " + os.DevNull} {
		if got := piped(t, cluster, strings.NewReader(""), strings.Fields(words)...); got.code != codeOK {
			t.Errorf("%s: %+v", words, got)
		}
	}
	if restored, err := agent.Restore(t.Context()); err != nil || len(restored.State) != 0 || len(restored.Messages) != 2 {
		t.Errorf("restored %+v, %v", restored, err)
	}
}

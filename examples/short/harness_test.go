// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package short

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/examples/internal/build"
	"github.com/hawserdb/hawser/examples/internal/fleet"
)

// world is the environment of one program: three nodes and a model that can fail.
type world struct {
	*fleet.Fleet

	t       *testing.T
	client  *client.Client
	program []string
	env     []string
	// While busy is set, the model responds with 503. If next is set, it handles the model's next
	// request.
	busy atomic.Bool
	next atomic.Pointer[http.HandlerFunc]
}

// inEachLanguage calls try for the Go and the Python program of an example, each with its own
// cluster and model.
func inEachLanguage(t *testing.T, system string, try func(w *world)) {
	t.Helper()
	hawser := build.Program(t, "github.com/hawserdb/hawser/cmd/hawser")
	for _, l := range languages {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			program := programOf(t, system, l.name)
			w := newWorld(t, hawser)
			w.program = program
			try(w)
		})
	}
}

// programOf returns the command that runs an example's program in the given language.
func programOf(t *testing.T, system, language string) []string {
	t.Helper()
	if language == "go" {
		return []string{build.Program(t, "./"+system)}
	}
	return []string{"python3", filepath.Join(system, "main.py")}
}

// newWorld starts the fake model and a three-node cluster of the given executable.
func newWorld(t *testing.T, hawser string) *world {
	t.Helper()
	w := &world{t: t}
	sdk, err := filepath.Abs("../../sdk/python/src")
	w.must(err)
	model := httptest.NewServer(w)
	t.Cleanup(model.Close)
	w.env = []string{"MODEL=" + model.URL, "PYTHONPATH=" + sdk, "PYTHONUNBUFFERED=1", "PYTHONDONTWRITEBYTECODE=1"}
	w.Fleet = fleet.StartBuilt(t, hawser, 3)
	w.client = w.Client()
	return w
}

// ServeHTTP implements the fake model.
func (w *world) ServeHTTP(to http.ResponseWriter, r *http.Request) {
	switch next := w.next.Swap(nil); {
	case next != nil:
		(*next)(to, r)
	case w.busy.Load():
		http.Error(to, "come back later", http.StatusServiceUnavailable)
	default:
		time.Sleep(100 * time.Millisecond)
		_, _ = to.Write([]byte("a heavy rope"))
	}
}

// once overrides the model's handler for the next request. The returned context ends after that
// request.
func (w *world) once(handle http.HandlerFunc) context.Context {
	handled, done := context.WithCancel(w.t.Context())
	w.next.Store(new(http.HandlerFunc(func(to http.ResponseWriter, r *http.Request) {
		defer done()
		handle(to, r)
	})))
	return handled
}

// hang blocks the next request until its caller gives up or release is called.
func (w *world) hang() (over context.Context, release func()) {
	held, release := context.WithCancel(w.t.Context())
	return w.once(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-held.Done():
		case <-r.Context().Done():
		}
	}), release
}

// start starts the program.
func (w *world) start(args ...string) *fleet.Process {
	return w.run(nil, append(slices.Clip(w.program), args...))
}

// run starts a command, and shows the end of its output if the test fails.
func (w *world) run(env, command []string) *fleet.Process {
	p := w.Run(slices.Concat(w.env, env), command[0], command[1:]...)
	w.t.Cleanup(func() {
		if out := p.Output(); w.t.Failed() {
			w.t.Logf("end of the output of %v:\n%s", command, out[max(0, len(out)-3000):])
		}
	})
	return p
}

// hawser returns the output of a command, which is empty while the cluster is down.
func (w *world) hawser(args ...string) string {
	cmd := exec.CommandContext(w.t.Context(), w.Hawser, args...)
	cmd.Env = w.Env()
	out, _ := cmd.Output() // the caller retries after an error
	return string(out)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// until waits for a condition, and logs how long that took.
func (w *world) until(what string, holds func() bool) {
	w.t.Helper()
	began := time.Now()
	for ; !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 3*time.Minute {
			w.t.Fatalf("%s: not within three minutes", what)
		}
	}
	w.t.Logf("%s: after %v", what, time.Since(began).Round(100*time.Millisecond))
}

var counted = regexp.MustCompile(`(?m)^(?:answer from|answer|page|call|moved|notes) (\d+)`)

// numbers returns the number in each progress line that a process has printed.
func numbers(p *fleet.Process) (list []int) {
	for _, m := range counted.FindAllStringSubmatch(p.Output(), -1) {
		n, _ := strconv.Atoi(m[1]) // the pattern matches only digits
		list = append(list, n)
	}
	return list
}

// goesOn waits until one of the processes has printed ten more progress lines, and returns that
// process. It fails the test if any of them exits.
func (w *world) goesOn(when string, processes ...*fleet.Process) (working *fleet.Process) {
	w.t.Helper()
	before := map[*fleet.Process]int{}
	for _, p := range processes {
		before[p] = len(numbers(p))
	}
	w.until("work goes on "+when, func() bool {
		for _, p := range processes {
			select {
			case <-p.Done:
				w.t.Fatalf("%s: the program has ended", when)
			default:
			}
			if len(numbers(p)) >= before[p]+10 {
				working = p
			}
		}
		return working != nil
	})
	return working
}

// freeze stops a process and its children until thaw is called.
func (w *world) freeze(p *fleet.Process) (thaw func()) {
	w.must(syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGSTOP))
	return func() { w.must(syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGCONT)) }
}

// killLeader kills the node that coordinates transactions.
func (w *world) killLeader() {
	leader := -1
	w.until("there is a leader", func() bool {
		s, err := w.client.Cluster().Status(w.t.Context())
		leader = slices.Index(strings.Split(w.Endpoints, ","), s.LeaderAddress)
		return err == nil && leader >= 0
	})
	w.must(w.Nodes.Process(leader).Kill())
}

// loseMajority stops two of the three nodes for half a minute.
func (w *world) loseMajority() {
	for i := range 2 {
		w.must(w.Nodes.Process(i).Kill())
	}
	time.Sleep(30 * time.Second)
	for i := range 2 {
		w.must(w.Nodes.Start(i))
	}
}

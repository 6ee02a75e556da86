// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: every cell of the tables in docs/reference/operations.md is what a node does.
//
// Method: each cell gets a node in virtual time. The column's probe prepares its part of the agent,
// runs the row's commands, and describes the result in the words of the page.
func TestOperations_Table(t *testing.T) {
	testutil.Medium(t)
	cells := documentedCells(t)
	for row, operation := range agentOperations {
		for column, probe := range partProbes {
			want := cells[tableCell{row, column}]
			delete(cells, tableCell{row, column})
			t.Run(row+"/"+column, func(t *testing.T) {
				withScene(t, func(s *scene) {
					s.operation = operation
					got := probe(s)
					if s.isRefused {
						got = "prevents it"
					}
					if got != want {
						s.t.Errorf("observed %q, documented %q\n%s", got, want, s.output)
					}
				})
			})
		}
	}
	for cell := range cells {
		t.Errorf("the cell %q has no test", cell)
	}
}

type tableCell struct{ row, column string }

// documentedCells returns the cells of all tables of the page.
func documentedCells(t *testing.T) map[tableCell]string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	cells := map[tableCell]string{}
	var header []string
	for line := range strings.Lines(string(page)) {
		switch fields := strings.Split(strings.Trim(line, "| \n"), " | "); {
		case !strings.HasPrefix(line, "|"):
			header = nil
		case header == nil:
			header = fields
		default:
			for i := 1; i < len(fields); i++ {
				cells[tableCell{fields[0], header[i]}] = fields[i]
			}
		}
	}
	return cells
}

// The operations concern subjectName. A cut and an archive also contain partnerName.
const subjectName, partnerName = "crew/a", "crew/b"

// retentionPass is long enough for the pass that follows a new policy.
const retentionPass = 10 * time.Second

var agentOperations = map[string]func(*scene){
	"rollback":          func(s *scene) { s.unlessLocked("state", "rollback", subjectName, s.marked, "--force") },
	"rollback to a cut": func(s *scene) { s.unlessLocked("cut", "rollback", "mark") },
	"fork": func(s *scene) {
		s.name = "crew/fork"
		s.hawser("agent", "fork", subjectName+"@"+s.marked, s.name)
	},
	"delete and create again": func(s *scene) {
		if s.unlessLocked("agent", "delete", subjectName) {
			s.save(s.name)
		}
	},
	"delete and undelete": func(s *scene) {
		if s.unlessLocked("agent", "delete", subjectName) {
			s.hawser("agent", "undelete", subjectName)
		}
	},
	"retention": func(s *scene) { s.retain(hawser.Retention{KeepLast: 1}) },
	"expiry and create again": func(s *scene) {
		s.retain(hawser.Retention{ExpireAfter: time.Second})
		if s.isRefused = sure(s.agent().Show(s.t.Context())).Version != nil; !s.isRefused {
			s.save(s.name)
		}
	},
	"partial restore": func(s *scene) {
		if fmt.Sprint(s.head().Number) == s.marked { // the restore would skip an unchanged agent
			s.save(subjectName)
		}
		s.unlessLocked("snapshot", "restore", s.archive, "--agent", subjectName)
	},
	"delete and partial restore": func(s *scene) {
		if s.unlessLocked("agent", "delete", subjectName) {
			s.output = ""
			s.hawser("snapshot", "restore", s.archive, "--agent", subjectName)
		}
	},
	"partial restore elsewhere": func(s *scene) {
		s.newCluster()
		s.hawser("snapshot", "restore", cmp.Or(s.movedArchive, s.archive), "--prefix", "crew")
	},
	"full restore": func(s *scene) {
		aged.Exempt(s.t, "a full restore needs a new cluster")
		s.newCluster()
		s.hawser("snapshot", "restore", cmp.Or(s.movedArchive, s.archive))
	},
}

// scene is a cluster of one node with two agents.
type scene struct {
	t        *testing.T
	endpoint string
	conn     *client.Client
	// name is the agent to examine, which is the new agent after a fork.
	name  string
	saves int
	// marked is the version of the agent in the cut "mark" and in the file archive.
	marked, archive string
	// movedArchive, if set, replaces archive in a restore into a new cluster.
	movedArchive string
	operation    func(*scene)
	// output is what the operation has printed, and isRefused is set if it did not happen.
	output    string
	isRefused bool
}

// sure returns v or panics. [withScene] turns the panic into a failure.
func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func withScene(t *testing.T, f func(*scene)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		defer func() {
			if failure := recover(); failure != nil {
				t.Errorf("%v\n%s", failure, debug.Stack())
			}
		}()
		s := &scene{t: t, name: subjectName, archive: filepath.Join(t.TempDir(), "archive")}
		s.newCluster()
		s.save(subjectName)
		s.save(partnerName)
		f(s)
	})
}

func (s *scene) newCluster() {
	c := simtest.StartCluster(s.t, 1, simtest.InMemory)
	s.endpoint, s.conn = c.Endpoint(0), c.Client()
}

func (s *scene) agent() *client.Agent { return s.conn.Agent(s.name) }

func (s *scene) head() hawser.Version { return sure(s.agent().ShowVersion(s.t.Context(), 0)) }

// save saves a new state, at a new time.
func (s *scene) save(name string, options ...client.SaveOption) hawser.Version {
	s.saves++
	time.Sleep(10 * time.Millisecond)
	return sure(s.conn.Agent(name).Save(s.t.Context(), fmt.Append(nil, s.saves), append(options, client.Overwrite(), client.Force())...))
}

// mark records the moment to which the operations return.
func (s *scene) mark() {
	s.marked = fmt.Sprint(s.head().Number)
	s.hawser("cut", "create", "mark", subjectName, partnerName)
	s.hawser("snapshot", "save", s.archive)
}

func (s *scene) operate() {
	s.output = ""
	s.operation(s)
}

// retain applies a policy to the agent for a while, without the protection of the cut.
func (s *scene) retain(rules hawser.Retention) {
	s.try("cut", "delete", "mark")
	time.Sleep(2 * time.Second)
	sure(s.conn.SetRetention(s.t.Context(), subjectName, rules))
	time.Sleep(retentionPass)
	sure(s.conn.RemoveRetention(s.t.Context(), subjectName))
}

func (s *scene) try(args ...string) cmdtest.Result {
	var stdout, stderr bytes.Buffer
	env := map[string]string{"HAWSER_ENDPOINTS": s.endpoint}
	ctx := cmdutil.WithDial(s.t.Context(), simtest.Client)
	code := run(ctx, append([]string{"hawser"}, args...), strings.NewReader("yes\n"), &stdout, &stderr, func(key string) string { return env[key] })
	s.output += stdout.String() + stderr.String()
	return cmdtest.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
}

func (s *scene) hawser(args ...string) cmdtest.Result {
	s.t.Helper()
	got := s.try(args...)
	if got.Code != cmdutil.ExitOK {
		s.t.Fatalf("%q: %+v", args, got)
	}
	return got
}

// unlessLocked runs a command that only a transaction may prevent, and reports whether it succeeded.
func (s *scene) unlessLocked(args ...string) bool {
	s.t.Helper()
	got := s.try(args...)
	if s.isRefused = got.Code != cmdutil.ExitOK; s.isRefused && !strings.Contains(got.Stderr, "transaction") {
		s.t.Fatalf("%q: %+v", args, got)
	}
	return !s.isRefused
}

// warns returns the page's words for an operation that has printed text.
func (s *scene) warns(text string) string {
	if strings.Contains(s.output, text) {
		return ", with a warning"
	}
	return ""
}

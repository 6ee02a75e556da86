// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// answerLate runs a command on a terminal, and calls meanwhile before it answers the command's question.
// It returns the exit code, and the output after the question.
func answerLate(t *testing.T, meanwhile func(), args ...string) (code int, after string) {
	t.Helper()
	ours, theirs := openTerminal(t)
	exited := make(chan int, 1)
	go func() {
		exited <- run(t.Context(), append([]string{"hawser"}, args...), theirs, theirs, theirs, func(string) string { return "" })
		_ = theirs.Close()
	}()
	screen := bufio.NewReader(ours)
	for shown := ""; !strings.HasSuffix(shown, "Type yes:"); {
		more, err := screen.ReadString(':')
		shown += more
		if err != nil {
			t.Fatalf("%q asks no question: %s", args, shown)
		}
	}
	meanwhile()
	sure(ours.WriteString("yes\n"))
	rest, _ := io.ReadAll(screen) // fails once the other end is closed
	return <-exited, string(rest)
}

// forceScene is an agent that has finished after its first version, so that a command asks before it
// returns to that version. An archive contains the first versions of the agent and of its partner.
type forceScene struct {
	t                     *testing.T
	conn                  *client.Client
	flags                 []string
	prefix, name, partner string
	first                 hawser.Version
	archive               string
}

func (s *forceScene) save(name, state string, options ...client.SaveOption) hawser.Version {
	return sure(s.conn.Agent(name).Save(s.t.Context(), []byte(state), append(options, client.Overwrite(), client.Force())...))
}

func (s *forceScene) claim(name string) *client.Claim {
	return sure(s.conn.Agent(name).Claim(s.t.Context(), client.TTL(time.Hour)))
}

// fence makes the saves of an agent need a claim, and leaves it without an owner, as between served steps.
func (s *forceScene) fence(name string) { sure(0, s.claim(name).Release(s.t.Context())) }

// commit commits a transaction of the agent and its partner. claim is the claim on the agent.
func (s *forceScene) commit(claim *client.Claim) {
	ctx := s.t.Context()
	decided := make(chan error, 1)
	go func() {
		tasks := []client.TxnTask{{Agent: s.name}, {Agent: s.partner}}
		_, err := s.conn.Transact(ctx, client.Txn{ID: s.prefix, Participants: tasks, Timeout: hawser.MaxTxnTimeout})
		decided <- err
	}()
	cmdtest.Await(s.t, "the transaction has begun", func() bool {
		_, err := s.conn.Txn(ctx, s.prefix)
		return err == nil
	})
	for name, fence := range map[string]uint64{s.name: claim.Fence().Token, s.partner: 0} {
		head := sure(s.conn.Agent(name).ShowVersion(ctx, 0))
		sure(0, s.conn.Agent(name).VoteYes(ctx, s.prefix, []byte("paid"), true, client.ExpectVersion(head.Number), client.WithFence(fence)))
	}
	sure(0, <-decided)
}

func (s *forceScene) answer(line string, meanwhile func()) (int, string) {
	return answerLate(s.t, meanwhile, append(strings.Fields(line), s.flags...)...)
}

func (s *forceScene) wantState(name, want string) {
	s.t.Helper()
	if got := string(sure(s.conn.Agent(name).Restore(s.t.Context())).State); got != want {
		s.t.Errorf("%s has the state %q, want %q", name, got, want)
	}
}

// Claim: --force undoes the saves during its question if they need a claim, and reports them afterwards.
// Other agents, and commands with --expect-version or without --force, keep their condition.
func TestForce_AfterASlowAnswer(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	scenes := 0
	newScene := func(t *testing.T, options ...client.SaveOption) *forceScene {
		t.Helper()
		scenes++
		s := &forceScene{t: t, conn: c.Client(), flags: []string{"--endpoints", c.Endpoint(0), "--timeout", "1m"}, prefix: fmt.Sprint("crew", scenes)}
		s.name = s.prefix + "/a"
		s.partner = s.prefix + "/b"
		if len(options) > 0 {
			s.partner = layout.SubgraphPrefix(s.name) + "tools"
		}
		s.save(s.partner, "first", options...)
		s.first = s.save(s.name, "first", options...)
		s.archive = filepath.Join(t.TempDir(), "archive")
		command(t, nil, append([]string{"snapshot", "save", s.archive}, s.flags...)...)
		s.save(s.name, "done", append(options, client.Finish())...)
		return s
	}
	ways := map[string]func(*forceScene) string{
		"rollback": func(s *forceScene) string { return fmt.Sprint("state rollback --force ", s.name, " ", s.first.Number) },
		"restore":  func(s *forceScene) string { return "snapshot restore --force --agent " + s.name + " " + s.archive },
	}
	wantCode := func(t *testing.T, got, want int, shown string) {
		t.Helper()
		if got != want {
			t.Fatalf("the exit code is %d, want %d: %s", got, want, shown)
		}
	}
	for way, line := range ways {
		t.Run(way+" of an owned agent reports a commit", func(t *testing.T) {
			s := newScene(t)
			claim := s.claim(s.name)
			code, shown := s.answer(line(s), func() { s.commit(claim) })
			wantCode(t, code, cmdutil.ExitOK, shown)
			s.wantState(s.name, "first")
			for _, want := range []string{"it saved while the command ran", "transaction " + s.prefix + " is undone for this agent, but not for " + s.partner} {
				if !strings.Contains(shown, want) {
					t.Errorf("after the question, the output is %q, want %q", shown, want)
				}
			}
		})
		t.Run(way+" of an agent that is first claimed during the question", func(t *testing.T) {
			s := newScene(t)
			code, shown := s.answer(line(s), func() {
				s.fence(s.name)
				s.save(s.name, "later")
			})
			wantCode(t, code, cmdutil.ExitOK, shown)
			s.wantState(s.name, "first")
		})
		t.Run(way+" of a thread between steps", func(t *testing.T) {
			thread := client.ContentType(layout.CheckpointType)
			s := newScene(t, thread)
			s.save(s.partner, "second", thread)
			s.fence(s.name)
			code, shown := s.answer(line(s), func() {
				s.save(s.partner, "later", thread)
				s.fence(s.partner)
				s.save(s.name, "later", thread)
			})
			wantCode(t, code, cmdutil.ExitOK, shown)
			s.wantState(s.name, "first")
			s.wantState(s.partner, "first")
		})
		t.Run(way+" of an unclaimed agent", func(t *testing.T) {
			s := newScene(t)
			code, shown := s.answer(line(s), func() { s.save(s.name, "later") })
			wantCode(t, code, cmdutil.ExitConflict, shown)
			s.wantState(s.name, "later")
		})
	}
	t.Run("rollback with --expect-version", func(t *testing.T) {
		s := newScene(t)
		s.fence(s.name)
		code, shown := s.answer(fmt.Sprint(ways["rollback"](s), " --expect-version ", s.first.Number+1), func() { s.save(s.name, "later") })
		wantCode(t, code, cmdutil.ExitConflict, shown)
	})
	t.Run("restore of an agent that was unchanged", func(t *testing.T) {
		s := newScene(t)
		s.fence(s.partner)
		code, shown := s.answer("snapshot restore --force --prefix "+s.prefix+" "+s.archive, func() { s.save(s.partner, "later") })
		wantCode(t, code, cmdutil.ExitOK, shown)
		s.wantState(s.partner, "first")
	})
	t.Run("restore without --force of an agent that was unchanged", func(t *testing.T) {
		s := newScene(t)
		code, shown := s.answer("snapshot restore --prefix "+s.prefix+" "+s.archive, func() { s.save(s.partner, "later") })
		wantCode(t, code, cmdutil.ExitConflict, shown)
		s.wantState(s.partner, "later")
	})
}

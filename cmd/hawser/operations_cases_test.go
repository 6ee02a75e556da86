// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: no command takes an older pinned version for a time whose version retention has removed.
func TestOperations_TimeInAGap(t *testing.T) {
	withScene(t, func(s *scene) {
		sure(s.agent().Pin(s.t.Context(), aged.Version(1)))
		at := s.save(subjectName).CreatedAt.Format(time.RFC3339Nano)
		s.save(subjectName)
		s.retain(hawser.Retention{KeepLast: 1})
		s.mark()
		for line, code := range map[string]int{
			"state rollback crew/a":                cmdutil.ExitNotFound,
			"snapshot restore FILE --agent crew/a": cmdutil.ExitNotFound,
			"snapshot restore FILE --prefix crew":  cmdutil.ExitOK,
		} {
			got := s.try(append(strings.Fields(strings.Replace(line, "FILE", s.archive, 1)), "--at", at)...)
			if got.Code != code || !strings.Contains(got.Stderr, aged.Expand("the nearest versions are <v1>, ")) || s.head().Number != aged.Version(3) {
				s.t.Errorf("%s: %+v", line, got)
			}
		}
	})
}

// Claim: a restore under another name brings inherited, open, long and numerous effects, also if an
// earlier attempt was interrupted and a program has created the agent since. It refuses while a
// pending message could get the result of an archived one.
func TestOperations_RestoredJournal(t *testing.T) {
	withScene(t, func(s *scene) {
		ctx, long := s.t.Context(), bytes.Repeat([]byte("0123456789"), 150_000)
		open, _, err := s.agent().BeginEffect(ctx, "open", hawser.OnUnknownAsk)
		sure(open, err)
		for n := range 300 {
			s.agent().BeginEffect(ctx, fmt.Sprint("message-", n), hawser.OnUnknownAsk)
			sure(s.agent().FinishEffect(ctx, fmt.Sprint("message-", n), []byte{1}))
		}
		s.send("first")
		last := s.send("second")
		s.name = "fork"
		s.hawser("agent", "fork", subjectName, s.name)
		s.pay("long", long)
		s.mark()

		s.name = "copy"
		s.save(s.name)
		pending := s.send("unrelated")
		restore := []string{"snapshot", "restore", s.archive, "--agent", "fork", "--as", s.name}
		if got := s.try(restore...); got.Code == cmdutil.ExitOK || !strings.Contains(got.Stderr, aged.Expand("pending message <m1>")) {
			s.t.Errorf("with a pending message: %+v", got)
		}
		s.save(s.name, client.Consume(pending))
		_, err = s.agent().RestoreJournal(ctx, client.ArchivedJournal{Effects: cmdtest.Seq(io.ErrUnexpectedEOF, client.ArchivedEffect{
			ID: "long", State: hawser.EffectDone, Policy: hawser.OnUnknownAsk, Result: long,
		})})
		if _, lookup := s.agent().ShowEffect(ctx, "long"); !errors.Is(err, io.ErrUnexpectedEOF) || !errors.Is(lookup, hawser.ErrNotFound) {
			s.t.Errorf("an interrupted result: %v, %v", err, lookup)
		}
		s.hawser(restore...)
		if e := sure(s.agent().ShowEffect(ctx, "open")); e.State != hawser.EffectOpen || e.Key != open.Key {
			s.t.Errorf("the open effect is %+v", e)
		}
		if !s.pay("long", long) || !s.pay("message-0", []byte{1}) || !s.pay("message-299", []byte{1}) {
			s.t.Error("an effect runs again")
		}
		if next := s.send("next"); next <= last {
			s.t.Errorf("a new message has number %d", next)
		}
	})
}

// Claim: a newer archive completes an effect that an older one has left open, and the older one does
// not open it again.
func TestOperations_RestoreCompletesEffect(t *testing.T) {
	withScene(t, func(s *scene) {
		receipt := []byte("receipt")
		open, _, err := s.agent().BeginEffect(s.t.Context(), "pay", hawser.OnUnknownAsk)
		sure(open, err)
		s.mark()
		sure(s.agent().FinishEffect(s.t.Context(), "pay", receipt))
		newer := s.archive + "-newer"
		s.hawser("snapshot", "save", newer)
		s.newCluster()
		for _, archive := range []string{s.archive, newer, s.archive} {
			s.hawser("snapshot", "restore", archive, "--agent", subjectName)
		}
		if !s.pay("pay", receipt) || strings.Contains(s.output, "other outcomes") {
			s.t.Errorf("the effect is not done:\n%s", s.output)
		}
	})
}

// Claim: if a later agent has used the id of an archived effect, a restore reports that. If that agent
// was deleted too, the restored agent gets its own result.
func TestOperations_RestoreOverReusedEffect(t *testing.T) {
	for _, isDeleted := range []bool{false, true} {
		withScene(t, func(s *scene) {
			s.pay("pay", []byte("own"))
			s.pay("same", []byte("same"))
			s.mark()
			agentOperations["delete and create again"](s)
			s.pay("pay", []byte("other"))
			s.pay("same", []byte("same"))
			if isDeleted {
				s.hawser("agent", "delete", subjectName)
			}
			for _, flag := range []string{"--dry-run", "--dry-run=false"} {
				got := s.hawser("snapshot", "restore", s.archive, "--agent", subjectName, flag)
				if strings.Contains(got.Stderr, "these effects: pay;") == isDeleted {
					s.t.Errorf("deleted: %t, %s: %+v", isDeleted, flag, got)
				}
			}
			if isDeleted && !s.pay("pay", []byte("own")) {
				s.t.Error("the effect runs again")
			}
		})
	}
}

// Claim: a restore gives an agent the finished mark of the archived version, even if the bytes are
// the same. A rollback to a finished version is not finished.
func TestOperations_RestoredFinishedMark(t *testing.T) {
	withScene(t, func(s *scene) {
		finished := s.save(subjectName, client.Finish())
		resumed := sure(s.agent().Rollback(s.t.Context(), finished.Number, client.ExpectVersion(finished.Number)))
		s.mark()
		for _, v := range []hawser.Version{finished, resumed} {
			s.hawser("snapshot", "restore", s.archive, "--agent", subjectName, "--version", fmt.Sprint(v.Number))
			if got := client.Finished(s.head()); got != (v.Number == finished.Number) {
				s.t.Errorf("after the restore of version %d, finished is %t", v.Number, got)
			}
		}
	})
}

// Claim: a deleted agent survives the expiry of its successor, and retention after its undelete.
func TestOperations_DeleteStaysUndoable(t *testing.T) {
	withScene(t, func(s *scene) {
		agentOperations["delete and create again"](s)
		if agentOperations["expiry and create again"](s); s.isRefused {
			s.t.Error("the successor did not expire")
		}
		s.save(subjectName)
		s.hawser("agent", "undelete", subjectName)
		s.retain(hawser.Retention{KeepLast: 1, ExpireAfter: time.Second})
		if n := sure(s.agent().Show(s.t.Context())).Versions; n != 2 {
			s.t.Errorf("%d versions remain, want the undeleted one and the newest", n)
		}
		s.hawser("state", "rollback", subjectName, aged.Expand("<v1>"))
	})
}

// Claim: a fork reads NAME@1 as "state get" does.
func TestOperations_ForkOfAmbiguousName(t *testing.T) {
	withScene(t, func(s *scene) {
		s.save("crew/a@1")
		s.hawser("agent", "fork", "crew/a@1", "fork")
		if got, want := s.hawser("state", "get", "fork").Stdout, s.hawser("state", "get", "crew/a@1").Stdout; got != want {
			s.t.Errorf("the fork has %q, want %q", got, want)
		}
	})
}

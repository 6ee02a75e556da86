// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: the audit log records a partial restore with its caller, with and without --force.
func TestAudit_PartialRestore(t *testing.T) {
	testutil.Medium(t)
	withScene(t, func(s *scene) {
		s.mark()
		for flag, want := range map[string]string{"--yes": "restore agent", "--force": "restored from an archive"} {
			s.save(subjectName)
			s.hawser("snapshot", "restore", s.archive, "--agent", subjectName, flag)
			if got := s.hawser("audit").Stdout; !strings.Contains(got, want) {
				s.t.Errorf("after a restore with %s, the audit log is %q, want %q", flag, got, want)
			}
		}
	})
}

// Claim: a quarantine names the programs that it does not stop, and the commands that stop them.
func TestQuarantine_NamesItsGaps(t *testing.T) {
	testutil.Medium(t)
	withScene(t, func(s *scene) {
		const thread = "0f0e0d0c-0b0a-0908-0706-050403020100"
		sure(s.agent().Claim(s.t.Context(), client.TTL(time.Hour)))
		for name, want := range map[string]string{
			subjectName:                "hawser agent unclaim " + subjectName,
			"runs/r":                   "calls its workflow directly",
			"server/threads/" + thread: "hawser agent quarantine server/work/" + thread,
		} {
			if got := s.hawser("agent", "quarantine", name, "--reason", "wild").Stderr; !strings.Contains(got, want) {
				s.t.Errorf("the quarantine of %s prints %q, want %q", name, got, want)
			}
		}
	})
}

// Claim: the list of decisions names the votes that an expired transaction lacked.
func TestTxnList_NamesMissingVotes(t *testing.T) {
	testutil.Medium(t)
	withScene(t, func(s *scene) {
		tasks := []client.TxnTask{{Agent: subjectName}, {Agent: partnerName}}
		if _, err := s.conn.Transact(s.t.Context(), client.Txn{ID: "order", Participants: tasks, Timeout: time.Second}); err == nil {
			s.t.Fatal("the transaction committed without votes")
		}
		const want = "no vote from " + subjectName + ", " + partnerName
		if got := s.hawser("txn", "list", "--log").Stdout; !strings.Contains(got, want) {
			s.t.Errorf("the list is %q, want %q", got, want)
		}
	})
}

// Claim: one long path does not lengthen the other rows of a diff.
func TestStateDiff_OneLongPath(t *testing.T) {
	testutil.Medium(t)
	withScene(t, func(s *scene) {
		var numbers []string
		for _, digit := range []string{"1", "2"} {
			state := fmt.Sprintf(`{"%s":%s,"list":[%s0]}`, strings.Repeat("k", 20_000), digit, strings.Repeat(digit+",", 900))
			numbers = append(numbers, fmt.Sprint(sure(s.agent().Save(s.t.Context(), []byte(state), client.Overwrite())).Number))
		}
		if got := len(s.hawser("state", "diff", subjectName, numbers[0], numbers[1]).Stdout); got > 100_000 {
			s.t.Errorf("the diff has %d bytes, want at most 100,000", got)
		}
	})
}

// Claim: a diff shows the changed words of a long text, and --full shows the text whole.
func TestStateDiff_LongText(t *testing.T) {
	testutil.Medium(t)
	withScene(t, func(s *scene) {
		text := "Dear Ann. " + strings.Repeat("We have checked your order. ", 10) + "The refund is "
		args := []string{"state", "diff", subjectName}
		for _, amount := range []string{"100", "900"} {
			state := fmt.Sprintf("[%q]", text+amount+" EUR.")
			args = append(args, fmt.Sprint(sure(s.agent().Save(s.t.Context(), []byte(state), client.Overwrite())).Number))
		}
		got := s.hawser(args...)
		for _, want := range []string{"The refund is 100 EUR.", "The refund is 900 EUR.", "--full"} {
			if !strings.Contains(got.Stdout+got.Stderr, want) {
				s.t.Errorf("the diff is %q, want %q in it", got.Stdout+got.Stderr, want)
			}
		}
		if got := s.hawser(append(args, "--full")...).Stdout; !strings.Contains(got, text+"900 EUR.") {
			s.t.Errorf("the full diff is %q, want the whole text", got)
		}
	})
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: agents can resume their work on a cluster that was restored from an archive:
//   - Pending messages keep their order, and a message resent with its ID is not duplicated.
//   - A done effect does not run again, an unknown effect stays unknown, and a fork inherits both.
//   - Cuts can still be rolled back.
//   - A committed transaction stays committed, and an undecided one is aborted with a reason.
//
// Method: run real commands. The restore is interrupted while it imports messages, and then
// repeated.
func TestSnapshot_Work(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	conn := f.Dial(t, "test")
	for _, name := range []string{"a", "b", "c"} {
		f.Want(t, cmdutil.ExitOK, "one", "state", "save", name)
	}
	session := hawser.NewSessionID()
	if err := conn.OpenSession(t.Context(), session); err != nil {
		t.Fatal(err)
	}
	sent := client.WithMessageID(hawser.MessageID{Session: session, Sequence: 1})
	if _, err := conn.Sender().Send(t.Context(), "a", []byte("first"), sent); err != nil {
		t.Fatal(err)
	}
	f.Want(t, cmdutil.ExitOK, "second", "message", "send", "a", "--label", "kind=task")
	f.Want(t, cmdutil.ExitOK, "", "cut", "create", "before", "a", "b")
	f.Want(t, cmdutil.ExitOK, "two", "state", "save", "a")

	f.Want(t, cmdutil.ExitOK, "", "effect", "run", "a", "pay", "--", "echo", "paid")
	f.Want(t, cmdutil.ExitFailure, "", "effect", "run", "a", "mail", "--", "false")
	f.Want(t, cmdutil.ExitOK, "", "agent", "fork", "a", "fork")

	transact := func(id string, timeout time.Duration, agents ...string) {
		t.Helper()
		ctx, cancel := context.WithCancel(t.Context())
		tasks := []client.TxnTask{}
		for _, name := range agents {
			tasks = append(tasks, client.TxnTask{Agent: name})
		}
		done := make(chan error, 1)
		go func() {
			_, err := conn.Transact(ctx, client.Txn{ID: id, Participants: tasks, Timeout: timeout})
			done <- err
		}()
		cmdtest.Eventually(t, func() bool {
			return conn.Agent(agents[0]).VoteYes(t.Context(), id, []byte(id), false, client.ExpectVersion(1)) == nil
		})
		cancel()
		<-done
	}
	transact("decided", time.Minute, "c")
	transact("open", time.Minute, "b", "a")

	dir := t.TempDir()
	file := filepath.Join(dir, "all.hawser")
	cmdtest.Eventually(t, func() bool {
		saved := f.Want(t, cmdutil.ExitOK, "", "snapshot", "save", file, "--all-namespaces", "--force")
		return strings.HasPrefix(saved.Stdout, "saved 4 agents with 6 versions, 2 messages, 2 effects, 2 transactions and 1 cut")
	})
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "verify", file)

	fresh := cmdtest.StartCluster(t, 1)
	interruptRestore(t, fresh.Dial(t, "test"), file)
	fresh.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", file)
	conn = fresh.Dial(t, "test")

	var texts []string
	for m, err := range conn.Agent("a").Messages(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(m.Payload))
	}
	if got := strings.Join(texts, " "); got != "first second" {
		t.Errorf("messages: %s", got)
	}
	again, err := conn.Sender().Send(t.Context(), "a", []byte("first"), sent)
	if err != nil || again.Number != 1 {
		t.Errorf("the first message again: %+v, %v", again, err)
	}
	for _, name := range []string{"a", "fork"} {
		if got := fresh.Want(t, cmdutil.ExitOK, "", "effect", "run", name, "pay", "--", "echo", "paid twice"); got.Stdout != "paid\n" {
			t.Errorf("%s pays again: %q", name, got.Stdout)
		}
		fresh.Want(t, cmdutil.ExitConflict, "", "effect", "run", name, "mail", "--", "echo", "sent")
	}
	fresh.Want(t, cmdutil.ExitOK, "", "cut", "rollback", "before")
	if got := fresh.Want(t, cmdutil.ExitOK, "", "state", "restore", "a"); got.Stdout != "one" {
		t.Errorf("after the rollback: %q", got.Stdout)
	}
	if got := fresh.Want(t, cmdutil.ExitOK, "", "state", "restore", "c"); got.Stdout != "decided" {
		t.Errorf("the transaction that was committed left %q", got.Stdout)
	}
	if info, err := conn.Txn(t.Context(), "decided"); err != nil || info.State != hawser.TxnCommitted {
		t.Errorf("%+v, %v", info, err)
	}
	if info, err := conn.Txn(t.Context(), "open"); err != nil || info.State != hawser.TxnAborted || !strings.Contains(info.Reason, "restored") {
		t.Errorf("%+v, %v", info, err)
	}
}

// interruptRestore interrupts a restore in the middle of the messages.
func interruptRestore(t *testing.T, conn *client.Client, file string) {
	t.Helper()
	errEnough := errors.New("enough")
	a, closeFile, err := snapshotcmd.OpenArchive(t.Context(), file, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer closeFile()
	h, s := a.Header(), a.Summary()
	start := client.ImportStart{Archive: a.SHA256(), Generation: h.Generation, Revision: h.Revision, Agents: s.Agents, Versions: s.Versions, Work: h.Work}
	_, err = conn.Import(t.Context(), start, func(yield func([]byte, error) bool) {
		for item, err := range a.Encoded() {
			parsed, parseErr := snapshot.ParseItem(item)
			if err := errors.Join(err, parseErr); err != nil {
				yield(nil, err)
				return
			}
			if m, ok := parsed.(*snapshot.Message); ok && m.Number == 2 {
				yield(nil, errEnough)
				return
			}
			if !yield(item, nil) {
				return
			}
		}
	})
	if !errors.Is(err, errEnough) {
		t.Fatal(err)
	}
}

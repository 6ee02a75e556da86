// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: a withdrawn question leaves "agent waiting". "message list" marks it, and "message answer" says why it fails.
func TestMessageAnswer_Withdrawn(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	f.Want(t, 0, "{}", "state", "save", "asker")
	f.Want(t, 0, "{}", "state", "save", "person")
	sent := f.Want(t, 0, "Pay?", "message", "send", "person", "--label", hawser.LabelAnswerTo+"=asker")
	if got := f.Want(t, 0, "", "agent", "waiting").Stdout; !strings.Contains(got, "Pay?") {
		t.Errorf("an open question does not wait: %s", got)
	}
	f.Want(t, 0, "{}", "state", "save", "asker", "--label", "hawser.finished=true")
	if got := f.Want(t, 0, "", "agent", "waiting").Stdout; strings.Contains(got, "Pay?") {
		t.Errorf("a withdrawn question waits: %s", got)
	}
	if got := f.Want(t, 0, "", "message", "list", "person").Stdout; !strings.Contains(got, "(withdrawn) Pay?") {
		t.Errorf("the list does not mark the question: %s", got)
	}
	if got := f.Want(t, 1, "yes", "message", "answer", "person", strings.Fields(sent.Stdout)[2]).Stderr; !strings.Contains(got, "the asker has finished") {
		t.Errorf("the error does not say why: %s", got)
	}
}

// Claim: while an upgrade is on hold, a save with a question fails at once. A blocking question with a
// timeout works as before.
func TestQuestions_WhileTheUpgradeIsOnHold(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	ctx, c := t.Context(), hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.HoldUpgrade, cfg.DataDir = cluster.HoldUntilFinished, compat.Data(t, "f45d2738")
	})).Client()
	person := c.Agent("held/person")
	_, err := person.Save(ctx, nil)
	cmdtest.NoError(t, err)
	own, err := c.Agent("held/asker").Claim(ctx, client.TTL(time.Minute))
	cmdtest.NoError(t, err)
	id := client.NewQuestionID()
	for _, opt := range []client.SaveOption{client.EmitQuestion("held/person", id, nil), client.WithdrawQuestion("held/person", id)} {
		if _, err := own.Save(ctx, nil, opt); !errors.Is(err, hawser.ErrUnimplemented) || hawser.ReasonOf(err) != hawser.ReasonFeatureLevel {
			t.Errorf("the save returns %v, want an error about the feature level", err)
		}
	}
	waiting, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	asked := make(chan error, 1)
	go func() {
		defer cancel()
		_, err := own.Questions().Ask(waiting, "held/person", nil)
		asked <- err
	}()
	for m, err := range person.Inbox(waiting) {
		if err == nil {
			_, err = person.Save(ctx, nil, client.Consume(m.Number), client.Answer(m, nil))
			cmdtest.NoError(t, err)
		}
		break
	}
	cmdtest.NoError(t, <-asked)
}

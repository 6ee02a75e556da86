// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: under every condition, "state save" keeps the schema, the content type and the wake time
// unless a flag replaces or removes them. It keeps no other label.
func TestStateSave_ChangesOnlyTheContent(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	const (
		queued   = "hawser.queue=runs hawser.topic=mail"
		sleeping = queued + " hawser.wake=5000000000000"
		midStep  = "hawser.wake=0 hawser.unfinished=5000000000000"
		run      = "run=sleeping workflow=order wake=5000000000"
	)
	for i, tt := range []struct{ labels, flags, wantLabels, wantSchema, wantType string }{
		{sleeping + " step=1", "", sleeping, "2", "text/plain"},
		{sleeping, "--overwrite", sleeping, "2", "text/plain"},
		{sleeping, "--expect-version=1", sleeping, "2", "text/plain"},
		{sleeping, "--force --label=by=ann", sleeping + " by=ann", "2", "text/plain"},
		{sleeping, "--schema=1 --content-type=text/csv", sleeping, "1", "text/csv"},
		{sleeping, "--schema= --content-type= --clear-wake", queued, "", ""},
		{midStep, "", midStep, "2", "text/plain"},
		{midStep, "--label=hawser.wake=7", "hawser.wake=7", "2", "text/plain"},
		{sleeping + " hawser.finished=true", "", "", "2", "text/plain"},
		{run, "", run, "2", "text/plain"},
	} {
		name := fmt.Sprint("runs/", i)
		first := []string{"state", "save", name, "--schema=2", "--content-type=text/plain"}
		for label := range strings.FieldsSeq(tt.labels) {
			first = append(first, "--label", label)
		}
		f.Want(t, 0, "500", first...)
		second := append([]string{"state", "save", name, "-o", "json"}, strings.Fields(tt.flags)...)
		got := cmdtest.Decode[cmdutil.VersionView](t, f.Want(t, 0, "501", second...).Stdout)
		want := map[string]string{}
		for label := range strings.FieldsSeq(tt.wantLabels) {
			key, value, _ := strings.Cut(label, "=")
			want[key] = value
		}
		if !maps.Equal(got.Labels, want) {
			t.Errorf("%q after %q: got the labels %v, want %v", tt.flags, tt.labels, got.Labels, want)
		}
		if got.Schema != tt.wantSchema || got.ContentType != tt.wantType {
			t.Errorf("%q: got the schema %q and the type %q, want %q and %q", tt.flags, got.Schema, got.ContentType, tt.wantSchema, tt.wantType)
		}
	}
	f.Want(t, cmdutil.ExitUsage, "502", "state", "save", "runs/0", "--clear-wake", "--label", hawser.LabelWake+"=0")
}

// Claim: a retry that cannot read the head does not report that nothing was saved.
func TestStateSave_RetryStaysUnknown(t *testing.T) {
	t.Parallel()
	id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestSave, Agent: hawser.AgentID{Namespace: "default", Name: "a"}}
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	cmdtest.NoError(t, err)
	defer func() { _ = silent.Close() }()
	env := map[string]string{"HAWSER_ENDPOINTS": silent.Addr().String()}
	got := command(t, env, "state", "save", "a", "-f", "state_save_test.go", "--request-id", id.String(), "--timeout", "200ms")
	if got.Code != cmdutil.ExitOutcomeUnknown {
		t.Errorf("got %+v, want an unknown outcome", got)
	}
}

// Claim: "message answer" sends plain text to a JSON question as a JSON string, and changes no other answer.
func TestMessageAnswer_MatchesTheQuestion(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	for i, tt := range []struct{ question, answer, want string }{
		{`"Ship it?"`, "yes\n", `"yes"`},
		{`"Ship it?"`, "true\n", "true\n"},
		{`"Ship it?"`, "\xff", "\xff"},
		{`Ship it?`, "yes\n", "yes\n"},
	} {
		asker, person := fmt.Sprint("asker-", i), fmt.Sprint("person-", i)
		f.Want(t, 0, "{}", "state", "save", asker)
		f.Want(t, 0, "an earlier message", "message", "send", person, "--create")
		sent := f.Want(t, 0, tt.question, "message", "send", person, "--label", hawser.LabelAnswerTo+"="+asker)
		f.Want(t, 0, tt.answer, "message", "answer", person, strings.Fields(sent.Stdout)[2])
		if got := f.Want(t, 0, "", "message", "wait", asker).Stdout; got != tt.want {
			t.Errorf("%q to %s: got %q, want %q", tt.answer, tt.question, got, tt.want)
		}
	}
}

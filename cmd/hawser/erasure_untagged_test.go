// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// untagged is the part of an erasure's JSON output that names the agents without the tag.
type untagged struct {
	Recipients []string `json:"recipients"`
	LostTag    []string `json:"lost_tag"`
}

// Claim: an erasure by tag names exactly the person's agents that have saved no step or have lost the tag, and
// exits with 4 until they are purged. So does its dry run. Method: generate the dossiers of several persons, and
// erase one after the other.
func TestErasure_NamesUntaggedAgents(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	o := operator{t, hawsertest.StartCluster(t, 1)}
	var wants []untagged
	for i := range 6 {
		wants = append(wants, o.storeDossier(fmt.Sprint("p", i), generateDossier(r, i)))
	}
	for i, want := range wants {
		erase := fmt.Sprintf("agent delete --purge --yes -o json --tag user=p%d", i)
		for _, line := range []string{erase + " --dry-run", erase, erase, erase + " --dry-run"} {
			got := cmdtest.Decode[untagged](t, o.types(cmdutil.ExitConflict, "", line).Stdout)
			if !slices.Equal(got.Recipients, want.Recipients) || !slices.Equal(got.LostTag, want.LostTag) {
				t.Fatalf("%s names %+v, want %+v", line, got, want)
			}
		}
		for _, name := range slices.Concat(want.Recipients, want.LostTag) {
			o.types(cmdutil.ExitOK, "", "agent delete --purge "+name)
		}
		o.types(cmdutil.ExitOK, "", erase)
	}
}

// storeDossier creates a person's agents, and returns those that an erasure by tag must name.
func (o operator) storeDossier(id string, d dossier) (want untagged) {
	o.t.Helper()
	ctx, tag := o.t.Context(), "user="+id
	options := []client.SaveOption{client.Tags(tag)}
	for i, kind := range d.recipients {
		name, create := fmt.Sprintf("expert/%s/%d", id, i), client.CreateRecipient()
		switch kind {
		case recipientTagged:
			create = client.CreateRecipient(tag)
		case recipientStarted:
			o.types(cmdutil.ExitOK, "state", "state save "+name)
		case recipientClaimed:
			claim, err := o.Client().Agent(name).Claim(ctx)
			cmdtest.NoError(o.t, err)
			o.t.Cleanup(func() { _ = claim.Release(context.WithoutCancel(ctx)) }) // the purge has ended the claim
			want.Recipients = append(want.Recipients, name)
		case recipientUntagged:
			want.Recipients = append(want.Recipients, name)
		}
		options = append(options, client.Emit(name, []byte("diagnosis"), create))
	}
	_, err := o.Client().Agent("claim/"+id).Save(ctx, []byte("state"), options...)
	cmdtest.NoError(o.t, err)
	expand := strings.NewReplacer("ID", id, "ARCHIVE", filepath.Join(o.t.TempDir(), "archive")).Replace
	for i, line := range d.ticket {
		o.types(cmdutil.ExitOK, fmt.Sprint("state ", i), expand(line))
	}
	for _, name := range d.lostTag {
		want.LostTag = append(want.LostTag, expand(name))
	}
	slices.Sort(want.LostTag)
	return want
}

// Claim: every other form of an erasure names the recipient too, also when it is repeated. The erasure of
// another name or prefix succeeds meanwhile.
func TestErasure_ByNameOrPrefixNamesRecipients(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	byPrefix := func(name string) ([]string, string) {
		return o.reportOf(o.run(nil, "agent", "delete", "--purge", "--yes", "-o", "json", "--prefix", name))
	}
	for i, erase := range []eraser{o.eraseByCommand, o.eraseByLibrary, byPrefix} {
		sender, expert := fmt.Sprint("claim/", i), fmt.Sprint("expert/", i)
		_, err := o.Client().Agent(sender).Save(t.Context(), []byte("state"), client.Emit(expert, []byte("diagnosis"), client.CreateRecipient()))
		cmdtest.NoError(t, err)
		for range 2 {
			if remaining, _ := erase(sender); !slices.Equal(remaining, []string{expert}) {
				t.Errorf("the erasure of %s names %q, want %s", sender, remaining, expert)
			}
		}
		if remaining, _ := erase("other"); len(remaining) > 0 {
			t.Errorf("the erasure of another agent names %q", remaining)
		}
	}
}

// Claim: an erasure names an agent of its selection that has a message, and whose owner has not saved yet. Other
// erasures succeed meanwhile.
func TestErasure_NamesAnAgentWithoutAVersion(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	claim, err := o.Client().Agent("chat/anna").Claim(t.Context())
	cmdtest.NoError(t, err)
	t.Cleanup(func() { _ = claim.Release(context.WithoutCancel(t.Context())) }) // the purge may have ended the claim
	o.types(cmdutil.ExitOK, "diagnosis", "message send chat/anna --create --tag user=anna")

	const erase = "agent delete --purge --yes -o json "
	for _, selection := range []string{"--tag user=anna --dry-run", "--tag user=anna", "--prefix chat"} {
		got := cmdtest.Decode[untagged](t, o.types(cmdutil.ExitConflict, "", erase+selection).Stdout)
		if !slices.Equal(got.Recipients, []string{"chat/anna"}) {
			t.Errorf("the erasure with %s names %q, want chat/anna", selection, got.Recipients)
		}
	}
	for _, selection := range []string{"--tag user=bob", "--tag user=anna --tag closed", "--tag user=anna --prefix mail", "--prefix mail"} {
		o.types(cmdutil.ExitOK, "", erase+selection)
	}
	o.types(cmdutil.ExitOK, "", "agent delete --purge chat/anna")
	o.types(cmdutil.ExitOK, "", erase+"--tag user=anna")
}

// Claim: a program that tags each agent with its person from the start is erased with exit code 0, also after
// a rollback. Questions and the command line tag new agents, and no message changes an existing agent's tags.
func TestErasure_ReachesAgentsThatMessagesHaveTagged(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	o.types(cmdutil.ExitUsage, "hello", "message send chat --tag user=anna", "--tag needs --create")
	o.types(cmdutil.ExitOK, "hello", "message send chat --create --tag user=anna")
	o.types(cmdutil.ExitOK, "state", "state save chat")
	o.types(cmdutil.ExitOK, "", "state rollback chat 1")
	o.types(cmdutil.ExitOK, "state", "state save shared")
	o.types(cmdutil.ExitOK, "hello", "message send shared --create --tag user=anna")

	asked := make(chan error, 1)
	go func() {
		_, err := o.Client().Ask(t.Context(), "expert", []byte("why?"), client.CreateRecipient("user=anna"))
		asked <- err
	}()
	for _, err := range o.Client().Agent("expert").Inbox(t.Context()) {
		cmdtest.NoError(t, err)
		break
	}
	o.types(cmdutil.ExitOK, "because", "message answer expert 1")
	cmdtest.NoError(t, <-asked)

	o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --tag user=anna", "purged 2 agents")
	o.wantAgents("shared")
}

// Claim: each way back returns a ticket to the list of open tickets, and its report names the removed tag, also
// in a dry run.
func TestRollback_ReportsRemovedTags(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, archive := operator{t, hawsertest.StartCluster(t, 1)}, filepath.Join(t.TempDir(), "archive")
	o.types(cmdutil.ExitOK, "open", "state save ticket --tag open --tag user=anna")
	o.types(cmdutil.ExitOK, "", "cut create before ticket")
	o.types(cmdutil.ExitOK, "", "snapshot save "+archive)
	for _, line := range []string{"state rollback ticket 1", "cut rollback before --reason test", "snapshot restore " + archive + " --agent ticket --yes"} {
		o.types(cmdutil.ExitOK, "open", "state save ticket --tag closed --tag user=anna")
		o.types(cmdutil.ExitOK, "", line+" --dry-run -o json", `"tags_removed"`)
		if got := o.types(cmdutil.ExitOK, "", line); strings.Count(got.Stdout+got.Stderr, `loses the tags ["closed"]`) != 1 {
			t.Errorf("%s does not name the removed tag once: %+v", line, got)
		}
		o.types(cmdutil.ExitOK, "", "agent list --tag open", "ticket")
	}
}

// Claim: while an upgrade is on hold, a message with tags fails at once and creates nothing. A rollback keeps the
// tags, and reports that.
func TestTags_WhileTheUpgradeIsOnHold(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.HoldUpgrade, cfg.DataDir = cluster.HoldUntilFinished, compat.Data(t, "f45d2738")
	}))}
	ctx, c, create := t.Context(), o.Client(), client.CreateRecipient("user=anna")
	_, sendErr := c.Send(ctx, "held/new", nil, create)
	_, askErr := c.Ask(ctx, "held/new", nil, create)
	_, saveErr := c.Agent("held/sender").Save(ctx, nil, client.Emit("held/new", nil, create))
	for _, err := range []error{sendErr, askErr, saveErr} {
		if !errors.Is(err, hawser.ErrUnimplemented) || hawser.ReasonOf(err) != hawser.ReasonFeatureLevel {
			t.Errorf("a message with tags returns %v, want an error about the feature level", err)
		}
	}
	o.types(cmdutil.ExitNotFound, "", "agent show held/new")

	o.types(cmdutil.ExitOK, "open", "state save held/ticket --tag open")
	first, err := c.Agent("held/ticket").ShowVersion(ctx, 0)
	cmdtest.NoError(t, err)
	o.types(cmdutil.ExitOK, "closed", "state save held/ticket --tag closed")
	o.types(cmdutil.ExitOK, "", fmt.Sprint("state rollback held/ticket ", first.Number), `keeps the tags ["closed"]`)
	o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --prefix held --tag closed", "purged 1 agent")
}

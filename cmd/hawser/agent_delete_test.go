// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/agentcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// operator runs command lines against a cluster.
type operator struct {
	t *testing.T
	*hawsertest.Cluster
}

func (o operator) run(stdin io.Reader, args ...string) cmdtest.Result {
	var stdout, stderr strings.Builder
	env := map[string]string{"HAWSER_ENDPOINTS": o.Endpoint(0), "HAWSER_TIMEOUT": "2m"}
	code := run(o.t.Context(), append([]string{"hawser"}, args...), stdin, &stdout, &stderr, func(key string) string { return env[key] })
	return cmdtest.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
}

// types runs a command line, and fails the test unless the command exits with code and prints all
// texts.
func (o operator) types(code int, stdin, line string, texts ...string) cmdtest.Result {
	o.t.Helper()
	got := o.run(strings.NewReader(stdin), strings.Fields(line)...)
	for _, text := range append(texts, "") {
		if got.Code != code || !strings.Contains(got.Stdout+got.Stderr, text) {
			o.t.Fatalf("hawser %s: code %d, want %d and %q\n%s%s", line, got.Code, code, text, got.Stdout, got.Stderr)
		}
	}
	return got
}

func (o operator) wantAgents(names string) {
	o.t.Helper()
	var found []string
	for a, err := range o.Client().Agents(o.t.Context(), "") {
		cmdtest.NoError(o.t, err)
		found = append(found, a.ID.Name)
	}
	if got := strings.Join(found, " "); got != names {
		o.t.Fatalf("the agents are %q, want %q", got, names)
	}
}

// slowYes is a reader that answers a confirmation prompt with yes. It is a function that Read calls
// first, so that a test can change the cluster while the prompt is open.
type slowYes func()

func (meanwhile slowYes) Read(b []byte) (int, error) {
	meanwhile()
	return copy(b, "yes\n"), io.EOF
}

// Claim: delete and undelete with --prefix require confirmation, and change only the agents that
// they listed. They report skipped agents and can be repeated. The sizes in "namespace list"
// reflect the changes.
func TestAgents_DeleteAndUndeleteByPrefix(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	const all = "crew crew/a crew/b crew/c crew/d crewman"
	for name := range strings.FieldsSeq(all) {
		o.types(cmdutil.ExitOK, "state", "state save "+name)
	}
	size := func() agentcmd.NamespaceView {
		return cmdtest.Decode[[]agentcmd.NamespaceView](t, o.types(cmdutil.ExitOK, "", "namespace list -o json").Stdout)[0]
	}
	full := size()
	if full.Agents != 6 || full.Versions != 6 || full.StoredSize == 0 || full.DeletedSize != 0 {
		t.Errorf("the size is %s", o.types(cmdutil.ExitOK, "", "namespace list").Stdout)
	}
	for _, line := range []string{"--prefix= --yes", "--prefix / --yes", "crew --prefix crew", "--yes"} {
		o.types(cmdutil.ExitUsage, "yes", "agent delete "+line)
		o.types(cmdutil.ExitUsage, "yes", "agent undelete "+line)
	}
	o.types(cmdutil.ExitUsage, "yes", "agent delete crew --dry-run")
	o.types(cmdutil.ExitUsage, "yes", "agent delete --prefix crew --expect-version 1")
	claim := func(name string) {
		_, err := o.Client().Agent(name).Claim(t.Context(), client.TTL(cmdtest.CommandTimeout))
		cmdtest.NoError(t, err)
	}
	claim("crew/a")
	o.types(cmdutil.ExitOK, "yes", "agent delete --prefix crew --dry-run", "crew/d", "owned by", "would delete 4 agents")
	o.types(cmdutil.ExitFailure, "", "agent delete --prefix crew", "crew/d", "will delete 4 agents below default/crew", "--yes")
	o.wantAgents(all)

	got := o.run(slowYes(func() {
		claim("crew/b")
		o.types(cmdutil.ExitOK, "more", "state save crew/c")
		o.types(cmdutil.ExitOK, "new", "state save crew/new")
	}), "agent", "delete", "--prefix", "crew")
	if got.Code != cmdutil.ExitConflict || !strings.Contains(got.Stderr, "skipped crew/c: saved after being listed") || !strings.Contains(got.Stderr, "skipped 3 agents") {
		t.Errorf("%+v", got)
	}
	o.wantAgents("crew/a crew/b crew/c crew/new crewman")
	o.types(cmdutil.ExitOK, "", "agent delete --prefix crew/ --yes --force", "deleted 4 agents")
	o.types(cmdutil.ExitOK, "", "agent delete --prefix crew", "deleted 0 agents")
	o.types(cmdutil.ExitOK, "", "agent delete crewman")
	if s := size(); s.Agents != 0 || s.StoredSize != 0 || s.DeletedSize <= full.StoredSize {
		t.Errorf("after the deletes the size is %s", o.types(cmdutil.ExitOK, "", "namespace list").Stdout)
	}

	o.types(cmdutil.ExitOK, "anew", "state save crew/d")
	o.types(cmdutil.ExitFailure, "no", "agent undelete --prefix crew", "will undelete 5 agents", "deleted from 20")
	o.types(cmdutil.ExitConflict, "yes", "agent undelete --prefix crew", "undeleted 5 agents", "skipped crew/d: the name is in use by a new agent")
	o.types(cmdutil.ExitOK, "", "agent undelete --prefix crew --yes --force -o json", `"agent": "crew/d"`, `"changed": true`)
	o.wantAgents("crew crew/a crew/b crew/c crew/d crew/new")

	o.types(cmdutil.ExitOK, "", "agent delete crew/new")
	o.types(cmdutil.ExitOK, "yes", "agent delete --prefix crew --purge", "This cannot be undone", "purged 6 agents", "archives")
	o.types(cmdutil.ExitOK, "", "agent undelete --prefix crew", "undeleted 0 agents")
	o.types(cmdutil.ExitOK, "", "agent undelete --prefix crewman --yes", "undeleted 1 agent")
}

// Claim: a restore can rename a prefix, can be repeated, and asks before it changes existing
// agents.
func TestRestore_PrefixUnderAnotherName(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	for _, name := range []string{"crew", "crew/a", "crewman"} {
		o.types(cmdutil.ExitOK, "of "+name, "state save "+name)
	}
	archive := filepath.Join(t.TempDir(), "a.hawser")
	o.types(cmdutil.ExitOK, "", "snapshot save "+archive)
	restore := "snapshot restore " + archive + " --prefix crew --as"
	o.types(cmdutil.ExitUsage, "", restore+"=")
	o.types(cmdutil.ExitUsage, "", restore+" a//b")
	o.types(cmdutil.ExitOK, "", restore+" old/ --dry-run", "default/old/a")
	o.wantAgents("crew crew/a crewman")
	o.types(cmdutil.ExitOK, "", restore+" old", "create")
	o.types(cmdutil.ExitOK, "", restore+" old", "unchanged")
	o.wantAgents("crew crew/a crewman old old/a")
	o.types(cmdutil.ExitOK, "newer", "state save old/a")
	o.types(cmdutil.ExitFailure, "", restore+" old", "a new version of 1 agent")
	o.types(cmdutil.ExitOK, "", "state restore old/a", "newer")
	o.types(cmdutil.ExitOK, "", restore+" old --yes", "append")
	o.types(cmdutil.ExitOK, "", "state restore old/a", "of crew/a")
}

// Claim: dropping a message first saves the message to a file. The drop creates no version, appears
// in the audit log, and keeps the other messages. It needs --force while the agent has an owner.
func TestMessage_Drop(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	o.types(cmdutil.ExitOK, "{}", "state save books")
	for _, text := range []string{"1 pound", "three pounds", "5 pounds"} {
		o.types(cmdutil.ExitOK, text, "message send books --label kind=bill")
	}
	file := filepath.Join(t.TempDir(), "kept")
	drop := func(number int) string { return fmt.Sprintf("message drop books %d -f %s", number, file) }
	o.types(cmdutil.ExitUsage, "", drop(0))
	o.types(cmdutil.ExitUsage, "", "message drop books 2 -f -")
	o.types(cmdutil.ExitNotFound, "", drop(4))
	o.types(cmdutil.ExitFailure, "", drop(2)+"/missing/file", "nothing was dropped")
	own, err := o.Client().Agent("books").Claim(t.Context(), client.TTL(cmdtest.CommandTimeout))
	cmdtest.NoError(t, err)
	o.types(cmdutil.ExitConflict, "", drop(2), "owns the agent")
	o.types(cmdutil.ExitOK, "", drop(2)+" --force --reason words", "dropped message 2", "kind=bill")
	cmdtest.NoError(t, own.Release(t.Context()))
	o.types(cmdutil.ExitNotFound, "", drop(2))
	o.types(cmdutil.ExitFailure, "", drop(1), "exists with different content")
	cmdtest.WantFile(t, file, "three pounds", 0o600)
	cmdtest.NoError(t, os.Remove(file))
	o.types(cmdutil.ExitOK, "", drop(1))
	o.types(cmdutil.ExitOK, "", "message wait books", "5 pounds")
	o.types(cmdutil.ExitOK, "", "audit --agent books", "drop message", "message 2: words", "127.0.0.1")
	if a, err := o.Client().Agent("books").Show(t.Context()); err != nil || a.Head != 1 {
		t.Errorf("%+v, %v", a, err)
	}
}

// Claim: a delete by prefix from a caller with only the read role fails with a permission error,
// not with a conflict.
func TestAgents_DeleteByPrefixWithoutTheRole(t *testing.T) {
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	reader := filepath.Join(t.TempDir(), "reader")
	o.types(cmdutil.ExitOK, "{}", "state save crew/a")
	o.types(cmdutil.ExitOK, "", "token create reader --expires 1d --save-token "+reader)
	o.types(cmdutil.ExitOK, "", "access grant reader read crew")
	o.types(cmdutil.ExitOK, "", "access enable --save-token "+filepath.Join(t.TempDir(), "admin"))
	o.types(cmdutil.ExitFailure, "", "agent delete --prefix crew --yes --token-file "+reader, "permission denied: skipped 1 agent")
}

// Claim: after a message is dropped, the suggested command preserves the message's labels when a
// shell runs it.
func TestMessage_DropSuggestsTheSameLabels(t *testing.T) {
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	const label = "subject=Rück\u00adfrage '$(echo ran)' "
	o.types(cmdutil.ExitOK, "{}", "state save books")
	o.run(strings.NewReader("hello"), "message", "send", "books", "--label", label)
	got := o.types(cmdutil.ExitOK, "", aged.Expand("message drop books <m1> -f ")+filepath.Join(t.TempDir(), "kept"))
	_, command, _ := strings.Cut(got.Stderr, "sends it again:\n")
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `hawser() { printf '<%s>' "$@"; }; `+command).Output()
	if err != nil || !strings.HasSuffix(string(out), "<--label><"+label+">") {
		t.Errorf("%s passes %q: %v", command, out, err)
	}
}

// Claim: undelete prints at most the last eight deletes of an agent.
func TestUndelete_NamesTheLastDeletes(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	agent := c.Client().Agent("a")
	var saved []uint64
	for i := range agentcmd.MaxDeletesShown + 2 {
		if i > 0 {
			cmdtest.NoError(t, agent.Delete(t.Context()))
		}
		v, err := agent.Save(t.Context(), []byte("x"), client.Overwrite())
		cmdtest.NoError(t, err)
		_, err = agent.Undelete(t.Context())
		cmdtest.NoError(t, err)
		saved = slices.Insert(saved, 0, v.Number)
	}
	got := cmdtest.Decode[struct {
		Before []uint64 `json:"before_deletes"`
	}](t, want(t, cmdutil.ExitOK, "", "agent", "undelete", "a", "-o", "json", "--timeout", "2m", "--endpoints", c.Endpoint(0)).Stdout).Before
	if wanted := saved[1 : agentcmd.MaxDeletesShown+1]; !slices.Equal(got, wanted) {
		t.Errorf("it names %v, want %v", got, wanted)
	}
}

// onlyUndeletes is a fake node that implements Undelete but cannot list versions.
type onlyUndeletes struct {
	hawserv1.UnimplementedStateServer
}

func (onlyUndeletes) Undelete(_ context.Context, r *hawserv1.UndeleteRequest) (*hawserv1.UndeleteResponse, error) {
	return &hawserv1.UndeleteResponse{Version: &hawserv1.Version{Agent: r.GetAgent(), Number: 7}}, nil
}

func (onlyUndeletes) DeletedAgents(context.Context, *hawserv1.DeletedAgentsRequest) (*hawserv1.DeletedAgentsResponse, error) {
	return &hawserv1.DeletedAgentsResponse{}, nil
}

func (onlyUndeletes) Agents(context.Context, *hawserv1.AgentsRequest) (*hawserv1.AgentsResponse, error) {
	return &hawserv1.AgentsResponse{}, nil
}

// Claim: a successful undelete exits with code 0, even if the versions cannot be listed afterwards.
func TestUndelete_SucceedsWithoutTheList(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	cmdtest.NoError(t, err)
	server := grpc.NewServer()
	hawserv1.RegisterStateServer(server, onlyUndeletes{})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	got := want(t, cmdutil.ExitOK, "", "agent", "undelete", "a", "--timeout", "2m", "--endpoints", listener.Addr().String())
	if !strings.Contains(got.Stdout, "its newest version is 7") || !strings.Contains(got.Stderr, "not all versions") {
		t.Errorf("%+v", got)
	}
}

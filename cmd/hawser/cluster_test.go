// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// randomState returns incompressible bytes that are not valid UTF-8.
func randomState(seed uint64, size int) string {
	source := rand.NewChaCha8([32]byte{byte(seed)})
	b := make([]byte, size)
	_, _ = source.Read(b) // Read never fails
	return string(b)
}

// Claim: a state saved through one node is restored byte for byte through another after the leader
// is killed with SIGKILL. The killed node restarts and serves the state itself. All data survives a
// graceful restart of all nodes.
func TestProcesses_StateSurvivesTheLeader(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	states := []string{randomState(1, 100_000), "", `{"step":3}`, randomState(4, 1_000_000)}
	save := func(i int, endpoints ...string) {
		t.Helper()
		args := append([]string{"state", "save", "crew/a", "-o", "json", "--timeout", "30s"}, endpoints...)
		if states[i] == "" {
			args = append(args, "-f", os.DevNull) // read the empty state from a file, because the command rejects empty input from a pipe
		}
		got := f.Want(t, cmdutil.ExitOK, states[i], args...)
		v := cmdtest.Decode[cmdutil.VersionView](t, got.Stdout)
		if sum := hawser.Hash(sha256.Sum256([]byte(states[i]))); v.Version != uint64(i+1) || v.SHA256 != sum.String() || v.Size != int64(len(states[i])) {
			t.Fatalf("state %d saved as %+v", i, v)
		}
	}
	check := func(until int, args ...string) {
		t.Helper()
		for i := range until {
			got := f.Want(t, cmdutil.ExitOK, "", append([]string{"state", "restore", "crew/a", "--version", strconv.Itoa(i + 1), "--timeout", "30s"}, args...)...)
			if got.Stdout != states[i] {
				t.Fatalf("version %d %v: restored %d bytes that are not the %d saved", i+1, args, len(got.Stdout), len(states[i]))
			}
		}
	}
	for i := range 3 {
		save(i, "--endpoints", f.Nodes()[i].Client) // any node accepts any request
	}
	killed := f.Leader(t)
	if err := f.Process(killed).Kill(); err != nil {
		t.Fatal(err)
	}
	check(3)
	save(3)
	for i, n := range f.Nodes() {
		if i != killed {
			check(4, "--endpoints", n.Client)
		}
	}
	if err := f.Start(killed); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	check(4, "--endpoints", f.Nodes()[killed].Client)

	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	if err := f.StopAll(ctx); err != nil {
		t.Fatal(err)
	}
	for i, n := range f.Nodes() {
		if code := f.Process(i).ExitCode(); code != cmdutil.ExitOK {
			t.Errorf("%s ended with %d after a graceful stop:\n%s", n.Name, code, f.Process(i).Tail(2000))
		}
	}
	if err := f.StartAll(); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	check(4)
	if got := cmdtest.Decode[[]cmdutil.VersionView](t, f.Want(t, cmdutil.ExitOK, "", "state", "versions", "crew/a", "-o", "json").Stdout); len(got) != 4 || got[0].Version != 4 {
		t.Errorf("versions: %+v", got)
	}
}

// Claim: the state commands have the documented exit codes and preconditions. Method: sequential
// command lines against one node.
func TestProcesses_ConditionsAndExitCodes(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.Want(t, cmdutil.ExitNotFound, "", "state", "restore", "a")
	f.Want(t, cmdutil.ExitNotFound, "", "agent", "show", "a")
	f.Want(t, cmdutil.ExitOK, "one", "state", "save", "a")
	f.Want(t, cmdutil.ExitOK, "two", "state", "save", "a", "--label", "step=2,b", "--content-type", "text/plain", "--schema", "s1")
	f.Want(t, cmdutil.ExitConflict, "x", "state", "save", "a", "--expect-version", "1")
	f.Want(t, cmdutil.ExitConflict, "x", "state", "save", "--expect-version=0", "a")
	f.Want(t, cmdutil.ExitOK, "three", "state", "save", "a", "--expect-version", "2")
	f.Want(t, cmdutil.ExitOK, "four", "state", "save", "--overwrite", "a")
	f.Want(t, cmdutil.ExitNotFound, "", "state", "restore", "a", "--version", "9")
	f.Want(t, cmdutil.ExitNotFound, "", "state", "show", "a", "--namespace", "other")
	f.Want(t, cmdutil.ExitUsage, "x", "state", "save", "a//b")
	f.Want(t, cmdutil.ExitUsage, "x", "state", "save", "a", "surplus")

	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "a", "--version", "2"); got.Stdout != "two" || got.Stderr != "" {
		t.Errorf("restored %+v", got)
	}
	v := cmdtest.Decode[cmdutil.VersionView](t, f.Want(t, cmdutil.ExitOK, "", "state", "show", "a", "--version", "2", "-o", "json").Stdout)
	if v.Labels["step"] != "2,b" || v.ContentType != "text/plain" || v.Schema != "s1" || v.Parent != 1 {
		t.Errorf("version 2: %+v", v)
	}
	path := filepath.Join(f.Dir, "restored")
	f.Want(t, cmdutil.ExitOK, "", "state", "restore", "a", "-f", path)
	cmdtest.WantFile(t, path, "four", 0o600)
	f.Want(t, cmdutil.ExitNotFound, "", "state", "restore", "none", "-f", path)
	cmdtest.WantFile(t, path, "four", 0o600)

	f.Want(t, cmdutil.ExitConflict, "", "agent", "delete", "a", "--expect-version", "2")
	f.Want(t, cmdutil.ExitOK, "", "agent", "delete", "a")
	f.Want(t, cmdutil.ExitNotFound, "", "state", "restore", "a")
	again := cmdtest.Decode[cmdutil.VersionView](t, f.Want(t, cmdutil.ExitOK, "anew", "state", "save", "a", "-o", "json").Stdout)
	if again.Version <= 4 {
		t.Errorf("the agent made anew has version %d: a number was given twice", again.Version)
	}
}

// Claim: a save that is repeated with its request ID is executed once and returns its first
// outcome. The same ID with other content is rejected.
func TestProcesses_RequestIDRepeats(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	status := cmdtest.Decode[cmdutil.StatusView](t, f.Want(t, cmdutil.ExitOK, "", "cluster", "status", "-o", "json").Stdout)
	expect := uint64(0)
	id := hawser.RequestID{
		Nonce: hawser.NewNonce(), Kind: hawser.RequestSave, Agent: hawser.AgentID{Namespace: "default", Name: "a"},
		Generation: hawser.Generation(status.Generation), Expect: &expect,
	}.String()
	first := f.Want(t, cmdutil.ExitOK, "one", "state", "save", "a", "--request-id", id, "-o", "json")
	f.Want(t, cmdutil.ExitOK, "two", "state", "save", "a")
	second := f.Want(t, cmdutil.ExitOK, "one", "state", "save", "a", "--request-id", id, "-o", "json")
	if a, b := cmdtest.Decode[cmdutil.VersionView](t, first.Stdout), cmdtest.Decode[cmdutil.VersionView](t, second.Stdout); a.Version != 1 || a.Revision != b.Revision || a.SHA256 != b.SHA256 {
		t.Errorf("first %+v, repeated %+v", a, b)
	}
	if got := cmdtest.Decode[[]cmdutil.VersionView](t, f.Want(t, cmdutil.ExitOK, "", "state", "versions", "a", "-o", "json").Stdout); len(got) != 2 {
		t.Errorf("%d versions after a repeat, want 2", len(got))
	}
	f.Want(t, cmdutil.ExitFailure, "other", "state", "save", "a", "--request-id", id)
}

// recoverArchive is the command that reads the directory of a stopped node. It has its own test.
const recoverArchive = "hawser recover archive"

// Claim: the help examples of commands that need a cluster work as printed. Method: run the
// examples in the order of the help, in one directory, against three nodes.
//
// Other tests cover the examples that need special setup: server, dev, demo, drill, watch,
// questions, waiting, effect outcomes, consumed messages, access control, certificates, contexts,
// backups, recovery and doctor. The script fsm/testdata/scripts/txns_owners covers "txn resolve"
// and "txn forget".
func TestProcesses_EveryExampleRuns(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "state.json"), []byte(`{"step":2}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, leaf := range leaves(newApp(&cmdutil.Env{}).Commands) {
		switch group := strings.Join(strings.Fields(leaf.HelpName)[:2], " "); group {
		case "hawser access", "hawser token", "hawser backup", "hawser recover", "hawser doctor", "hawser cert", "hawser context":
			continue
		}
		switch leaf.HelpName {
		case "hawser cluster recover", "hawser server", "hawser dev", "hawser demo", "hawser drill", "hawser watch", "hawser txn resolve", "hawser txn forget",
			"hawser effect show", "hawser effect resolve", "hawser effect forget", "hawser message ask", "hawser message answer", "hawser message wait",
			"hawser message drop", "hawser queue remove", "hawser stream follow":
			continue
		case "hawser state remove":
			for range 5 { // creates the versions that the examples name
				f.Want(t, cmdutil.ExitOK, `{"step":1}`, "state", "save", "researcher-7")
			}
		case "hawser txn show":
			beginOrder(t, f)
		case "hawser message send", "hawser cut create":
			makeExampleAgents(t, f, dir)
		case "hawser agent unclaim":
			owner(t, f.Dial(t, "test"), "researcher-7", "worker-a") // waits for the handover
		case "hawser effect run": // first end the claim from the earlier examples, or only an owner could write to the agent
			f.Want(t, cmdutil.ExitOK, "", "agent", "unclaim", "researcher-7", "--reason", "examples")
		case "hawser agent handover":
			startInstance(t, f, "worker-a", "researcher-7", "sleep 60")
			c := f.Dial(t, "test")
			owner(t, c, "researcher-7", "")
			startInstance(t, f, "worker-b", "researcher-7", "sleep 60")
			for h, err := range c.Agent("researcher-7").Observe(t.Context()) {
				if err != nil {
					t.Fatal(err)
				}
				if h.Waiting == 1 {
					break
				}
			}
		}
		for _, example := range examplesOf(leaf) {
			if strings.HasPrefix(example, "snapshot ") || strings.Contains(example, "--consume") || strings.Contains(example, "--follow") || strings.Contains(example, "--at ") {
				continue // these examples need archives, a second cluster, specific messages or a specific time, or they never exit
			}
			runExample(t, f, dir, example)
		}
	}
	cmdtest.WantFile(t, filepath.Join(dir, "state.json"), `{"step":1}`, 0o600)
}

// beginOrder begins the transaction that the examples name. Its agents have no owners, so it stays
// undecided.
func beginOrder(t *testing.T, f *cmdtest.Cluster) {
	t.Helper()
	c := f.Dial(t, "shop")
	for _, name := range []string{"customer", "warehouse"} {
		if _, err := c.Agent(name).Save(t.Context(), []byte("1")); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	txn := client.Txn{ID: "order-4711", Timeout: time.Minute, Participants: []client.TxnTask{{Agent: "customer"}, {Agent: "warehouse"}}}
	if _, err := c.Transact(ctx, txn); !errors.Is(err, hawser.ErrOutcomeUnknown) {
		t.Fatal(err)
	}
}

// makeExampleAgents creates the agents and the file that the help examples for messages and cuts
// refer to, so that those examples do not depend on earlier ones.
func makeExampleAgents(t *testing.T, f *cmdtest.Cluster, dir string) {
	t.Helper()
	c := f.Dial(t, "test")
	for _, name := range []string{"researcher-7", "planner", "crew/a"} {
		if _, err := c.Agent(name).Save(t.Context(), []byte("1"), client.Overwrite(), client.Force()); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "task.json"), []byte(`{"task":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Claim: every help example of the snapshot commands works as printed. Method: create the agents
// and archives that they name. Restores go into a new cluster.
func TestProcesses_EverySnapshotExampleRuns(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	source, target := cmdtest.StartCluster(t, 1), cmdtest.StartCluster(t, 1)
	dir := t.TempDir()
	for i := range 12 {
		source.Want(t, cmdutil.ExitOK, fmt.Sprint("step ", i), "state", "save", "researcher-7")
	}
	source.Want(t, cmdutil.ExitOK, "plan", "state", "save", "crew/planner")
	source.Want(t, cmdutil.ExitOK, "notes", "state", "save", "reader", "--namespace", "research")
	runExample(t, source, dir, "effect run researcher-7 charge-4711 -- echo paid")
	runExample(t, source, dir, "cut create before-upgrade researcher-7")
	beginOrder(t, source)
	runExample(t, source, dir, "snapshot save monday.hawser")
	source.Want(t, cmdutil.ExitOK, "a better plan", "state", "save", "crew/planner")
	runExample(t, source, dir, "snapshot save tuesday.hawser")
	runExample(t, source, dir, "secret generate -f backup.key")
	ran := 0
	for _, leaf := range leaves(newApp(&cmdutil.Env{}).Commands) {
		if leaf.HelpName == recoverArchive {
			continue
		}
		for _, example := range examplesOf(leaf) {
			switch {
			case strings.Contains(example, "--until"):
				continue // it needs a chain of backups and another empty cluster, so the tests of increments cover it
			case strings.HasPrefix(example, "snapshot restore "):
				runExample(t, target, dir, example)
			case strings.HasPrefix(example, "snapshot "):
				runExample(t, source, dir, example)
			default:
				continue
			}
			ran++
		}
	}
	if ran < 12 {
		t.Errorf("%d examples ran", ran)
	}
	cmdtest.WantFile(t, filepath.Join(dir, "state.json"), "step 11", 0o600)
	if got := target.Want(t, cmdutil.ExitOK, "", "state", "restore", "archived/crew/planner", "-f", "-").Stdout; got != "a better plan" {
		t.Errorf("restored under another name: %q", got)
	}
}

// runExample runs one help example in dir.
func runExample(t *testing.T, f *cmdtest.Cluster, dir, example string) {
	t.Helper()
	env := []string{"HAWSER_ENDPOINTS=" + strings.Join(f.Endpoints(), ","), "HAWSER_TIMEOUT=30s"}
	example, _, _ = strings.Cut(example, " >")
	example = strings.ReplaceAll(example, client.DefaultEndpoint, f.Nodes()[0].Client)
	example = strings.ReplaceAll(example, "127.0.0.1:7480", f.Nodes()[0].HTTP)
	got := cmdtest.ExecuteIn(t, dir, f.Bin, `{"step":1}`, env, shellWords(example)...)
	for deadline := time.Now().Add(cmdtest.CommandTimeout); got.Code == cmdutil.ExitFailure && time.Now().Before(deadline) && strings.Contains(got.Stderr, "refused"); {
		got = cmdtest.ExecuteIn(t, dir, f.Bin, "", env, shellWords(example)...) // a new leader does not know yet which nodes are alive
	}
	if got.Code != cmdutil.ExitOK {
		t.Errorf("hawser %s: exit code %d\n%s", example, got.Code, got.Stderr)
	}
}

// Claim: "cluster status" shows the leader's notes about members exactly once, whichever node is
// asked. All nodes list the members in the same order.
func TestProcesses_StatusIncludesLeaderNotes(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 2)
	f.Leader(t)
	// The cluster has two voters but wants three. The leader's note first says that the leader is
	// new, and later that no standby is ready.
	isLeaderNote := func(note string) bool {
		return strings.Contains(note, "the leader is new") || strings.Contains(note, "no standby is ready")
	}
	deadline := time.Now().Add(cmdtest.CommandTimeout)
	for i, n := range f.Nodes() {
		status := cmdutil.StatusView{}
		for !slices.ContainsFunc(status.Notes, isLeaderNote) && time.Now().Before(deadline) { // the leader checks the members once per second
			status = cmdtest.Decode[cmdutil.StatusView](t, f.Want(t, cmdutil.ExitOK, "", "cluster", "status", "-o", "json", "--endpoints", n.Client).Stdout)
		}
		told := slices.DeleteFunc(slices.Clone(status.Notes), func(note string) bool { return !isLeaderNote(note) })
		if len(told) != 1 {
			t.Errorf("node %d: notes %q", i, status.Notes)
		}
		if len(status.Members) != 2 || status.Members[0].ID > status.Members[1].ID {
			t.Errorf("node %d: members %+v", i, status.Members)
		}
	}
}

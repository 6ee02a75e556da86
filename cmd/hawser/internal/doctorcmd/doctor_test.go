// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// findingNames returns each finding as "name" or "name about".
func findingNames(findings []Finding) []string {
	names := make([]string, len(findings))
	for i, d := range findings {
		names[i] = strings.TrimSpace(d.Name + " " + d.About)
	}
	return names
}

// Claim: each member of the configuration is counted once, whether or not its address is known.
func TestReport_CountsMembers(t *testing.T) {
	withoutAddress := func(id string) reply {
		r := healthyReply(id)
		r.status.Members[2].ClientAddress = ""
		return r
	}
	replaced := healthyReply("n1")
	replaced.status.Members[2].ClientAddress = "n2:7420"
	alone := withoutAddress("n1")
	alone.status.Ready, alone.status.Leader, alone.status.Members[1].ClientAddress = false, "", ""
	for name, test := range map[string]struct {
		replies  []reply
		want     []string
		answered int
	}{
		"no address":              {[]reply{withoutAddress("n1"), withoutAddress("n2")}, []string{"no-answer n3"}, 2},
		"its endpoint is silent":  {[]reply{withoutAddress("n1"), withoutAddress("n2"), {address: "x:1", err: errors.New("refused")}}, []string{"no-answer n3"}, 2},
		"another has its address": {[]reply{replaced, healthyReply("n2")}, []string{"no-answer n3"}, 2},
		"two have no address":     {[]reply{alone}, []string{"majority-lost", "not-ready n1", "no-answer n2", "no-answer n3"}, 1},
	} {
		e := &report{replies: test.replies}
		e.checkNodes()
		if answered, total := e.countNodes(); !slices.Equal(findingNames(e.Findings), test.want) || answered != test.answered || total != 3 || len(e.Nodes) != 3 {
			t.Errorf("%s: found %v, %d of %d answer: %+v", name, findingNames(e.Findings), answered, total, e.Nodes)
		}
	}
}

// Claim: the doctor does not report a healthy cluster if a check that could have found a problem
// did not finish.
func TestReport_IncompleteChecks(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*report)
		want   []string
		code   int
	}{
		"no schedule":        {func(e *report) { e.checkBackups(t.Context(), "", nil, time.Now()) }, []string{}, cmdutil.ExitOK},
		"unreadable backups": {func(e *report) { e.checkBackups(t.Context(), filepath.Join(t.TempDir(), "x"), nil, time.Now()) }, []string{"checks-incomplete"}, cmdutil.ExitFailure},
		"a check for hints":  {func(e *report) { e.skip(severityHint, "agent anomalies") }, []string{"checks-incomplete"}, cmdutil.ExitOK},
		"both kinds":         {func(e *report) { e.skip(severityWarning, "tokens"); e.skip(severityHint, "agent anomalies") }, []string{"checks-incomplete"}, cmdutil.ExitFailure},
		"hidden members":     {func(e *report) { e.replies[0].status.Members = nil; e.checkNodes() }, []string{"checks-incomplete"}, cmdutil.ExitFailure},
	} {
		e := &report{replies: []reply{healthyReply("n1"), healthyReply("n2"), healthyReply("n3")}}
		e.checkNodes()
		test.change(e)
		if e.reportIncomplete(); !slices.Equal(findingNames(e.Findings), test.want) || e.exitCode() != test.code {
			t.Errorf("%s: found %v, code %d", name, findingNames(e.Findings), e.exitCode())
		}
	}
}

// Claim: an old archive, an archive of another cluster and a missing archive are reported. A recent
// archive of this cluster is not.
func TestDoctor_Backups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := time.Now()
	check := func(cluster string, now time.Time) []string {
		e := &report{ClusterID: cluster, maxBackupAge: 8 * time.Hour}
		e.checkBackups(t.Context(), dir, nil, now)
		return findingNames(e.Findings)
	}
	if found := check("", at); !slices.Equal(found, []string{"backup-old"}) {
		t.Errorf("an empty directory: %v", found)
	}
	c := hawsertest.StartCluster(t, 1)
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "now.hawser")
	app := &cli.App{Commands: []*cli.Command{snapshotcmd.Command(quietEnv())}}
	app.Flags = cmdutil.GlobalFlags()
	cmdtest.NoError(t, app.RunContext(t.Context(), []string{"hawser", "--endpoints", c.Endpoint(0), "snapshot", "save", "--all-namespaces", file}))
	if err := os.WriteFile(filepath.Join(dir, "notes.txt"), []byte("no archive"), 0o600); err != nil {
		t.Fatal(err)
	}
	status, err := c.Client().Cluster().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name, cluster string
		now           time.Time
		want          []string
	}{
		{"a new archive", status.ClusterID, time.Now().Add(7 * time.Hour), []string{}},
		{"an old archive", status.ClusterID, time.Now().Add(9 * time.Hour), []string{"backup-old"}},
		{"an archive from the future", status.ClusterID, time.Now().Add(-2 * time.Hour), []string{"backup-old"}},
		{"an archive of another cluster", strings.Repeat("0", 32), time.Now(), []string{"backup-old"}},
	} {
		if found := check(test.cluster, test.now); !slices.Equal(found, test.want) {
			t.Errorf("%s: %v, want %v", test.name, found, test.want)
		}
	}
}

// healthyReply returns the status reply of node id in a healthy three-node cluster whose leader is
// n1.
func healthyReply(id string) reply {
	s := client.Status{ClusterID: "c1", Leader: "n1", Ready: true, Self: client.Member{ID: id}}
	for _, n := range []string{"n1", "n2", "n3"} {
		s.Members = append(s.Members, client.Member{ID: n, Role: client.RoleVoter, ClientAddress: n + ":7420", PeerAddress: n + ":7421"})
	}
	return reply{address: id + ":7420", status: s}
}

// Claim: the doctor reports each problem exactly once, and with the correct severity.
func TestReport_Findings(t *testing.T) {
	slow := client.Condition{Name: "disk-slow", Node: "n2", Text: "its disk is slow"}
	silent := func(id string) reply { return reply{address: id + ":7420", err: errors.New("refused")} }
	empty, starting := client.Status{ReasonCode: hawser.ReasonNotInCluster}, client.Status{ReasonCode: hawser.ReasonStarting}
	cutOff := func(r []reply) {
		r[0].status.Conditions = []client.Condition{{Name: "member-silent", Node: "n3"}}
		r[2].status.Conditions = []client.Condition{{Name: "leader-missing", Node: "n3", Critical: true}}
		r[2].status.Ready, r[2].status.Leader, r[2].status.Term = false, "", 9
	}
	clocks := func(n2, n3 string) func([]reply) {
		return func(r []reply) {
			const text = "has a clock that differs from the leader's by %s: look at the time synchronisation of both"
			r[0].status.Conditions = []client.Condition{
				{Name: "clocks-apart", Node: "n2", Text: fmt.Sprintf(text, n2)}, {Name: "clocks-apart", Node: "n3", Text: fmt.Sprintf(text, n3)},
			}
		}
	}
	for name, test := range map[string]struct {
		hurt func(r []reply)
		want []string
		code int
	}{
		"nothing":      {func([]reply) {}, []string{}, cmdutil.ExitOK},
		"no answer":    {func(r []reply) { r[2] = reply{address: "n3:7420", err: errors.New("refused")} }, []string{"no-answer n3"}, cmdutil.ExitFailure},
		"not ready":    {func(r []reply) { r[1].status.Ready, r[1].status.Reason = false, "it fetches" }, []string{"not-ready n2"}, cmdutil.ExitFailure},
		"two clusters": {func(r []reply) { r[1].status.ClusterID = "c2" }, []string{"clusters-differ"}, cmdutil.ExitFailure},
		"a condition": {func(r []reply) {
			r[0].status.Conditions, r[1].status.Conditions = []client.Condition{slow}, []client.Condition{slow}
		}, []string{"disk-slow n2"}, cmdutil.ExitFailure},
		"of the future": {func(r []reply) { r[0].status.Conditions = []client.Condition{{Name: "moon-full"}} }, []string{"moon-full"}, cmdutil.ExitFailure},
		"told by the leader": {func(r []reply) {
			r[2] = reply{address: "n3:7420", err: errors.New("refused")}
			r[0].status.Conditions = []client.Condition{{Name: "member-silent", Node: "n3"}}
		}, []string{"member-silent n3"}, cmdutil.ExitFailure},
		"cut off": {cutOff, []string{"member-cut-off n3"}, cmdutil.ExitFailure},
		"a slow link": {func(r []reply) {
			r[0].status.Conditions = []client.Condition{{Name: "member-silent", Node: "n3"}}
		}, []string{"member-cut-off n3"}, cmdutil.ExitFailure},
		"another secret": {func(r []reply) {
			cutOff(r)
			r[2].status.Conditions = append(r[2].status.Conditions, client.Condition{Name: "secrets-differ", Node: "n3"})
		}, []string{"secrets-differ n3"}, cmdutil.ExitFailure},
		"a new node with another secret": {func(r []reply) {
			r[2].status = client.Status{ReasonCode: hawser.ReasonSecretDiffers}
		}, []string{"secrets-differ"}, cmdutil.ExitFailure},
		"a lost majority": {func(r []reply) {
			r[0].status.Ready, r[1], r[2] = false, silent("n2"), silent("n3")
		}, []string{"majority-lost", "not-ready n1", "no-answer n2", "no-answer n3"}, cmdutil.ExitFailure},
		"a majority with empty disks": {func(r []reply) {
			r[0].status.Ready, r[1].status, r[2].status = false, empty, empty
		}, []string{"majority-lost", "not-ready n1", "not-ready", "not-ready"}, cmdutil.ExitFailure},
		"one empty disk and one silent voter": {func(r []reply) {
			r[0].status.Ready, r[1].status, r[2] = false, empty, silent("n3")
		}, []string{"majority-lost", "not-ready n1", "not-ready", "no-answer n3"}, cmdutil.ExitFailure},
		"a majority that is starting": {func(r []reply) {
			r[0].status.Ready, r[1].status, r[2].status = false, starting, starting
		}, []string{"not-ready n1", "not-ready", "not-ready"}, cmdutil.ExitFailure},
		"a majority that only the doctor misses": {func(r []reply) { r[1], r[2] = silent("n2"), silent("n3") }, []string{"no-answer n2", "no-answer n3"}, cmdutil.ExitFailure},
		"an expired certificate": {func(r []reply) {
			r[2] = reply{address: "n3:7420", err: errors.New(`connection error: desc = "tls: x509: certificate has expired or is not yet valid"`)}
		}, []string{"certificate-ends n3"}, cmdutil.ExitFailure},
		"two wrong clocks": {clocks("-1h0m0s", "1h0m0s"), []string{"clocks-apart n2", "clocks-apart n3"}, cmdutil.ExitFailure},
		"one machine": {func(r []reply) {
			r[0].status.Members[1].PeerAddress = "n1:7431"
		}, []string{"voters-together"}, cmdutil.ExitOK},
		"one zone": {func(r []reply) {
			r[0].status.Members[0].Zone, r[0].status.Members[1].Zone = "a", "a"
		}, []string{"zone-missing n3", "voters-together"}, cmdutil.ExitFailure},
		"two voters": {func(r []reply) { r[0].status.Members[2].Role = client.RoleStandby }, []string{"voters-even"}, cmdutil.ExitOK},
	} {
		e := &report{replies: []reply{healthyReply("n1"), healthyReply("n2"), healthyReply("n3")}}
		test.hurt(e.replies)
		e.checkNodes()
		if !slices.Equal(findingNames(e.Findings), test.want) || e.exitCode() != test.code {
			t.Errorf("%s: found %v, code %d; want %v, %d", name, findingNames(e.Findings), e.exitCode(), test.want, test.code)
		}
	}
}

// Claim: if a node does not respond, the report distinguishes a TLS error from an address that no
// member uses.
func TestReport_ExplainsSilentNodes(t *testing.T) {
	noTLS := errors.New(`status: unavailable: connection error: desc = "error reading server preface: EOF"`)
	for _, test := range []struct {
		address string
		err     error
		says    string
	}{
		{"n3:7420", noTLS, "set --tls-ca"},
		{"n3:7420", errors.New(`connection error: desc = "error reading server preface: remote error: tls: expired certificate"`), "rejected the client certificate"},
		{"n3:7420", errors.New("context deadline exceeded; last attempt: connect: connection refused"), "the node has stopped"},
		{"n3:7420", errors.New("not executed in 1 attempts: context deadline exceeded"), "is hung"},
		{"n4:7420", errors.New("refused"), "If the node was removed"},
		{"n3:7420", errors.New("refused"), "did not respond within 2s: refused"},
	} {
		e := &report{timeout: defaultTimeout, replies: []reply{healthyReply("n1"), healthyReply("n2"), {address: test.address, err: test.err}}}
		if test.address != "n3:7420" {
			e.replies = append(e.replies, healthyReply("n3"))
		}
		e.checkNodes()
		if len(e.Findings) != 1 || !strings.Contains(e.Findings[0].Problem, test.says) {
			t.Errorf("%s: %v: found %+v, want %q", test.address, test.err, e.Findings, test.says)
		}
	}
}

// Claim: the not-ready finding is critical if no node of the cluster is ready.
func TestReport_NoNodeIsReady(t *testing.T) {
	e := &report{replies: []reply{healthyReply("n1"), healthyReply("n2"), healthyReply("n3")}}
	for i := range e.replies {
		want := map[bool]string{true: severityCritical, false: severityWarning}[i == 2]
		e.replies[i].status.Ready = false
		if e.checkNodes(); len(e.Findings) != i+1 || e.Findings[0].Severity != want {
			t.Errorf("%d of 3 are not ready: %+v", i+1, e.Findings)
		}
	}
}

func quietEnv() *cmdutil.Env { return &cmdutil.Env{Stdout: &bytes.Buffer{}, Stderr: &bytes.Buffer{}} }

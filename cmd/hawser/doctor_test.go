// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// findingNames returns each finding as "name" or "name about".
func findingNames(findings []diagnosis) []string {
	names := make([]string, len(findings))
	for i, d := range findings {
		names[i] = strings.TrimSpace(d.Name + " " + d.About)
	}
	return names
}

// Claim: a dead node and a hung node are reported through an endpoint that knows them, and do not
// delay the report of the third node. If no node responds, the exit code differs.
func TestDoctor_DeadAndHungNodes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3)
	ids := []string{c.Node(0).ID(), c.Node(1).ID(), c.Node(2).ID()}
	doctor := func(args ...string) (result, examinationView) {
		got := command(t, nil, append([]string{"doctor", "-o", "json", "--endpoints", c.Endpoint(0)}, args...)...)
		return got, decode[examinationView](t, got.stdout)
	}
	var got result
	var e examinationView
	c.Eventually("the doctor finds nothing wrong", func() error {
		if got, e = doctor(); got.code != codeOK || len(e.Nodes) != 3 || !slices.Equal(findingNames(e.Findings), []string{"voters-together"}) {
			return errors.New(got.stdout)
		}
		return nil
	})

	c.Kill(1)
	c.Freeze(2)
	c.Eventually("the doctor names both, and the third answers", func() error {
		got, e = doctor()
		if got.code != codeError || len(e.Nodes) != 3 || !slices.Contains(findingNames(e.Findings), "majority-lost") {
			return errors.New(got.stdout)
		}
		for i, id := range ids {
			told := slices.ContainsFunc(e.Findings, func(d diagnosis) bool {
				return (d.Name == "no-answer" || d.Name == "member-silent") && d.About == id && len(d.Do) > 0 && d.Follows != ""
			})
			if told != (i > 0) {
				return errors.New(got.stdout)
			}
		}
		return nil
	})

	c.Kill(0)
	if got, _ = doctor(); got.code != codeUnavailable || strings.Contains(got.stdout, "Clients use") {
		t.Errorf("no node answers: code %d, %s", got.code, got.stdout)
	}
}

// Claim: after all nodes were killed and two have restarted, the doctor names the third voter, although no
// node knows its client address. The status of a node names it too.
func TestDoctor_VoterDownAfterRestart(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3)
	down := c.Node(2).ID()
	for i := range 3 {
		c.Kill(i)
	}
	c.StartNode(0)
	c.StartNode(1)
	c.AwaitReady(0)
	c.AwaitReady(1)
	got := command(t, nil, "doctor", "--endpoints", c.Endpoint(0), "--patience", "30s")
	if got.code != codeError || !strings.HasPrefix(got.stdout, "2 of 3 nodes answer") || !strings.Contains(got.stdout, "("+down+")") {
		t.Errorf("code %d: %s", got.code, got.stdout)
	}
	if got = command(t, nil, "cluster", "status", "--endpoints", c.Endpoint(0)); !strings.Contains(got.stdout, "note: "+down+" did not report its status") {
		t.Errorf("status: %s", got.stdout)
	}
}

// Claim: each member of the configuration is counted once, whether or not its address is known.
func TestExamination_CountsMembers(t *testing.T) {
	withoutAddress := func(id string) reply {
		r := soundReply(id)
		r.status.Members[2].ClientAddress = ""
		return r
	}
	replaced := soundReply("n1")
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
		"another has its address": {[]reply{replaced, soundReply("n2")}, []string{"no-answer n3"}, 2},
		"two have no address":     {[]reply{alone}, []string{"majority-lost", "not-ready n1", "no-answer n2", "no-answer n3"}, 1},
	} {
		e := &examination{replies: test.replies}
		e.lookAtNodes()
		if answered, total := e.countNodes(); !slices.Equal(findingNames(e.Findings), test.want) || answered != test.answered || total != 3 || len(e.Nodes) != 3 {
			t.Errorf("%s: found %v, %d of %d answer: %+v", name, findingNames(e.Findings), answered, total, e.Nodes)
		}
	}
}

// Claim: the result is not healthy if a check for a problem did not finish.
func TestExamination_IncompleteChecks(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*examination)
		want   []string
		code   int
	}{
		"no schedule":        {func(e *examination) { e.lookAtBackups(t.Context(), "", nil, time.Now()) }, []string{}, codeOK},
		"unreadable backups": {func(e *examination) { e.lookAtBackups(t.Context(), filepath.Join(t.TempDir(), "x"), nil, time.Now()) }, []string{"checks-incomplete"}, codeError},
		"a check for hints":  {func(e *examination) { e.skip(isHint, "odd agents") }, []string{"checks-incomplete"}, codeOK},
		"both kinds":         {func(e *examination) { e.skip(isWarning, "tokens"); e.skip(isHint, "odd agents") }, []string{"checks-incomplete"}, codeError},
		"a node of 0.0.1":    {func(e *examination) { e.replies[1].status.Self.FeatureLevel = 1; e.lookAtNodes() }, []string{"checks-incomplete"}, codeError},
		"hidden members":     {func(e *examination) { e.replies[0].status.Members = nil; e.lookAtNodes() }, []string{"checks-incomplete"}, codeError},
	} {
		e := &examination{replies: []reply{soundReply("n1"), soundReply("n2"), soundReply("n3")}}
		e.lookAtNodes()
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
	look := func(cluster string, now time.Time) []string {
		e := &examination{examinationView: examinationView{ClusterID: cluster}, maxBackupAge: 8 * time.Hour}
		e.lookAtBackups(t.Context(), dir, nil, now)
		return findingNames(e.Findings)
	}
	if found := look("", at); !slices.Equal(found, []string{"backup-old"}) {
		t.Errorf("an empty directory: %v", found)
	}
	c := hawsertest.StartCluster(t, 1)
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "now.hawser")
	app := &cli.App{Commands: []*cli.Command{quiet().snapshot()}}
	app.Flags = globalFlags()
	noError(t, app.RunContext(t.Context(), []string{"hawser", "--endpoints", c.Endpoint(0), "snapshot", "save", "--all-namespaces", file}))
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
		if found := look(test.cluster, test.now); !slices.Equal(found, test.want) {
			t.Errorf("%s: %v, want %v", test.name, found, test.want)
		}
	}
}

// Claim: an invalid --backup-every is a usage error.
func TestDoctor_InvalidBackupInterval(t *testing.T) {
	want(t, codeUsage, "not a duration", "doctor", "--"+flagBackupEvery, "often")
}

// Claim: encrypted archives are found with their key. Without the key, the doctor names the key
// that it needs, and reports no old backup.
func TestDoctor_EncryptedBackups(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	dir, key := t.TempDir(), filepath.Join(t.TempDir(), "key")
	for _, args := range [][]string{
		{"secret", "generate", "-f", key},
		{"snapshot", "save", filepath.Join(dir, "now.hawser"), "--all-namespaces", "--endpoints", c.Endpoint(0), "--encryption-key-file", key},
	} {
		if got := command(t, nil, args...); got.code != codeOK {
			t.Fatal(got.stderr)
		}
	}
	for _, test := range []struct {
		args   []string
		locked bool
	}{{nil, true}, {[]string{"--encryption-key-file", key}, false}} {
		got := command(t, nil, append([]string{"doctor", "-o", "json", "--endpoints", c.Endpoint(0), "--backups", dir}, test.args...)...)
		e := decode[examinationView](t, got.stdout)
		// On a busy machine, the list may also contain agent checks that timed out.
		locked := slices.ContainsFunc(e.NotExamined, func(what string) bool { return strings.Contains(what, "--encryption-key-file") })
		if slices.Contains(findingNames(e.Findings), "backup-old") || locked != test.locked {
			t.Errorf("%v: found %v, not examined: %q", test.args, findingNames(e.Findings), e.NotExamined)
		}
	}
}

// soundReply returns the reply of one of three nodes, with n1 as the leader.
func soundReply(id string) reply {
	s := client.Status{ClusterID: "c1", Leader: "n1", Ready: true, Self: client.Member{ID: id}}
	for _, n := range []string{"n1", "n2", "n3"} {
		s.Members = append(s.Members, client.Member{ID: n, Role: client.RoleVoter, ClientAddress: n + ":7420", PeerAddress: n + ":7421"})
	}
	return reply{address: id + ":7420", status: s}
}

// Claim: each problem is reported once if it is present, with its severity.
func TestExamination_Judges(t *testing.T) {
	slow := client.Condition{Name: "disk-slow", Node: "n2", Text: "its disk is slow"}
	silent := func(id string) reply { return reply{address: id + ":7420", err: errors.New("refused")} }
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
		"nothing":      {func([]reply) {}, []string{}, codeOK},
		"no answer":    {func(r []reply) { r[2] = reply{address: "n3:7420", err: errors.New("refused")} }, []string{"no-answer n3"}, codeError},
		"not ready":    {func(r []reply) { r[1].status.Ready, r[1].status.Reason = false, "it fetches" }, []string{"not-ready n2"}, codeError},
		"two clusters": {func(r []reply) { r[1].status.ClusterID = "c2" }, []string{"clusters-differ"}, codeError},
		"a condition": {func(r []reply) {
			r[0].status.Conditions, r[1].status.Conditions = []client.Condition{slow}, []client.Condition{slow}
		}, []string{"disk-slow n2"}, codeError},
		"of the future": {func(r []reply) { r[0].status.Conditions = []client.Condition{{Name: "moon-full"}} }, []string{"moon-full"}, codeError},
		"told by the leader": {func(r []reply) {
			r[2] = reply{address: "n3:7420", err: errors.New("refused")}
			r[0].status.Conditions = []client.Condition{{Name: "member-silent", Node: "n3"}}
		}, []string{"member-silent n3"}, codeError},
		"cut off": {cutOff, []string{"member-cut-off n3"}, codeError},
		"a slow link": {func(r []reply) {
			r[0].status.Conditions = []client.Condition{{Name: "member-silent", Node: "n3"}}
		}, []string{"member-cut-off n3"}, codeError},
		"another secret": {func(r []reply) {
			cutOff(r)
			r[2].status.Conditions = append(r[2].status.Conditions, client.Condition{Name: "secrets-differ", Node: "n3"})
		}, []string{"secrets-differ n3"}, codeError},
		"a new node with another secret": {func(r []reply) {
			r[2].status = client.Status{Reason: `node "n1" closed the connection instead of accepting our proof; its cluster secret probably differs`}
		}, []string{"secrets-differ"}, codeError},
		"a lost majority": {func(r []reply) {
			r[0].status.Ready, r[1], r[2] = false, silent("n2"), silent("n3")
		}, []string{"majority-lost", "not-ready n1", "no-answer n2", "no-answer n3"}, codeError},
		"a majority that only the doctor misses": {func(r []reply) { r[1], r[2] = silent("n2"), silent("n3") }, []string{"no-answer n2", "no-answer n3"}, codeError},
		"an expired certificate": {func(r []reply) {
			r[2] = reply{address: "n3:7420", err: errors.New(`connection error: desc = "tls: x509: certificate has expired or is not yet valid"`)}
		}, []string{"certificate-ends n3"}, codeError},
		"the clock of a released leader": {clocks("-1h0m0.002s", "-1h0m0s"), []string{"clocks-apart n1"}, codeError},
		"two wrong clocks":               {clocks("-1h0m0s", "1h0m0s"), []string{"clocks-apart n2", "clocks-apart n3"}, codeError},
		"one machine": {func(r []reply) {
			r[0].status.Members[1].PeerAddress = "n1:7431"
		}, []string{"voters-together"}, codeOK},
		"two voters": {func(r []reply) { r[0].status.Members[2].Role = client.RoleStandby }, []string{"voters-even"}, codeOK},
	} {
		e := &examination{replies: []reply{soundReply("n1"), soundReply("n2"), soundReply("n3")}}
		test.hurt(e.replies)
		e.lookAtNodes()
		if !slices.Equal(findingNames(e.Findings), test.want) || e.exitCode() != test.code {
			t.Errorf("%s: found %v, code %d; want %v, %d", name, findingNames(e.Findings), e.exitCode(), test.want, test.code)
		}
	}
}

// Claim: if a node does not respond, the report distinguishes a TLS error from an address that no
// member uses.
func TestExamination_SaysWhyNothingAnswers(t *testing.T) {
	noTLS := errors.New(`status: unavailable: connection error: desc = "error reading server preface: EOF"`)
	for _, test := range []struct {
		address string
		err     error
		says    string
	}{
		{"n3:7420", noTLS, "give --tls-ca"},
		{"n3:7420", errors.New(`connection error: desc = "error reading server preface: remote error: tls: expired certificate"`), "the certificate of this client"},
		{"n3:7420", errors.New("context deadline exceeded; last attempt: connect: connection refused"), "process has ended"},
		{"n3:7420", errors.New("not executed in 1 attempts: context deadline exceeded"), "hangs"},
		{"n4:7420", errors.New("refused"), "if its node was removed"},
		{"n3:7420", errors.New("refused"), "does not answer within 2s: refused"},
	} {
		e := &examination{patience: doctorPatience, replies: []reply{soundReply("n1"), soundReply("n2"), {address: test.address, err: test.err}}}
		if test.address != "n3:7420" {
			e.replies = append(e.replies, soundReply("n3"))
		}
		e.lookAtNodes()
		if len(e.Findings) != 1 || !strings.Contains(e.Findings[0].Problem, test.says) {
			t.Errorf("%s: %v: found %+v, want %q", test.address, test.err, e.Findings, test.says)
		}
	}
}

// Claim: a node that is not ready is critical if no other node is ready.
func TestExamination_NoNodeIsReady(t *testing.T) {
	e := &examination{replies: []reply{soundReply("n1"), soundReply("n2"), soundReply("n3")}}
	for i := range e.replies {
		want := map[bool]string{true: isCritical, false: isWarning}[i == 2]
		e.replies[i].status.Ready = false
		if e.lookAtNodes(); len(e.Findings) != i+1 || e.Findings[0].Severity != want {
			t.Errorf("%d of 3 are not ready: %+v", i+1, e.Findings)
		}
	}
}

// Claim: a missing local file is not blamed on the nodes.
func TestDoctor_OwnFaults(t *testing.T) {
	got := command(t, nil, "doctor", "--endpoints", "127.0.0.1:1", "--token-file", filepath.Join(t.TempDir(), "none"))
	if got.code == codeOK || got.code == codeUnavailable || got.stdout != "" || !strings.Contains(got.stderr, "none: no such file") {
		t.Errorf("%+v", got)
	}
}

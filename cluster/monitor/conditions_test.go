// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil"
)

// lastDay returns a validity period of 90 days that ends in one day.
func lastDay() condition.Lifetime {
	return condition.Lifetime{Begins: time.Now().Add(-89 * 24 * time.Hour), Ends: time.Now().Add(24 * time.Hour)}
}

// triggers maps each condition to a change of the snapshot that causes it. about is the affected
// member, or "" for the cluster.
var triggers = map[string]struct {
	hurt        func(*monitor.Snapshot)
	about, text string
}{
	"storage-full":     {func(s *monitor.Snapshot) { s.StorageFull = true }, "", "Delete agents, or add space"},
	"replicas-differ":  {func(s *monitor.Snapshot) { s.Diverged = errors.New("no two replicas agree") }, "n1", "no two replicas agree"},
	"leader-missing":   {func(s *monitor.Snapshot) { s.Leads, s.Leader, s.Missed = false, "", []string{"n2", "n3"} }, "n1", "misses n2, n3. Start them"},
	"certificate-ends": {func(s *monitor.Snapshot) { s.Certificate = lastDay() }, "n1", "renew the files of --tls-cert"},
	"token-ends":       {func(s *monitor.Snapshot) { s.Tokens, s.Now = []condition.Token{{Lifetime: lastDay()}}, time.Now() }, "", "have just ended: 1,"},
	"webhook-fails":    {func(s *monitor.Snapshot) { s.WebhookFailure = "the receiver answers 404" }, "n1", "answers 404"},
	"clients-full":     {func(s *monitor.Snapshot) { s.ClientsFull = true }, "n1", "it has 100 clients"},
	"disk-low": {func(s *monitor.Snapshot) {
		s.FreeBytes, s.TotalBytes, s.StoreBytes, s.LogFileBytes = 1<<30, 10<<30, 6<<30, 1<<30
	}, "n1", "1024 MiB free, less than the mark of 2048 MiB. The store takes 6144 MiB, the Raft log 1024 MiB, and other files 2048 MiB"},
	"node-paused": {func(s *monitor.Snapshot) {
		s.Paused, s.LongestPause = 9*time.Second, time.Second
	}, "n1", "paused for 9s of the last minute, for up to 1s"},
	"memory-low": {func(s *monitor.Snapshot) {
		s.Oversized = []scrub.MemoryError{{Version: hawser.VersionRef{Agent: hawser.AgentID{Namespace: "shop", Name: "a"}}}}
		s.Memory, s.NeededMemory = 512<<20, 1<<30
	}, "n1", `needs 1024 MiB to rebuild agent "a" in namespace "shop"`},
	"disk-slow":         {func(s *monitor.Snapshot) { s.Disk.Slowest = time.Second }, "n1", "takes up to 1s for an entry"},
	"data-damaged":      {func(s *monitor.Snapshot) { s.Scrub = scrub.Stats{Repaired: 1} }, "n1", "1 contents were repaired"},
	"log-long":          {func(s *monitor.Snapshot) { s.LogBytes = 3 << 30 }, "n1", "its log has 3072 MiB"},
	"backup-expiry":     {func(s *monitor.Snapshot) { s.Unexpired = "it cannot remove" }, "n1", "cannot remove"},
	"purge-behind":      {func(s *monitor.Snapshot) { s.Unpurged = "1 archives still have agents" }, "n1", "1 archives"},
	"backup-space":      {func(s *monitor.Snapshot) { s.BackupTooSmall = "needs 9 MB" }, "n1", "needs 9 MB"},
	"backup-ahead":      {func(s *monitor.Snapshot) { s.BackupAhead = "1 archive has a date in the future" }, "n1", "in the future"},
	"backup-forked":     {func(s *monitor.Snapshot) { s.BackupForked = "the history has forked" }, "n1", "has forked"},
	"backup-key":        {func(s *monitor.Snapshot) { s.BackupWrongKey = "this node lacks the key" }, "n1", "lacks the key"},
	"backup-old":        {func(s *monitor.Snapshot) { s.BackupOverdue = "the newest archive was begun 9h ago" }, "n1", "9h ago"},
	"encryption-behind": {func(s *monitor.Snapshot) { s.UnencryptedBytes, s.EncryptableBytes = 3<<20, 5<<20 }, "n1", "3 of 5 MiB are not under its newest encryption key"},
	"member-silent":     {func(s *monitor.Snapshot) { s.Members[1].Responsive = false }, "n3", "does not answer the leader"},
	"no-voter-to-spare": {func(s *monitor.Snapshot) { s.Members[1].Responsive = false }, "", "2 of 3 voters answer"},
	"member-behind":     {func(s *monitor.Snapshot) { s.Members[0].Last.Lag = 20_000 }, "n2", "is 20000 log entries behind"},
	"standby-stuck": {func(s *monitor.Snapshot) {
		s.Voters, s.Members[0].Voter, s.Plans = 2, false, []string{"n2 does not follow closely"}
	}, "n2", "there are 2 of 3 voters (n2 does not follow closely)"},
	"clocks-apart":    {func(s *monitor.Snapshot) { s.Members[1].Last.Wall += int64(-90 * time.Second) }, "n3", "is 1m30s behind the clocks of n1 and n2"},
	"gossip-blocked":  {func(s *monitor.Snapshot) { s.Members[1].Liveness = policy.Dead }, "n3", "open its gossip port"},
	"versions-differ": {func(s *monitor.Snapshot) { s.Members[0].Version = "0.9" }, "n2", "runs version 0.9, and the leader 1"},
	"cleanup-stalled": {func(s *monitor.Snapshot) {
		s.Cleanup = map[string]time.Duration{"events": time.Minute, "retention": time.Hour}
	}, "n1", "a round: retention for 1h0m0s."},
	"limit-near": {func(s *monitor.Snapshot) {
		s.Limits = []monitor.LimitUse{{Limit: "tokens", Used: 1600, Max: 2000, Near: 1}}
	}, "", "tokens: 1600 of 2000 (80 %)"},
	"txn-partly-undone": {func(s *monitor.Snapshot) {
		s.PartlyUndone = []hawser.TxnID{{Namespace: "shop", ID: "order-17"}}
	}, "", `"order-17" in namespace "shop"`},
	"cluster-time-ahead": {func(s *monitor.Snapshot) {
		s.Now, s.TimeAhead = time.Now().Add(time.Hour), time.Hour
	}, "", "is 1h0m0s ahead of the clocks of most voters"},
	"upgrade-held": {func(s *monitor.Snapshot) {
		s.Upgrade = &monitor.Upgrade{Level: 2, Supported: 3}
		s.Upgrade.Add("n2", 3, time.Hour)
	}, "", "held by --hold-upgrade of n2, for another 1h0m0s"},
	"voters-together":     {func(s *monitor.Snapshot) { s.Placement.Zone, s.Members[0].Last.Zone = "a", "a" }, "", "2 of 3 voters are in zone a"},
	"never-vote-ignored":  {func(s *monitor.Snapshot) { s.Placement.NeverVote, s.IsVoter = true, true }, "n1", "runs with --never-vote"},
	"join-stuck":          {func(s *monitor.Snapshot) { s.Waiting = []string{"n4"} }, "n4", "has not joined the cluster"},
	"secrets-differ":      {func(s *monitor.Snapshot) { s.SecretRefusedBy = []string{"n3"} }, "n3", "differs from that of n1"},
	"secret-file-ignored": {func(s *monitor.Snapshot) { s.SecretIgnored = "it is empty" }, "n1", "it is empty"},
}

// reports holds everything that a node reports about conditions: its log, its status notes, and the
// conditions whose metric is not 0.
type reports struct {
	log            bytes.Buffer
	notes, metrics []string
}

// A member with few large entries to fetch is behind in time.
func TestMemberBehind_InTime(t *testing.T) {
	for delay, want := range map[time.Duration]int{time.Second: 0, 2 * time.Minute: 1} {
		s := monitor.HealthySnapshot()
		s.Members[0].Last.Lag = 3000
		s.Members[0].Last.Delay = delay
		if got := monitor.MemberBehind(s); len(got) != want {
			t.Errorf("with a delay of %v, the findings are %v, want %d", delay, got, want)
		}
	}
}

// follow applies mutate to a healthy snapshot and evaluates the result, once per second for the
// given duration. It then collects what the node reports about its conditions.
func (told *reports) follow(t *testing.T, board *condition.Board, status *service.Service, lasting time.Duration, mutate func(*monitor.Snapshot)) {
	t.Helper()
	for ; lasting > 0; lasting -= time.Second {
		s := monitor.HealthySnapshot()
		mutate(s)
		monitor.Evaluate(board, s)
		time.Sleep(time.Second)
	}
	answer, err := status.Status(t.Context(), &hawserv1.StatusRequest{Alone: true})
	if err != nil {
		t.Fatal(err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(monitor.ConditionMetrics(board)...)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	told.notes, told.metrics = answer.GetNotes(), nil
	for _, gauge := range families[0].GetMetric() {
		if gauge.GetGauge().GetValue() != 0 {
			told.metrics = append(told.metrics, gauge.GetLabel()[0].GetValue())
		}
	}
}

// Each condition is reported once it has lasted for its delay in the table: in the log, in the
// status and as a metric. The reports stop when the condition ends.
func TestConditions_EachComesAndGoes(t *testing.T) {
	testutil.Long(t)
	machine, err := fsm.Open(t.TempDir(), fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = machine.Close() }()
	for _, w := range monitor.Conditions() {
		test, known := triggers[w.Name]
		if !known {
			t.Errorf("nothing here brings %s about", w.Name)
			continue
		}
		t.Run(w.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var all reports
				isNote := func(note string) bool {
					return strings.HasPrefix(note, test.about) && strings.Contains(note, test.text)
				}
				board := condition.NewBoard(slog.New(slog.NewTextHandler(&all.log, nil)))
				status := service.New(func() (hawser.Reason, string) { return hawser.ReasonStarting, "" })
				status.Start(&service.Backend{
					Self: "n1", Machine: machine, Leader: func() wire.Leader { return wire.Leader{} }, Term: func() uint64 { return 1 }, Now: time.Now,
					Describe: func() *hawserv1.StatusResponse {
						return &hawserv1.StatusResponse{Conditions: monitor.StatusConditions(board)}
					},
				})
				all.follow(t, board, status, time.Hour, func(*monitor.Snapshot) {})
				all.follow(t, board, status, w.After, test.hurt)
				if w.After > 0 && (slices.Contains(all.metrics, w.Name) || slices.ContainsFunc(all.notes, isNote)) {
					t.Fatalf("told too early: %q, %q, %s", all.notes, all.metrics, &all.log)
				}

				all.follow(t, board, status, 2*time.Second, test.hurt)
				if !slices.ContainsFunc(all.notes, isNote) {
					t.Errorf("the status has %q, want one of %q with %q", all.notes, test.about, test.text)
				}
				if !slices.Contains(all.metrics, w.Name) {
					t.Errorf("the metrics have %q", all.metrics)
				}
				if line := fmt.Sprintf(`msg="condition began" condition=%s critical=%v`, w.Name, w.Critical); strings.Count(all.log.String(), line) != 1 {
					t.Errorf("the log has\n%s", &all.log)
				}

				all.follow(t, board, status, time.Minute, func(*monitor.Snapshot) {})
				if len(all.notes)+len(all.metrics) > 0 || strings.Count(all.log.String(), `msg="condition ended" condition=`+w.Name) != 1 {
					t.Errorf("after its end: %q, %q\n%s", all.notes, all.metrics, &all.log)
				}
			})
		})
	}
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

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

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil"
)

// sound returns what a leader of three sees while nothing hurts.
func sound() *sight {
	now := time.Now()
	other := func(id string) member {
		return member{
			Server: membership.Server{ID: id, Voter: true}, answers: true, last: membership.Follower{Contact: now, Wall: now.UnixNano()},
			liveness: policy.Alive, version: "1", versionKnown: true,
		}
	}
	return &sight{
		node: "n1", version: "1", leads: true, leader: "n1", voters: 3, wanted: 3, members: []member{other("n2"), other("n3")},
		disk: consensus.Disk{Append: time.Millisecond, Slowest: time.Millisecond}, space: space{free: 5 << 30, total: 9 << 30}, mark: 2 << 30,
		mostClients: 100,
	}
}

// lastDay returns a lifetime of 90 days, of which one is left.
func lastDay() condition.Lifetime {
	return condition.Lifetime{Begins: time.Now().Add(-89 * 24 * time.Hour), Ends: time.Now().Add(24 * time.Hour)}
}

// hurting brings each condition about: about is the member concerned, "" for the cluster.
var hurting = map[string]struct {
	hurt        func(*sight)
	about, text string
}{
	"storage-full":      {func(s *sight) { s.storageFull = true }, "", "Delete agents, or add space"},
	"replicas-differ":   {func(s *sight) { s.held = errors.New("no two replicas agree") }, "n1", "no two replicas agree"},
	"leader-missing":    {func(s *sight) { s.leads, s.leader, s.missed = false, "", []string{"n2", "n3"} }, "n1", "misses n2, n3. Start them"},
	"certificate-ends":  {func(s *sight) { s.certificate = lastDay() }, "n1", "renew the files of --tls-cert"},
	"token-ends":        {func(s *sight) { s.tokens, s.now = []condition.Token{{Lifetime: lastDay()}}, time.Now() }, "", "have just ended: 1,"},
	"webhook-fails":     {func(s *sight) { s.webhookFailure = "the receiver answers 404" }, "n1", "answers 404"},
	"clients-full":      {func(s *sight) { s.clientsFull = true }, "n1", "it has 100 clients"},
	"disk-low":          {func(s *sight) { s.space.free = 1 << 30 }, "n1", "1024 MiB free, less than the mark of 2048 MiB"},
	"disk-slow":         {func(s *sight) { s.disk.Slowest = time.Second }, "n1", "takes up to 1s for an entry"},
	"data-damaged":      {func(s *sight) { s.scrub = scrub.Stats{Repaired: 1} }, "n1", "1 contents were repaired"},
	"log-long":          {func(s *sight) { s.logBytes = 3 << 30 }, "n1", "its log has 3072 MiB"},
	"purge-behind":      {func(s *sight) { s.unpurged = "1 archives still have agents" }, "n1", "1 archives"},
	"backup-ahead":      {func(s *sight) { s.backupAhead = "1 archive has a date in the future" }, "n1", "in the future"},
	"backup-old":        {func(s *sight) { s.backupOverdue = "the newest archive was begun 9h ago" }, "n1", "9h ago"},
	"encryption-behind": {func(s *sight) { s.unencrypted, s.sealable = 3<<20, 5<<20 }, "n1", "3 of 5 MiB are not under its newest encryption key"},
	"member-silent":     {func(s *sight) { s.members[1].answers = false }, "n3", "does not answer the leader"},
	"no-voter-to-spare": {func(s *sight) { s.members[1].answers = false }, "", "2 of 3 voters answer"},
	"member-behind":     {func(s *sight) { s.members[0].last.Lag = 20_000 }, "n2", "is 20000 log entries behind"},
	"standby-stuck": {func(s *sight) {
		s.voters, s.members[0].Voter, s.plans = 2, false, []string{"n2 does not follow closely"}
	}, "n2", "there are 2 of 3 voters (n2 does not follow closely)"},
	"clocks-apart":    {func(s *sight) { s.members[1].last.Wall += int64(-90 * time.Second) }, "n3", "is 1m30s behind the clocks of n1 and n2"},
	"gossip-blocked":  {func(s *sight) { s.members[1].liveness = policy.Dead }, "n3", "open its gossip port"},
	"versions-differ": {func(s *sight) { s.members[0].version = "0.9" }, "n2", "runs version 0.9, and the leader 1"},
	"cluster-time-ahead": {func(s *sight) {
		s.now, s.timeAhead = time.Now().Add(time.Hour), time.Hour
	}, "", "is 1h0m0s ahead of the clocks of most voters"},
	"upgrade-held": {func(s *sight) {
		s.upgrade = &upgrade{level: 2, known: 3, holders: []string{"n2"}, left: time.Hour}
	}, "", "held by --hold-upgrade of n2, for another 1h0m0s"},
	"secrets-differ":      {func(s *sight) { s.strangers = []string{"n3"} }, "n3", "differs from that of n1"},
	"secret-file-ignored": {func(s *sight) { s.secretIgnored = "it is empty" }, "n1", "it is empty"},
}

// told is all that a node says of what hurts: lines of its log, notes of its status, and
// the conditions whose metric is not 0.
type told struct {
	log            bytes.Buffer
	notes, metrics []string
}

// follow has a board judge for so long, once a second, what a node sees, and reads what is
// told of it then.
func (told *told) follow(t *testing.T, board *condition.Board, status *service.Service, lasting time.Duration, hurt func(*sight)) {
	t.Helper()
	for ; lasting > 0; lasting -= time.Second {
		s := sound()
		hurt(s)
		postConditions(board, s)
		time.Sleep(time.Second)
	}
	answer, err := status.Status(t.Context(), &hawserv1.StatusRequest{Alone: true})
	if err != nil {
		t.Fatal(err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(conditionMetrics(board)...)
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

// Each condition is told once it has held for as long as the table says: by a line of the
// log, a note of the status and a metric. It is told no more once it has gone.
func TestConditions_EachComesAndGoes(t *testing.T) {
	testutil.Long(t)
	machine, err := fsm.Open(t.TempDir(), fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = machine.Close() }()
	for _, w := range conditions {
		test, known := hurting[w.Name]
		if !known {
			t.Errorf("nothing here brings %s about", w.Name)
			continue
		}
		t.Run(w.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var all told
				isNote := func(note string) bool {
					return strings.HasPrefix(note, test.about) && strings.Contains(note, test.text)
				}
				board := condition.NewBoard(slog.New(slog.NewTextHandler(&all.log, nil)))
				status := service.New(func() string { return "" })
				status.Start(&service.Backend{
					Self: "n1", Machine: machine, Leader: func() wire.Leader { return wire.Leader{} }, Term: func() uint64 { return 1 }, Now: time.Now,
					Describe: func() *hawserv1.StatusResponse { return &hawserv1.StatusResponse{Conditions: tellConditions(board)} },
				})
				all.follow(t, board, status, time.Hour, func(*sight) {})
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

				all.follow(t, board, status, time.Minute, func(*sight) {})
				if len(all.notes)+len(all.metrics) > 0 || strings.Count(all.log.String(), `msg="condition ended" condition=`+w.Name) != 1 {
					t.Errorf("after its end: %q, %q\n%s", all.notes, all.metrics, &all.log)
				}
			})
		})
	}
}

// One clock that is behind, the leader's too, does not make the cluster's time look ahead. The clock of
// a single voter does.
func TestTimeAhead_GoesByMostVoters(t *testing.T) {
	for name, test := range map[string]struct {
		hurt func(*sight)
		want int
	}{
		"the leader": {func(s *sight) { s.timeAhead = time.Hour }, 0},
		"a follower": {func(s *sight) { s.members[0].last.Wall -= int64(time.Hour) }, 0},
		"both":       {func(s *sight) { s.timeAhead, s.members[0].last.Wall = time.Hour, 1 }, 1},
		"a standby":  {func(s *sight) { s.timeAhead, s.members[0].last.Wall, s.members[0].Voter = time.Hour, 1, false }, 0},
		"alone":      {func(s *sight) { s.timeAhead, s.voters, s.members = time.Hour, 1, nil }, 1},
	} {
		s := sound()
		s.now = time.Now()
		if test.hurt(s); len(timeAhead(s)) != test.want {
			t.Errorf("%s: %v", name, timeAhead(s))
		}
	}
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

const (
	// defaultTimeout is the default time that a node may take to respond, so that a hung node does
	// not delay the report. maxRounds limits the rounds of queries. Each round contacts the nodes
	// that the previous round discovered.
	defaultTimeout = 2 * time.Second
	maxRounds      = 3
	// defaultScanTimeout is the default time for the checks of agents in a cluster that responds.
	defaultScanTimeout = time.Minute
	// queryConcurrency is the number of nodes that are queried concurrently.
	queryConcurrency = 16
)

// reply is the result of a status call to a node.
type reply struct {
	address string
	status  client.Status
	err     error
	// member is the ID of the cluster member that the doctor assumes is behind an address that did
	// not respond. It is set only if no member is known to have that address.
	member string
}

// report holds the data and findings that the doctor has collected about a cluster.
type report struct {
	ReportView
	replies []reply
	// maxBackupAge is the maximum acceptable age of the newest archive.
	maxBackupAge time.Duration
	// trustsSchedule is true if the nodes monitor the age of their archives themselves.
	trustsSchedule bool
	// timeout limits each call to a node. If --patience is set, it also limits the checks of agents.
	timeout time.Duration
	// incomplete is the highest severity that an unfinished check could have found, or "" if all
	// checks finished.
	incomplete string
}

// skip records a check that did not finish, and the highest severity that the check could have
// found.
func (e *report) skip(severity, what string) {
	e.NotExamined = append(e.NotExamined, what)
	if severity != "" && e.incomplete != severityWarning {
		e.incomplete = severity
	}
}

// reportIncomplete adds a finding if a check did not finish and the result would otherwise look healthy.
func (e *report) reportIncomplete() {
	if e.incomplete == "" || e.exitCode() != cmdutil.ExitOK {
		return
	}
	d := newFinding("checks-incomplete", "", "some checks did not finish; see the \"not examined\" lines")
	d.Severity = e.incomplete
	e.Findings = append(e.Findings, d)
}

// examine runs all checks and returns the report. It queries all nodes, and then checks tokens,
// agents and backups. The argument every is the expected backup interval. The nodes' own schedule
// overrides that interval unless --backup-every is set.
func examine(c *cli.Context, secrets encryption.Secrets, every time.Duration) *report {
	e := &report{replies: queryNodes(c), maxBackupAge: every + maxBackupDuration, timeout: c.Duration(flagPatience)}
	e.NotExamined = []string{}
	e.checkNodes()
	if e.exitCode() != cmdutil.ExitUnavailable {
		e.scanAgents(c)
	}
	if scheduled := e.schedule(); scheduled > 0 {
		e.BackupEvery = cmdutil.FormatAge(scheduled)
		if !c.IsSet(cmdutil.FlagBackupEvery) {
			e.maxBackupAge, e.trustsSchedule = scheduled+maxBackupDuration, true
		}
	}
	e.describeIncrements()
	for _, r := range e.replies {
		if r.err == nil && r.status.Ready {
			e.RetentionPausedUntil = r.status.RetentionPausedUntil
		}
	}
	e.checkBackups(c.Context, c.String(flagBackups), secrets, e.now())
	e.reportIncomplete()
	slices.SortStableFunc(e.Findings, func(a, b Finding) int {
		const consequence = "no-voter-to-spare" // this finding results from other problems, so it is listed after them
		return cmp.Or(slices.Index(severities, a.Severity)-slices.Index(severities, b.Severity), cmp.Compare(oneIf(a.Name == consequence), oneIf(b.Name == consequence)))
	})
	return e
}

// queryNodes queries the endpoints. It then queries any members that the replies list and that have
// not replied yet.
func queryNodes(c *cli.Context) (replies []reply) {
	next := cmdutil.Endpoints(c)
	asked := map[string]bool{}
	for range maxRounds {
		slices.Sort(next)
		next = slices.Compact(next)
		for _, address := range next {
			asked[address] = true
		}
		replies = append(replies, queryEach(c, next)...)
		next = next[:0]
		for _, m := range membersOf(replies) {
			if m.ClientAddress != "" && !asked[m.ClientAddress] && !hasAnswered(replies, m.ID) {
				next = append(next, m.ClientAddress)
			}
		}
		if len(next) == 0 {
			break
		}
	}
	return slices.DeleteFunc(replies, repeated(map[string]bool{}))
}

// repeated returns a predicate that reports whether an earlier reply came from the same node. A
// node replies twice if it is reachable at two addresses.
func repeated(seen map[string]bool) func(reply) bool {
	return func(r reply) bool {
		id := r.status.Self.ID
		known := seen[id]
		seen[id] = r.err == nil && id != ""
		return known
	}
}

func hasAnswered(replies []reply, id string) bool {
	return slices.ContainsFunc(replies, func(r reply) bool { return r.err == nil && r.status.Self.ID == id })
}

// queryEach queries the addresses concurrently, and returns the replies in the same order.
func queryEach(c *cli.Context, addresses []string) []reply {
	replies := make([]reply, len(addresses))
	slots := make(chan struct{}, queryConcurrency)
	var wg sync.WaitGroup
	for i, address := range addresses {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			replies[i] = queryNode(c, address)
		})
	}
	wg.Wait()
	return replies
}

func queryNode(c *cli.Context, address string) reply {
	conn, err := cmdutil.Dial(c, []string{address})
	if err != nil {
		return reply{address: address, err: err}
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagPatience))
	defer cancel()
	status, err := conn.Cluster().Status(ctx)
	return reply{address: address, status: status, err: err}
}

// newestStatus returns the status of the leader, or else of the most up-to-date node. It returns the
// zero value if no member replied. Ready nodes rank first, because a partitioned node may keep
// increasing its term.
func newestStatus(replies []reply) (newest client.Status) {
	rank := func(s *client.Status) []uint64 {
		return []uint64{oneIf(s.ClusterID != ""), oneIf(s.Ready), s.Term, oneIf(s.Leader == s.Self.ID)}
	}
	for i := range replies {
		if s := &replies[i].status; s.ClusterID != "" && slices.Compare(rank(s), rank(&newest)) > 0 {
			newest = *s
		}
	}
	return newest
}

func oneIf(is bool) uint64 {
	if is {
		return 1
	}
	return 0
}

// membersOf returns the members of the Raft configuration. A node learns client addresses by gossip, so
// an address that the newest status lacks is taken from another node's status.
func membersOf(replies []reply) []client.Member {
	members := slices.Clone(newestStatus(replies).Members)
	for i := range members {
		for _, r := range replies {
			if at := slices.IndexFunc(r.status.Members, func(m client.Member) bool { return m.ID == members[i].ID }); at >= 0 {
				members[i].ClientAddress = cmp.Or(members[i].ClientAddress, r.status.Members[at].ClientAddress)
				members[i].Zone = cmp.Or(members[i].Zone, r.status.Members[at].Zone)
			}
		}
	}
	return members
}

// now returns the cluster time, or the local time if the leader has not replied.
func (e *report) now() time.Time {
	if s := newestStatus(e.replies); s.Ready && s.Leader == s.Self.ID && !s.MachineTime.IsZero() {
		return s.MachineTime
	}
	return time.Now()
}

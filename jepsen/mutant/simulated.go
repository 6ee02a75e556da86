// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mutant

// Simulated returns additional mutants that only the simulator must detect. Their Faults name the
// simulator's fault kinds.
func Simulated() []Mutant {
	return append(ofBackups(), []Mutant{
		{
			Name: "snapshot-unflushed", Defect: "the log is truncated before the state is on disk",
			By:   []string{Ended},
			File: "cluster/consensus/fsm.go", Change: []string{`"flush", p.f.machine.Flush)`, `"flush", func() error { return nil })`},
			Faults: []string{"kill-one"},
		},
		{
			Name: "floor-is-a-past", Defect: "a new agent takes its namespace's floor for its own past",
			By:   []string{"new names have no past"},
			File: "fsm/table/agent.go", Change: []string{"a.Inherited = r.Number", "a.Inherited = 0"},
			Faults: []string{"kill-one"},
		},
		{
			Name: "log-name-unsynced", Defect: "the directory of a new log file is not synced",
			By:   []string{Ended, "versions", "linearizable"},
			File: "cluster/consensus/wal_fs.go", Change: []string{"err = f.syncName()", "err = nil"},
			Faults: []string{"power-all", "power-one"},
		},
		{
			Name: "leader-counted-early", Defect: "the leader counts its own copy of an entry before its fsync",
			By:   []string{Ended, "versions", "linearizable"},
			File: "cluster/consensus/logstore.go", Change: []string{
				// A read that misses the cache waits for the write. Otherwise the leader would stop without any fault.
				"\ts.reads.RLock()\n", "s.written()\n\ts.reads.RLock()\n",
				"\tvar copies []raft.Log\n", "\tvar copies []raft.Log\ns.written()\n",
				"s.onOwnCommands(pointers)\n", "s.onOwnCommands(pointers)\ns.writeLater(pointers)\nreturn nil\n",
				"// endOf returns", `var unwritten sync.Map
func (s *logStore) written() { if done, ok := unwritten.Load(s); ok { <-done.(chan struct{}) } }
func (s *logStore) writeLater(logs []*raft.Log) {
	done := make(chan struct{})
	unwritten.Store(s, done)
	go func() { _ = s.backend.StoreLogs(logs); close(done) }()
}
// endOf returns`,
			},
			Faults: []string{"power-unsynced"},
		},
		{
			Name: "early-entries-committed", Defect: "the leader announces entries as committed while it still syncs them",
			By:   []string{Ended, "versions", "linearizable"},
			File: "cluster/consensus/feed_group.go", Change: []string{"entries, r.CommitIndex())", "entries, entries[0].Index)"},
			Faults: []string{"power-unsynced"},
		},
		{
			Name: "early-response-assumed", Defect: "the leader counts a follower's copy of an entry when it has only sent it",
			By:   []string{Ended, "versions", "linearizable"},
			File: "cluster/consensus/feed_send.go", Change: []string{"f.sent = lastOf(req)", "f.sent = lastOf(req)\nf.match = f.sent.index\nf.answered.Broadcast()"},
			Faults: []string{"cut-leader"},
		},
		{
			Name: "unconfirmed-entry-committed", Defect: "a follower commits up to its own last index, although the request confirms fewer entries",
			By:   []string{"nodes apply the same terms"},
			File: "cluster/consensus/transport_receive.go", Change: []string{"req.LeaderCommitIndex = min(req.LeaderCommitIndex, confirmed)", "_ = confirmed"},
			Faults: []string{"crash-loop"},
		},
		{
			Name: "save-erases-commit", Defect: "a transaction moves the owner's handle, so a save from an older load succeeds",
			By:   []string{"money adds up"},
			File: "client/participant_view.go", Change: []string{"movesHandle: stepping.AppliesCommits(ctx, a.id)", "movesHandle: true"},
			Faults: []string{"kill-client"}, Workloads: []string{"orders"},
		},
		{
			Name: "cut-keeps-nothing", Defect: "a rollback to a cut returns no consumed message",
			By:   []string{"crews continue from their cuts"},
			File: "fsm/inbox/rewind.go", Change: []string{"return isInRange && found == k.Count", "return false && found == k.Count"},
			Faults: []string{"kill-client"}, Workloads: []string{"crews"},
		},
		{
			Name: "undone-message-delivered", Defect: "a rollback to a cut leaves the messages of the undone work",
			By:   []string{"crews continue from their cuts"},
			File: "fsm/inbox/rewind.go", Change: []string{"members[m.senderName()]", "false"},
			Faults: []string{"kill-client"}, Workloads: []string{"crews"},
		},
		{
			Name: "returned-question-sent-again", Defect: "a question that a rollback has returned is delivered a second time",
			By:   []string{"crews continue from their cuts"},
			File: "fsm/inbox/question.go", Change: []string{"err == nil && isFound {", "false && isFound {"},
			Faults: []string{"kill-client"}, Workloads: []string{"crews"},
		},
		{
			Name: "base-unchecked", Defect: "a vote in memory counts although another write has replaced its base",
			By:   []string{"votes rest on committed states"},
			File: "fsm/twophase/memory_vote.go", Change: []string{"if a.Live == v.Base && hasHash {", "if v.Base = a.Live; hasHash {"},
			Faults: []string{"kill-client"}, Workloads: []string{"market"},
		},
		{
			Name: "lookup-misses-memory", Defect: "a lookup does not find a transaction whose votes are in the leader's memory",
			By:   []string{"votes rest on committed states"},
			File: "cluster/service/transaction_lookup.go", Change: []string{"return b.Coordinator.Expose(ctx, id)", "return b.Term(), nil"},
			Faults: []string{"kill-client"}, Workloads: []string{"bank"},
		},
		{
			Name: "void-vote-applied", Defect: "an owner continues from the state of a vote that has not committed",
			By:   []string{"votes rest on committed states", "bank"},
			File: "client/voting_seat.go", Change: []string{
				"t.votes = slices.DeleteFunc(t.votes, func(v openVote) bool { return v.ask.GetAsk() >= first })",
				"if len(t.votes) > 0 && t.votes[0].ask.GetAsk() >= first && t.votes[0].Commit != nil {\n_ = t.votes[0].Commit(t.agent.Head())\n}\n" +
					"t.votes = slices.DeleteFunc(t.votes, func(v openVote) bool { return v.ask.GetAsk() >= first })",
			},
			Faults: []string{"kill-client"}, Workloads: []string{"bank"},
		},
		{
			Name: "abort-unlogged", Defect: "the transaction log omits aborts",
			By:   []string{"transaction logs match the versions"},
			File: "fsm/twophase/txn.go", Change: []string{"log.Append(t.TxnRecord)", "if t.State == hawser.TxnAborted {\nreturn nil\n}\nlog.Append(t.TxnRecord)"},
			Faults: []string{"kill-client"}, Workloads: []string{"orders"},
		},
		{
			Name: "table-unsynced", Defect: "the tables of the engine are not synced",
			By:   []string{Ended},
			File: "internal/storage/engine/table.go", Change: []string{"return f.File.Sync()", "return nil", "return f.File.SyncData()", "return nil"},
			Faults: []string{"power-all", "power-one"},
		},
		{
			Name: "later-term-confirms", Defect: "a deposed leader reads, because it counts the answer of a voter in a later term",
			By:   []string{"revisions follow real time", "linearizable"},
			File: "cluster/readindex/round.go", Change: []string{"if r.Term > ready {", "if false {", "return r.Term == ready, nil", "return r.Term >= ready, nil"},
			Faults: []string{"pause-leader"},
		},
		{
			Name: "last-fence-good", Defect: "the previous owner's fence is accepted",
			By:   []string{"fencing"},
			File: "fsm/claim/fence.go", Change: []string{"live == nil || live.Number != number {", "live == nil || live.Number > number+2 {"},
		},
		{
			Name: "inbox-lost-in-snapshot", Defect: "a node that installs a snapshot loses the messages in it",
			By:   []string{Ended, "messages", "digests are equal"},
			File: "fsm/swap.go", Change: []string{
				"batch := db.NewBatch()\n", "batch := db.NewBatch()\n\tbatch.DeleteRange([]byte{table.PrefixInbox}, []byte{table.PrefixInbox + 1})\n",
			},
			Faults: []string{"replace-node", "kill-one", "transfers"},
		},
		{
			Name: "increment-skips-an-entry", Defect: "an increment lacks the first change after the previous backup",
			By:   []string{equal, intact},
			File: "fsm/changes.go", Change: []string{"if _, ok := written[string(key)]; !ok {", "if time == c.start {\n\t\t\twritten[\"r\"] = struct{}{}\n\t\t} else {"},
			Faults: []string{"lose-cluster"},
		},
		{
			Name: "lease-trusted-too-long", Defect: "a client trusts its lease for two TTLs",
			By:   []string{"fencing", "locks"},
			File: "client/lease.go", Change: []string{"sent+l.ttl-l.ttl/10)", "sent+2*l.ttl)"},
			Faults: []string{"unplug-clients", "pause-client"},
		},
		{
			Name: "lease-without-margin", Defect: "a client trusts its lease for the whole TTL, although its clock may be slower than the leader's",
			By:   []string{"leases", "fencing", "locks"},
			File: "client/lease.go", Change: []string{"sent+l.ttl-l.ttl/10)", "sent+l.ttl)"},
			Workloads: []string{"leases", "pools"}, Faults: []string{"unplug-clients"},
		},
		{
			Name: "cursor-forgotten", Defect: "a client resumes a watch where it began",
			By:   []string{"watches"},
			File: "client/watch.go", Change: []string{"if req.Cursor = m.GetCursor(); !yield", "if !yield"},
			Faults: []string{"resets", "kill-one"},
		},
		{
			Name: "unknown-told-as-failed", Defect: "a client reports a save as failed when its response was lost",
			By:   []string{"versions", "linearizable"},
			File: "client/retry.go", Change: []string{"return &hawser.UnknownOutcomeError{RequestID: cl.id, Err: cause}", "return hawser.ErrUnavailable"},
			Faults: []string{"lost-answers", "unplug-clients", "power-all"},
		},
		{
			Name: "fence-not-needed", Defect: "a previously claimed agent accepts saves without a fence while it has no owner",
			By:   []string{"fencing"},
			File: "fsm/claim/fence.go", Change: []string{"(by.Force || !a.Fenced) {", "(by.Force || !a.Fenced || !a.Busy) {"},
		},
		{
			Name: "wake-up-lost", Defect: "a message that arrives while its agent is claimed does not make the agent due after the release",
			By:   []string{"wake-ups"},
			File: "fsm/queue/index.go", Change: []string{"e.isPaused = s.pausesSteps()", "e.isPaused, s.rules.listen = s.pausesSteps(), r.listen && !old.isRunning"},
			Workloads: []string{"queues"}, Faults: []string{"slow-links"},
		},
		{
			Name: "woken-early", Defect: "a sleeping agent is claimed and woken 50 ms before its wake time",
			By:   []string{"wake-ups"},
			File: "fsm/queue/index.go", Change: []string{
				"at, reason = max(r.wake, head.Created)", "if r.wake != never && r.wake > 0 {\nr.wake -= 50e6\n}\nat, reason = max(r.wake, head.Created)",
			},
			Also: []Edit{{"client/agent/activation.go", []string{
				"a := &activation{DueClaim: due,", "due.Time = due.Time.Add(50 * time.Millisecond)\na := &activation{DueClaim: due,",
			}}},
			Workloads: []string{"queues"}, Faults: []string{"slow-links"},
		},
		{
			Name: "limit-leaked", Defect: "an expired claim keeps its place in a concurrency limit",
			By:   []string{"wake-ups"},
			File: "fsm/queue/index.go", Change: []string{
				"if e.placement != old.placement || granted != 0 {",
				"if old.isRunning && e.expired != 0 {\nold.limit = \"\"\n}\nif e.placement != old.placement || granted != 0 {",
			},
			Workloads: []string{"queues"}, Faults: []string{"unplug-clients", "lost-answers", "kill-client"},
		},
		{
			Name: "limit-exceeded", Defect: "a concurrency limit admits one agent too many",
			By:   []string{"limits"},
			File: "fsm/queue/limit.go", Change: []string{"l.running >= b.concurrency", "l.running > b.concurrency"},
			Workloads: []string{"queues"}, Faults: []string{"slow-links"},
		},
		{
			Name: "callback-without-agent", Defect: "a callback does not learn its agent, so the participants share the key of their external work",
			By:   []string{"the books are exact"},
			File: "client/participant.go", Change: []string{"agentKey{}, a.id)", "agentKey{}, hawser.AgentID{})"},
			Faults: []string{"kill-client"}, Workloads: []string{"market"},
		},
		{
			Name: "deletion-is-a-refusal", Defect: "the abort for a deleted participant is not marked as transient",
			By:   []string{"the books are exact"},
			File: "fsm/twophase/stall.go", Change: []string{"unavailable + causeDeleted", "causeDeleted"},
			Faults: []string{"kill-client"}, Workloads: []string{"market"},
		},
		{
			Name: "quarantine-is-a-refusal", Defect: "the abort for a quarantined participant is not marked as transient",
			By:   []string{"the books are exact"},
			File: "fsm/twophase/stall.go", Change: []string{"unavailable + causeQuarantined", "causeQuarantined"},
			Faults: []string{"kill-client"}, Workloads: []string{"market"},
		},
		{
			Name: "overload-is-a-refusal", Defect: "the abort for an overloaded participant is not marked as transient",
			By:   []string{"the books are exact"},
			File: "fsm/twophase/stall.go", Change: []string{"unavailable + causeOverloaded", "causeOverloaded"},
			Faults: []string{"kill-client"}, Workloads: []string{"market"},
		},
		{
			Name: "rate-forgotten", Defect: "a limit key forgets its rate when none of its agents is due or claimed",
			By:   []string{"limits"},
			File: "fsm/queue/limit.go", Change: []string{"if l.isUnused() && l.next <= x.State.Time {", "if l.isUnused() {"},
			Workloads: []string{"queues"}, Faults: []string{"kill-one"},
		},
		{
			Name: "old-rate-kept", Defect: "after a rate is raised, its key waits for the interval of the old rate",
			By:   []string{"limits"},
			File: "fsm/queue/limit.go", Change: []string{"max(l.started+b.interval, l.hold", "max(l.next, l.hold"},
			Workloads: []string{"queues"}, Faults: []string{"slow-links"},
		},
		{
			Name: "old-limit-kept", Defect: "after a deploy, each waiting agent is first claimed under its old limit",
			By:   []string{"limits"},
			File: "fsm/queue/definition.go", Change: []string{"found.lowerTo(s)", "_ = s"},
			Workloads: []string{"queues"}, Faults: []string{"slow-links"},
		},
		{
			Name: "keys-starve", Defect: "limit keys are served by the age of their oldest agent",
			By:   []string{"limits"},
			File: "fsm/queue/limit.go", Change: []string{"n.head.time, n.turn, l.allows", "n.head.time, l.allows"},
			Workloads: []string{"queues"}, Faults: []string{"slow-links"},
		},
		{
			Name: "tags-dropped-by-save", Defect: "a save without tags removes the agent's tags",
			By:   []string{"tags"},
			File: "fsm/history/tags.go", Change: []string{"return current, err", "s.Tags = &table.Tags{}; return *s.Tags, err"},
			Workloads: []string{"tags"}, Faults: []string{"slow-links"},
		},
		{
			Name: "tag-order-stale", Defect: "the index of tags keeps an agent at its previous order",
			By:   []string{"tags"},
			File: "fsm/tag/index.go", Change: []string{"if old.Order == tags.Order {", "if true {"},
			Workloads: []string{"tags"}, Faults: []string{"slow-links"},
		},
		{
			Name: "append-repeated", Defect: "a stream executes the retry of its newest append again",
			By:   []string{"streams"},
			File: "fsm/stream/append.go", Change: []string{"w.sequence >= c.Sequence", "w.sequence > c.Sequence"},
			Workloads: []string{"streams"}, Faults: []string{"lost-answers", "resets", "kill-one"},
		},
		{
			Name: "reset-omitted", Defect: "a new attempt of a step does not reset the chunks of the previous attempt",
			By:   []string{"streams"},
			File: "fsm/stream/step.go", Change: []string{"e.Attempt != known.attempt", "e.Attempt == \"\""},
			Workloads: []string{"streams"}, Faults: []string{"slow-links"},
		},
	}...)
}

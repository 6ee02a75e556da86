// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mutant

// All returns the mutants that jepsen must detect.
func All() []Mutant {
	return []Mutant{
		{
			Name: "read-unconfirmed", Defect: "a node serves a read without confirming that it is up to date",
			By:   []string{"linearizable", "revisions follow real time"},
			File: "cluster/service/read.go", Change: []string{"err := b.Reads.Wait(ctx)", "err := error(nil)"},
		},
		{
			Name: "read-without-waiting", Defect: "a node gets the read index, but does not wait until it has applied that index",
			By:   []string{"revisions follow real time", "linearizable"},
			File: "cluster/readindex/indexer.go", Change: []string{"err = x.cfg.Machine.Wait(ctx, index)", "_ = index"},
		},
		{
			Name: "leader-unconfirmed", Defect: "a leader that may be deposed serves reads without confirming with a quorum",
			By:     []string{"revisions follow real time", "linearizable"},
			File:   "cluster/readindex/round.go",
			Change: []string{"if err := x.poll(ctx, ready, hedgeAfter, confirmed); err != nil {", "if err := error(nil); confirmed == nil && err != nil {"},
			// Only a pause exposes this defect: a partitioned leader steps down before another
			// leader is elected.
			Faults: []string{"pause-leader"},
		},
		{
			Name: "least-revision-ignored", Defect: "a stale read does not wait for the revision that it asks for",
			By:   []string{"revisions follow real time"},
			File: "cluster/service/read.go", Change: []string{"err = b.waitForRevision(waiting, hawser.Revision(o.GetMinRevision()))", "err = b.waitForRevision(waiting, 0)"},
			Faults: []string{"slow-links", "one-way-one", "starve-one"},
		},
		{
			Name: "term-not-begun", Defect: "a new leader reads before it has an entry of its own term",
			By:   []string{"watches", "does not reach the last event", "revisions follow real time", "linearizable"},
			File: "cluster/readindex/round.go", Change: []string{"ready := x.cfg.ReadyTerm()", "ready := x.cfg.Term()"},
			Faults: []string{"transfers"},
		},
		{
			Name: "repeat-forgotten", Defect: "a retried request is executed again",
			By:     []string{"linearizable", "versions"},
			File:   "fsm/history/dedup.go",
			Change: []string{"rec, err := c.findAttempt(a, q)", "rec, err := (*table.VersionRecord)(nil), error(nil)"},
		},
		{
			Name: "http-key-ignored", Defect: "the HTTP API ignores Idempotency-Key, and gives each attempt a new request id",
			By:        []string{"linearizable", "versions"},
			File:      "gateway/write.go",
			Change:    []string{"Nonce: hawser.Nonce(*w.Key)", "Nonce: hawser.NewNonce()"},
			Workloads: []string{"register"},
		},
		{
			Name: "condition-ignored", Defect: "a save that expects another head is executed",
			By:   []string{"linearizable"},
			File: "fsm/history/dedup.go", Change: []string{"if expect != nil && *expect != a.Live {", "if expect != nil && *expect > a.Live {"},
		},
		{
			Name: "save-lost", Defect: "one save in fifty is acknowledged but not stored",
			By:   []string{"linearizable", "versions"},
			File: "fsm/history/save.go", Change: []string{"a.Head, a.Changed = rec.Number, true", "a.Head, a.Changed = rec.Number, rec.Number%50 != 0"},
		},
		{
			Name: "fence-unchecked", Defect: "a save under an ended claim is executed",
			By:   []string{"fencing"},
			File: "fsm/claim/fence.go", Change: []string{
				"if live == nil || live.Number != number {\n\t\treturn 0, fencedError(a, live), nil", "if live == nil || live.Number != number {\n\t\treturn number, nil, nil",
			},
		},
		{
			Name: "renewal-ignored", Defect: "a lease expires a TTL after it was opened, though it is renewed",
			By:   []string{"leases"},
			File: "cluster/leader/lease/table.go", Change: []string{"l.timer.due = now + l.ttl", "_ = now"},
		},
		{
			Name: "expires-early", Defect: "a lease expires a third of its TTL too early",
			By:     []string{"leases"},
			File:   "cluster/leader/lease/table.go",
			Change: []string{"l.timer.due = now + l.ttl", "l.timer.due = now + l.ttl*2/3", "timer: timer{due: now + ttl}", "timer: timer{due: now + ttl*2/3}"},
			Faults: []string{"pause-client", "kill-client"},
		},
		{
			Name: "time-not-given-again", Defect: "a new leader treats all leases as expired",
			By:   []string{"leases"},
			File: "cluster/leader/lease/table.go", Change: []string{"info.Owner, info.TTL, now)", "info.Owner, info.TTL, now-info.TTL)"},
			Faults: []string{"kill-leader", "transfers", "pause-leader"},
		},
		{
			Name: "fence-does-not-rise", Defect: "one lock grant in five reuses the previous fence",
			By:     []string{"locks", "semaphores", "watches of holds"},
			File:   "fsm/claim/acquire.go",
			Change: []string{"c.State.Grants++", "if c.State.Revision%5 != 0 || c.State.Grants == 0 {\n\t\t\tc.State.Grants++\n\t\t}"},
		},
		{
			Name: "handover-forgotten", Defect: "a handed-over claim goes to the first waiter instead of the target",
			By:   []string{"fencing"},
			File: "fsm/claim/release.go", Change: []string{"r.Holders[0].Successor = successor", "_ = successor"},
		},
		{
			Name: "open-though-claimed", Defect: "an unclaimed agent stays unfenced when it is claimed again",
			By:   []string{"fencing"},
			File: "fsm/claim/acquire.go", Change: []string{"a.Fenced, a.Changed = true, true", "a.Fenced, a.Changed = a.Fenced || a.Epoch == 1, true"},
		},
		{
			Name: "place-too-many", Defect: "a semaphore admits one holder more than its capacity",
			By:   []string{"semaphores", "watches of holds"},
			File: "fsm/claim/resource.go", Change: []string{"uint64(len(r.Holders)) < r.Capacity", "uint64(len(r.Holders)) < r.Capacity+min(r.Capacity-1, 1)"},
		},
		{
			Name: "claimed-for-two", Defect: "a request for free agents is also granted agents that have an owner",
			By:   []string{"watches of holds", "fencing"},
			File: "fsm/claim/free.go", Change: []string{
				"case a.Live == 0 || a.Busy || l.Held >= maxHolds:", "case a.Live == 0 || l.Held >= maxHolds:", "if agents++; !rec.Busy && len(free) < limit {", "if agents++; (!rec.Busy || true) && len(free) < limit {",
			},
		},
		{
			Name: "half-committed", Defect: "one transaction in five changes its first participant only",
			By:   []string{Ended, "bank"},
			File: "fsm/twophase/txn.go", Change: []string{
				"case txn.Publish:\n", "case txn.Publish:\n\t\tif t.Participant(action.Agent) == 1 && c.State.Revision%5 == 0 {\n\t\t\treturn c.discard(t, action.Agent)\n\t\t}\n",
			},
		},
		{
			Name: "transfer-done-again", Defect: "a committed transaction is begun again when it is retried",
			By:   []string{"bank"},
			File: "fsm/twophase/begin.go", Change: []string{"\tt.TxnRecord = b.newRecord(", "\tif used.commit != nil {\n\t\tused = uses{}\n\t}\n\tt.TxnRecord = b.newRecord("},
			Faults: []string{"pause-leader"}, Workloads: []string{"bank"},
		},
		{
			Name: "order-paid-again", Defect: "an id that must commit at most once commits again after its deadline",
			By:   []string{"orders commit at most once"},
			File: "fsm/twophase/begin.go", Change: []string{"\tt.TxnRecord = b.newRecord(", "\tif used.live == nil {\n\t\tused.commit = nil\n\t}\n\tt.TxnRecord = b.newRecord("},
			Faults: []string{"kill-client"}, Workloads: []string{"orders"},
		},
		{
			Name: "memory-vote-base-unchecked", Defect: "a vote in memory counts although its agent has a newer version",
			Test: "TestSettle_Model", Package: "fsm",
			File: "fsm/twophase/memory_vote.go", Change: []string{"if a.Live == v.Base && hasHash {", "if hasHash {"},
		},
		{
			Name: "memory-vote-fence-unchecked", Defect: "a vote in memory counts although its claim has ended",
			Test: "TestSettle_Model", Package: "fsm",
			File: "fsm/twophase/memory_vote.go", Change: []string{"IfUnowned: v.Fence == 0})\n", "IfUnowned: v.Fence == 0})\nif v.Fence != 0 {\nrefusal = nil\n}\n"},
		},
		{
			Name: "memory-vote-passes-lock", Defect: "a vote in memory counts although its agent has a stored yes",
			Test: "TestSettle_Model", Package: "fsm",
			File: "fsm/twophase/memory_vote.go", Change: []string{"if a.Locked || a.Open > 0 {", "if a.Open > 0 {"},
		},
		{
			Name: "settled-again", Defect: "a request that begins in the leader's memory ignores the earlier uses of its id",
			Test: "TestSettle_Model", Package: "fsm",
			File: "fsm/twophase/begin.go", Change: []string{
				"\tt.TxnRecord = b.newRecord(", "\tif used.live == nil && len(b.Arrival.Seen) > 0 {\n\t\tused = uses{}\n\t}\n\tt.TxnRecord = b.newRecord(",
			},
		},
		{
			Name: "event-left-out", Defect: "a watch occasionally drops an event",
			By:   []string{"watches"},
			File: "cluster/watch/subscription.go", Change: []string{"\t\tif s.matches(e) {\n\t\t\tevents = append(events, *e)", "\t\tif s.matches(e) && e.Number%20 != 0 {\n\t\t\tevents = append(events, *e)"},
		},
		{
			Name: "resume-off-by-one", Defect: "a watch resumes one revision too late",
			By:   []string{"watches"},
			File: "cluster/watch/subscription.go", Change: []string{"i := r.after(from)\n", "i := r.after(from + 1)\n"},
		},
		{
			Name: "failure-retried", Defect: "a node keeps running after a log error",
			By:   []string{"keeps running although a sync failed"},
			File: "cluster/consensus/failstop.go",
			Change: []string{
				"return l.fail(halt.Wrap(reason, where, fmt.Errorf(\"%s: %w\", what, err)))", "return halt.Wrap(reason, where, fmt.Errorf(\"%s: %w\", what, err))",
			},
			Faults: []string{"sync-error-one", "sync-errors-leader"},
		},
		{
			Name: "sync-dropped", Defect: "the log is written and never synced",
			By:   []string{Ended, "versions", "linearizable"},
			File: "cluster/consensus/wal.go", Change: []string{
				"func (v *trackingVFS) closeAll() error {", "type unsynced struct{ types.WritableFile }\n\nfunc (unsynced) Sync() error { return nil }\n\nfunc (v *trackingVFS) closeAll() error {",
				"\tf, err := v.VFS.Create(dir, name, size)\n\tif err == nil {\n", "\tf, err := v.VFS.Create(dir, name, size)\n\tif err == nil {\n\t\tf = unsynced{f}\n",
				"\tf, err := v.VFS.OpenWriter(dir, name)\n\tif err == nil {\n", "\tf, err := v.VFS.OpenWriter(dir, name)\n\tif err == nil {\n\t\tf = unsynced{f}\n",
			},
			Faults: []string{"power-all", "power-one"},
		},
		{
			Name: "wall-clock", Defect: "the cluster's clock follows the leader's wall clock",
			By:   []string{"machine time"},
			File: "cluster/propose/clock.go", Change: []string{"c.now, c.at = next, at\n", "c.now, c.at = unixNano(c.cfg.Wall()), at+0*time.Duration(next)\n"},
			Faults: []string{"clock-leader", "clock-one"},
		},
		{
			Name: "replica-differs", Defect: "the result of applying an entry depends on the replica's clock",
			By:   []string{Ended, "replicas are equal", "digests are equal"},
			File: "fsm/history/save.go", Change: []string{
				"import (", "import (\n\t\"time\"\n",
				"a.Versions++\n\ta.Stored", "if time.Now().UnixNano()>>10%500 == 0 {\n\t\trec.SHA[0]++\n\t}\n\ta.Versions++\n\ta.Stored",
			},
		},
		{
			Name: "message-kept", Defect: "one message in twenty stays in the inbox when it is consumed",
			By:   []string{"messages"},
			File: "fsm/inbox/inbox.go", Change: []string{"\t\tbox.count, box.bytes = box.count-1, box.bytes-m.size()\n", "\t\tif n%20 == 0 {\n\t\t\tcontinue\n\t\t}\n\t\tbox.count, box.bytes = box.count-1, box.bytes-m.size()\n"},
		},
		{
			Name: "message-lost", Defect: "one message in fifty is numbered and not stored",
			By:   []string{"messages"},
			File: "fsm/inbox/inbox.go", Change: []string{"\tbox.count++\n\tbox.bytes += m.size()\n", "\tif box.last%50 == 0 {\n\t\tc.putInbox(id, box)\n\t\treturn box.last, nil\n\t}\n\tbox.count++\n\tbox.bytes += m.size()\n"},
		},
		{
			Name: "emitted-twice", Defect: "one save in twenty sends its messages twice",
			By:   []string{"messages"},
			File: "fsm/inbox/message.go", Change: []string{"for _, e := range emit {\n\t\tm :=", "for _, e := range append(emit, emit[:len(emit)*int(1-min(rec.Number%20, 1))]...) {\n\t\tm :="},
		},
		{
			Name: "message-repeat-forgotten", Defect: "a retried message is delivered twice",
			By:   []string{"messages"},
			File: "fsm/inbox/message.go", Change: []string{
				"case s.ID.Sequence == session.sequence && digest == session.digest:\n\t\treturn c.sentBefore(s, session), nil", "case s.ID.Sequence == session.sequence && digest == session.digest && session.sequence == 0:\n\t\treturn c.sentBefore(s, session), nil",
				"case s.ID.Sequence == session.sequence:", "case s.ID.Sequence == session.sequence && digest != session.digest:",
			},
			Faults: []string{"kill-leader", "pause-leader", "unplug-leader"},
		},
		{
			Name: "effect-run-again", Defect: "an effect that is done is run again with the policy retry",
			By:   []string{Ended, "effects"},
			File: "fsm/effect/begin.go", Change: []string{
				"e.state == hawser.EffectOpen && b.Policy == hawser.OnUnknownRetry:", "e.state != hawser.EffectFailed && b.Policy == hawser.OnUnknownRetry:",
				"next.reason, next.resolved = \"\", false\n", "next.reason, next.resolved = \"\", false\n\tnext.version, next.finished, next.digest = 0, 0, hawser.Hash{}\n",
			},
		},
		{
			Name: "effect-not-asked", Defect: "an effect with an unknown outcome is run again under every policy",
			By:   []string{"effects"},
			File: "fsm/effect/begin.go", Change: []string{"e.state == hawser.EffectOpen && b.Policy == hawser.OnUnknownRetry:", "e.state == hawser.EffectOpen:"},
		},
		{
			Name: "effect-end-lost", Defect: "a save stores its version but not the effect's outcome",
			By:   []string{"effects"},
			File: "fsm/effect/finish.go", Change: []string{"func (f *Effects) Saved(ends []EffectEnd, version uint64) error {\n", "func (f *Effects) Saved(ends []EffectEnd, version uint64) error {\n\tif version%10 == 0 {\n\t\tends = nil\n\t}\n"},
		},
		{
			Name: "fork-forgets-effects", Defect: "a fork does not inherit the effects that its source began",
			By:   []string{"effects"},
			File: "fsm/effect/lineage.go", Change: []string{"if err != nil || parent == 0 {\n\t\treturn err\n\t}\n\tj := &", "if err != nil || parent >= 0 {\n\t\treturn err\n\t}\n\tj := &"},
		},
		{
			Name: "rollback-not-told", Defect: "a restore after a rollback does not report the effects after the rollback's target",
			By:   []string{"effects"},
			File: "fsm/effect/lineage.go", Change: []string{"if a.Journal == 0 {\n\t\treturn nil\n\t}\n\tj, err := c.journal(a.Journal)", "if a.Journal >= 0 {\n\t\treturn nil\n\t}\n\tj, err := c.journal(a.Journal)"},
		},
		{
			Name: "cut-of-now", Defect: "a cut records the previous version of its second agent instead of the current one",
			By:   []string{"cuts"},
			File: "fsm/cut/make.go", Change: []string{
				"rec, err := c.Record(a.ID, a.Live)", "rec, err := c.Record(a.ID, max(1, a.Live-uint64(min(i, 1))))",
				"cutAgent{a.ID.Name, a.Live}", "cutAgent{a.ID.Name, heads[i].Number}",
			},
		},
		{
			Name: "rollback-to-newest", Defect: "a rollback to a cut gives its second agent the newest version and not the one in the cut",
			By:   []string{"cuts"},
			File: "fsm/cut/rollback.go", Change: []string{"\t\tif s.problem, err = c.cutProblem(s.a, s.number); err != nil {", "\t\tif i == 1 {\n\t\t\tdefer func() { s.number = s.a.Live }()\n\t\t}\n\t\tif s.problem, err = c.cutProblem(s.a, s.number); err != nil {"},
		},
		{
			Name: "rollback-repeat-forgotten", Defect: "a retried rollback to a cut is executed again",
			By:   []string{"cuts"},
			File: "fsm/cut/rollback.go", Change: []string{"if k.rollbacks[i].nonce == q.Request.Nonce {", "if k.rollbacks[i].nonce == q.Request.Nonce && i < 0 {"},
			Faults: []string{"kill-leader", "pause-leader", "unplug-leader"}, Workloads: []string{"cuts"},
		},
		{
			Name: "archive-behind", Defect: "an archive occasionally omits an agent's newest version",
			By:   []string{"archives"},
			File: "fsm/history/export.go", Change: []string{
				"func (x *exporter) agent(ctx context.Context, id hawser.AgentID, a table.AgentRecord) error {\n", "func (x *exporter) agent(ctx context.Context, id hawser.AgentID, a table.AgentRecord) error {\n\tif a.Live > 1 && a.Versions > 1 && a.Head%3 == 0 {\n\t\ta.Head, a.Live, a.Versions = a.Head-1, a.Live-1, a.Versions-1\n\t}\n",
			},
		},
		{
			Name: "version-denied", Defect: "an existing version is occasionally not found",
			By:     []string{"versions"},
			File:   "cluster/service/restore.go",
			Change: []string{"\tversion, path, err := view.Path(agent, r.GetVersion())\n", "\tversion, path, err := view.Path(agent, r.GetVersion())\n\tif r.GetVersion() != 0 && view.Info().Revision%4 == 0 {\n\t\terr = hawser.ErrNotFound\n\t}\n"},
		},
		{
			Name: "restore-corrupt", Defect: "a restore occasionally reports an intact version as corrupt",
			By:     []string{"nothing is corrupt"},
			File:   "cluster/service/restore.go",
			Change: []string{"\terr = restore.all(path.Places[held:], held == 0, first)\n", "\terr = restore.all(path.Places[held:], held == 0, first)\n\tif first.GetHeader().GetRevision()%20 == 0 {\n\t\terr = hawser.ErrCorrupt\n\t}\n"},
		},
		{
			Name: "save-denied", Defect: "a save occasionally fails with not found",
			By:     []string{"versions"},
			File:   "cluster/service/save.go",
			Change: []string{"func (s *Service) Save(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {\n", "func (s *Service) Save(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {\n\tif n := r.GetRequest().GetNonce(); len(n) > 0 && n[0]%5 == 0 && len(r.GetAgent().GetName()) > 9 && r.GetAgent().GetName()[:9] == \"register/\" {\n\t\treturn nil, hawser.ErrNotFound\n\t}\n"},
		},
		{
			Name: "archive-stale", Defect: "a node writes an archive without confirming that it is up to date",
			By:   []string{"revisions follow real time"},
			File: "cluster/service/archive.go", Change: []string{
				"s.exportView(ctx, r)", "s.exportView(ctx, &hawserv1.ExportRequest{Read: &hawserv1.ReadOptions{Consistency: hawserv1.Consistency_CONSISTENCY_STALE}})",
			},
			Faults: []string{"pause-one", "cut-one", "slow-links"}, Workloads: []string{"archives", "register"},
		},
		{
			Name: "repeat-forgotten-by-successor", Defect: "a request that is retried after a leader change is executed again",
			By:   []string{"linearizable", "versions"},
			File: "fsm/history/dedup.go", Change: []string{
				"const dedupWindow = 64\n", "const dedupWindow = 64\n\nvar termBegan = map[uint64]uint64{}\n",
				"rec, err := c.findAttempt(a, q)\n", "rec, err := c.findAttempt(a, q)\n\tif termBegan[c.State.LeaderTerm] == 0 {\n\t\ttermBegan[c.State.LeaderTerm] = c.State.Revision\n\t}\n\tif rec != nil && uint64(rec.Revision) <= termBegan[c.State.LeaderTerm] {\n\t\trec = nil\n\t}\n",
			},
			// A restarted process would use a different reference time from the other nodes.
			Faults: []string{"pause-leader", "unplug-leader", "transfers"}, Workloads: []string{"register"},
		},
		{
			Name: "revocation-ignored", Defect: "a token stays valid after it was revoked",
			By:   []string{"identities"},
			File: "cluster/authz/guard.go", Change: []string{
				"\tg.current.Store(newPolicy(record))\n\tg.loadedAt", "\tnext := newPolicy(record)\n\tfor hash, token := range g.current.Load().tokens {\n\t\tnext.tokens[hash] = token\n\t}\n\tg.current.Store(next)\n\tg.loadedAt",
			},
			Workloads: []string{"identities"},
		},
		{
			Name: "rules-may-be-old", Defect: "a node that was paused or has just started authorizes reads with stale rules",
			File: "cluster/authz/freshness.go", Change: []string{"return c.checkLocked() || time.Since(c.leaderlessSince) < maxBehind", "return c.checkLocked() && c.leaderlessSince.After(c.lastCheck)"},
			// A resumed node catches up within milliseconds, so runs rarely read from it in time.
			Test: "TestFreshness_IsBehind",
		},
		{
			Name: "purge-damages-version", Defect: "a purge changes the hashes of the versions that it keeps, and writes valid checksums",
			Test: "TestPurge", Package: "internal/backupstore",
			File: "snapshot/without.go", Change: []string{
				"\treturn r.w.AppendEncoded(encoded)\n",
				"\tif item, _ := ParseItem(encoded); itemType(encoded[0]) == typeVersion {\n" +
					"\t\titem.(*Version).SHA256[0] ^= 1\n\t\treturn r.w.Append(item)\n\t}\n\treturn r.w.AppendEncoded(encoded)\n",
			},
		},
		{
			Name: "purge-trusts-copy", Defect: "a purge does not compare the versions that it keeps with the original",
			Test: "TestVerifyCopy_FindsEachDamagedVersion",
			File: "snapshot/verify_copy.go", Change: []string{"if !bytes.Equal(x, y) {", "if !bytes.Equal(x[:1], y[:1]) {"},
		},
		{
			Name: "purge-trusts-original", Defect: "a purge does not check the chains of the versions that equal the original's",
			Test: "TestVerifyCopy_FindsInheritedDamage",
			File: "snapshot/verify_copy.go", Change: []string{"return err == nil && p.last.size == version.Size && !hasWrongHash, nil", "return !hasWrongHash, nil"},
		},
		{
			Name: "http-loss-hidden", Defect: "the HTTP API does not notify an owner that its claim was revoked",
			Test: "TestRenew_TellsWhatWasTakenAway",
			File: "gateway/lease.go", Change: []string{"range resp.GetEnded()", "range resp.GetEnded()[:0]"},
		},
		{
			Name: "slot-behind-start", Defect: "an agent that needs only a slot waits behind the agents that wait for a rate",
			Test: "TestQueues_SlotBeforeStart", Package: "fsm",
			File: "fsm/queue/limit.go", Change: []string{"return p.topic + ratedLane", "return p.topic"},
		},
		{
			Name: "heartbeats-overtake", Defect: "raft handles heartbeats concurrently with the goroutine that runs elections",
			Test: "TestTransport_HeartbeatsDoNotRaceWithElections",
			File: "cluster/consensus/transport.go", Change: []string{
				"func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}", "func (t *transport) SetHeartbeatHandler(handle func(raft.RPC)) { t.NetworkTransport.SetHeartbeatHandler(handle) }",
			},
		},
		{
			Name: "feed-ignores-term", Defect: "a deposed leader streams the entries and the commit index of a later term",
			Test: "TestFeed_SendsNothingOfALaterTerm",
			File: "cluster/consensus/feed_send.go", Change: []string{"!f.t.receiver.SendsTo(f.id, f.term)", "false"},
		},
		{
			Name: "feed-checks-term-first", Defect: "the leader checks its term before it reads the entries to stream",
			Test: "TestFeed_SendsNothingOfALaterTerm",
			File: "cluster/consensus/feed_send.go", Change: []string{
				"!f.t.receiver.SendsTo(f.id, f.term)", "!leads",
				"req, err := f.prepare", "leads := f.t.receiver.SendsTo(f.id, f.term)\nreq, err := f.prepare",
			},
		},
		{
			Name: "feed-counts-rejection", Defect: "the leader counts entries that a follower has rejected",
			Test: "TestFeed_EndsAtARejection",
			File: "cluster/consensus/feed_run.go", Change: []string{" || !resp.Success", ""},
		},
		{
			Name: "feed-stays-open", Defect: "a rejection leaves the sender of entries blocked on its connection",
			Test: "TestFeed_EndsAtARejection",
			File: "cluster/consensus/feed_run.go", Change: []string{"_ = pipe.Close()", "sender.Wait()"},
		},
		{
			Name: "expires-by-old-term", Defect: "a lease expires on the timer of a deposed leader",
			Test: "TestEndLease_ByTheTimeOfALeader",
			File: "fsm/claim/lease.go", Change: []string{"case l.IsOpen() && e.Term != 0 && e.Term != c.State.LeaderTerm:", "case l.IsOpen() && e.Term != 0 && e.Term > c.State.LeaderTerm+1<<40:"},
		},
		{
			Name: "expires-while-open", Defect: "a lease can still be renewed while its end is being proposed",
			Test: "TestManager_RenewalsAroundTheDeadline",
			File: "cluster/leader/lease/table.go", Change: []string{"\t\t\tm.lease.state = closing\n", "\t\t\tm.lease.state = open\n"},
		},
		{
			Name: "old-key-called-unneeded", Defect: "after a key rotation, the log calls the previous key unneeded although backups need it",
			Test: "TestEncryption_LogsThatBackupsNeedThePreviousKey",
			File: "cluster/encryption.go", Change: []string{
				"log.Info(keyChanged, \"key\", e.node", "log.Info(\"the encryption key has changed; the previous key is no longer needed\", \"key\", e.node",
			},
		},
		{
			Name: "restore-compared-with-itself", Defect: "a restore checks its result by comparing the cluster with itself",
			Test: "TestRestore_DetectsEveryMissingItem",
			File: "internal/app/backupclient/compare.go", Change: []string{"sent.differences(stored)", "stored.differences(stored)"},
		},
		{
			Name: "chain-copies-its-archive", Defect: "reading a chain needs temporary space for the full archive too",
			Test: "TestOpenChain_NeedsSpaceForIncrementsOnly",
			File: "internal/backupstore/chain.go", Change: []string{
				"\t\treplay := increment.NewReplay(db, full, s)\n", `copied, _ := os.Create(filepath.Join(db.Dir(), "archive"))
					for item := range full.Encoded() {
						copied.Write(item)
					}
					copied.Close()
					replay := increment.NewReplay(db, full, s)
				`,
			},
		},
		{
			Name: "chain-keeps-old-key", Defect: "after a key rotation, the new chain contains increments with the old key",
			Test: "TestBackup_RotationDuringIncrements", Package: "cluster",
			File: "internal/backupstore/tip.go", Change: []string{"t.Secrets(keys)[:min(len(keys), 1)]", "keys"},
		},
		{
			Name: "chain-space-unchecked", Defect: "reading a chain fills the temporary directory instead of checking its space first",
			Test: "TestOpenChain_ChecksSpaceFirst",
			File: "internal/backupstore/chain_space.go", Change: []string{"if need() <= free {", "if true {"},
		},
		{
			Name: "purge-revives-messages", Defect: "a chain that a purge has partly rewritten restores messages that were consumed",
			Test: "TestReplay_PurgeRevivesNoMessage",
			File: "internal/increment/replay.go", Change: []string{"r.stale[string(rec.Key)] = true, true", "r.stale[string(rec.Key)] = true, false"},
		},
		{
			Name: "limit-shared-by-tenants", Defect: "a token for one prefix can hold the limit of another prefix, and change its rate",
			Test: "TestQueues_TenantCannotUseAnotherLimit", Package: "cluster",
			File: "cluster/authz/queue.go", Change: []string{`if scope == "" || queue.IsInScope(s.Labels, scope) {`, "if true {"},
		},
		{
			Name: "served-prefixes-unshared", Defect: "one identity can use up all served prefixes",
			Test: "TestQueues_ShareOfServedPrefixes", Package: "fsm",
			File: "fsm/queue/serve.go", Change: []string{"row); err != nil || refusal != nil {", "row); err != nil {"},
		},
		{
			Name: "metrics-name-queues", Defect: "/metrics names queues and topics without a token",
			Test: "TestMetrics_NameNoTenantWithoutFullAccess",
			File: "cluster/metrics_public.go", Change: []string{"!slices.Contains(publicLabels, l.GetName())", `l.GetName() == "agent"`},
		},
		{
			Name: "label-key-cut-at-equals", Defect: "a label whose key contains an equals sign cannot be found",
			Test: "TestLabelFilter_AcceptsEveryCharacter",
			File: "gateway/value.go", Change: []string{
				"range f.Encoded {\n", "range f.Encoded {\n\t\tkey, value, _ = strings.Cut(key+\"=\"+value, \"=\")\n",
			},
		},
		{
			Name: "log-end-unchecked", Defect: "a node whose log has lost its tail keeps running",
			By:   []string{"has lost the end of its log, but keeps running"},
			File: "cluster/consensus/logstore.go", Change: []string{
				"if at.index > last {", "if at.index > last && false {", "if at.index >= s.first {", "if at.index >= s.first && at.index <= last {",
			},
			Faults: []string{"lost-writes-one"}, Workloads: []string{"register"},
		},
	}
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/metric"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/txn"
)

var (
	five = uint64(5)

	sampleSave = &history.Save{
		Agent: hawser.AgentID{Namespace: "default", Name: "crew/a"}, Expect: &five, Instance: "i-1",
		Request: history.Request{Nonce: hawser.Nonce{1, 2}, Generation: 77, Seen: 5, Attempt: 1},
		Labels:  map[string]string{"a": "1", "b": ""}, ContentType: "application/json", Schema: "v1",
		SHA256: hawser.Hash{9}, Content: record.EncodeKeyframe([]byte("a state")), DerivedFrom: []hawser.VersionRef{sampleRef},
		Consume: []uint64{1, 300}, Emit: []inbox.Emission{{Agent: sampleRef.Agent, Labels: map[string]string{"k": "v"}, Payload: []byte("m")}, {Agent: sampleRef.Agent, Payload: []byte{}}},
		Effects: []effect.EffectEnd{{ID: "pay", Result: []byte("paid")}, {ID: "mail", Failed: true, Reason: "no such box", Result: []byte{}}},
	}
	sampleRef   = hawser.VersionRef{Agent: hawser.AgentID{Namespace: "other", Name: "b/c"}, Number: 300}
	sampleDelta = &history.Save{
		Agent: sampleSave.Agent, Size: 1000, Base: &history.Base{Number: 5, SHA256: hawser.Hash{8}},
		Content: record.Content{Kind: record.Delta, Encoding: record.Raw, Size: 1 << 20, CRC32C: 5, Parts: 8, Upload: [16]byte{6}},
	}
	sampleCommands = []Command{
		&LeaderStart{Term: 3, Node: "n1-aaaaaaaa", ClusterID: [16]byte{7}, Generation: 77},
		&LeaderStart{Term: 3, Node: "n1-aaaaaaaa", ClusterID: [16]byte{7}, Generation: 77, Reason: "r"},
		&RaiseLevel{Level: 2},
		sampleSave,
		&history.Delete{Agent: sampleSave.Agent, Request: sampleSave.Request},
		&history.Reclaim{Agent: sampleSave.Agent, Limit: 9},
		sampleDelta,
		&history.Rollback{Agent: sampleSave.Agent, Request: sampleSave.Request, Expect: &five, Number: 3, Instance: "i"},
		&history.Fork{Agent: sampleSave.Agent, Request: sampleSave.Request, Source: sampleRef.Agent, Number: 3, Instance: "i"},
		&history.Pin{Agent: sampleSave.Agent, Number: 3, Pinned: true},
		&history.Prune{Agent: sampleSave.Agent, Ranges: []history.NumberRange{{From: 1, To: 3}, {From: 300, To: 400}}, Stamp: 7},
		&history.Replace{Segment: 300, Position: 4, Stamp: 9, Content: record.EncodeKeyframe([]byte("a state"))},
		&history.Part{Upload: [16]byte{6}, Index: 300, CRC32C: 1 << 31, Data: []byte("part")},
		&history.ExpireUploads{Uploads: [][16]byte{{6}, {7}}, Before: -5},
		&history.MarkBad{Agent: sampleSave.Agent, Number: 5, SHA256: hawser.Hash{8}},
		&history.SetRetention{Namespace: "default", Prefix: "crew", Rules: &hawser.Retention{KeepLast: 300, KeepWithin: 1 << 60, KeepHourly: 1, KeepDaily: 2, KeepWeekly: 3}},
		&history.SetRetention{Namespace: "default"},
		&history.PruneTombstones{Agents: []hawser.AgentID{sampleSave.Agent, sampleRef.Agent}, Before: 1e18},
		&history.ImportStart{Archive: hawser.Hash{5}, Generation: 300, Revision: 1 << 40},
		&history.ImportItems{Archive: hawser.Hash{5}, Sequence: 300, Items: [][]byte{{1, 2}, {}, {3}}},
		&ImportWork{Archive: hawser.Hash{5}, Sequence: 300, Items: [][]byte{{1, 2}, {}, {3}}},
		&history.ImportEnd{Archive: hawser.Hash{5}, Agents: 300, Versions: 4},
		&history.ImportEnd{Archive: hawser.Hash{5}, Source: [16]byte{8}, KeepsKeys: true},
		&history.ImportAbort{Archive: hawser.Hash{5}},
		&TrimEvents{Before: 1 << 40},
		&claim.OpenLease{Lease: sampleLease, Instance: "i", TTL: time.Second, Generation: 300},
		&claim.EndLease{Lease: sampleLease, Term: 300, Rankings: []claim.Ranking{{Resource: sampleLock, Candidates: []hawser.LeaseID{{1}, {2}}}}, Generation: 301},
		&claim.Acquire{Resource: sampleLock, Lease: sampleLease, Priority: -5, Capacity: 300, NoWait: true, Generation: 301},
		&claim.Release{Resource: sampleLock, Lease: sampleLease, Token: 300, Ranking: []hawser.LeaseID{{1}}, Generation: 301},
		&claim.EndClaim{Agent: sampleRef.Agent, Epoch: 300, To: "i", Unclaim: true, Reason: "r", Generation: 301},
		&claim.Succeed{Resource: sampleLock, Token: 300, Term: 301, Ranking: []hawser.LeaseID{{1}}},
		&twophase.BeginTxn{ID: sampleTxnID, Participants: []twophase.TxnTask{{Agent: sampleSave.Agent, Payload: []byte("do")}, {Agent: sampleRef.Agent, Payload: []byte("it")}}, Manual: true, Deadline: 1e18, Generation: 300},
		&twophase.VoteTxn{ID: sampleTxnID, Agent: sampleSave.Agent, Yes: true, Fence: 1 << 40, Quiet: true, State: sampleSave, Generation: 300},
		&twophase.VoteTxn{ID: sampleTxnID, Agent: sampleSave.Agent, Reason: "no wish"},
		&twophase.DecideTxn{ID: sampleTxnID, Commit: true, Reason: "r", Generation: 300},
		&twophase.AcknowledgeTxn{ID: sampleTxnID, Agent: sampleSave.Agent, Committed: true, Fence: 1 << 40, Generation: 300},
		&twophase.ResolveTxn{ID: sampleTxnID, Agent: sampleSave.Agent, Reason: "it is gone", Generation: 300},
		&twophase.ForgetTxn{ID: sampleTxnID, Generation: 300},
		&effect.BeginEffect{ID: "pay", Agent: sampleSave.Agent, Nonce: hawser.Nonce{3}, Policy: hawser.OnUnknownSkip, Description: "d", Input: hawser.Hash{4}, Instance: "i", Fence: 1 << 40, Generation: 300},
		&effect.FinishEffect{Agent: sampleSave.Agent, End: effect.EffectEnd{ID: "pay", Result: []byte("paid")}, Fence: 1 << 40, Generation: 300},
		&effect.FinishEffect{
			Agent: sampleSave.Agent, End: effect.EffectEnd{ID: "pay", Result: []byte("pa")}, Nonce: hawser.Nonce{3},
			Piece: &effect.Piece{Offset: 300, Size: 400, SHA256: hawser.Hash{4}},
		},
		&effect.ResolveEffect{Agent: sampleSave.Agent, ID: "pay", State: hawser.EffectDone, Result: []byte("paid"), Reason: "r", Force: true, Generation: 300},
		&effect.ResolveEffect{Agent: sampleSave.Agent, ID: "pay", State: hawser.EffectDone, Result: []byte("paid"), Attempt: 300, Nonce: hawser.Nonce{3}},
		&history.RestoreJournal{
			Agent: sampleSave.Agent, From: history.RestoredFrom{Version: 300, Journal: 4}, LastMessage: 300, Generation: 300,
			Effects: []effect.Archived{{ID: "pay", State: hawser.EffectDone, Key: "k", Begun: 7, Included: true, Result: []byte{1}, Piece: &effect.Piece{Size: 2}}},
		},
		&effect.ForgetEffects{Agent: sampleSave.Agent, Version: 300, Fence: 1 << 40, Generation: 300},
		&claim.ClaimFree{Lease: sampleLease, Namespace: "n", Names: []string{"a", "crew/b"}, Generation: 300},
		&Continue{Cluster: [16]byte{8, 15: 9}},
		&Separate{Cluster: [16]byte{8, 15: 9}, NodeCluster: [16]byte{7, 15: 6}},
		&history.Remove{Agent: sampleSave.Agent, Numbers: []uint64{3, 300}},
		&history.Expire{Agent: sampleSave.Agent, Head: 300, Stamp: 7, Nonce: hawser.Nonce{5}},
		&history.SetRetention{Namespace: "default", Rules: &hawser.Retention{KeepLast: 1, ExpireAfter: 1 << 60}},
		&access.AddToken{ID: access.TokenID{1}, Hash: auth.Hash{2}, Identity: "ci", Expires: 1e18, Admin: true},
		&access.EndTokens{ID: access.TokenID{1}, Identity: "ci"},
		&access.SetRule{Identity: "ci", Role: auth.Write, Namespace: "default", Prefix: "crew"},
		&access.Enforce{On: true},
		&claim.OpenLease{Lease: sampleLease, Instance: "i", TTL: time.Second, Owner: "ci"},
		&inbox.OpenSession{Namespace: "default", Session: hawser.SessionID{1}, Instance: "i", Owner: "ci"},
		&history.Erase{Segment: 300, Stamp: 7, From: 4, To: 301, Same: []byte{1, 2}, Content: sampleDelta.Content},
		&CheckDigest{Mark: Mark{Index: 300, Digest: 1 << 63}},
		&audit.Record{Notes: []audit.Note{*sampleNote, {Action: "log in", Code: hawser.CodeUnauthenticated, Count: 300, Aside: true}}},
		&audit.Record{Facts: []audit.Fact{{Kind: hawser.MomentConditionEnded, Node: "n1", Name: "disk-slow", Since: 1e18}, {Kind: hawser.MomentWriteRefused, Agent: sampleRef.Agent, Instance: "i", Other: "o", Number: 300, Reason: "r", Count: 301, Until: 1e18}}},
		&audit.Record{Members: []audit.Member{{Node: "n1", Voter: true}, {Node: "n2"}}},
		&quota.SetLimits{Namespace: "n", Bytes: 300, Agents: 301, Versions: 302, Requests: 303, Traffic: 304, Streams: 305},
		&quota.SetLimits{Namespace: "n", Saves: 306},
		&inbox.DropMessage{Agent: sampleSave.Agent, Number: 300, Generation: 301, Reason: "r", Force: true},
		&quota.Count{Namespace: "n"},
		&queue.Claim{
			Prefix: sampleSave.Agent, Topics: []queue.Topic{{Name: "t", Max: 300, Priority: -301, Running: 302}}, Leases: []hawser.LeaseID{{1}},
			Instance: "i", Owner: "o", TTL: 303,
		},
		&stream.Append{
			Agent: sampleSave.Agent, Fence: 300, Writer: [16]byte{1}, Sequence: 301, TTL: 302, Close: true,
			Entries: []hawser.StreamEntry{{Step: "s", Attempt: "a", Values: []json.RawMessage{[]byte("1")}, Reset: true, Commit: true}},
		},
		&stream.Expire{Agents: []hawser.AgentID{sampleSave.Agent}},
		&stream.SetKey{Key: [32]byte{1}},
		&queue.Claim{Prefix: sampleSave.Agent, Topics: []queue.Topic{{Name: "t", Definition: "new", Others: []string{"old"}}}, Agent: "a"},
		&queue.Admit{Agent: sampleSave.Agent, Prefix: "p", Fence: 300, Rate: "1/301"},
		&queue.Postpone{Agent: sampleSave.Agent, Fence: 300, Delay: 301},
		&queue.AwaitInbox{Agent: sampleSave.Agent, Fence: 300, Recipient: "hub", Need: inbox.Space{Messages: 5, Bytes: 302}, Delay: 301},
		&queue.WakeSenders{Agents: []hawser.AgentID{sampleSave.Agent}},
		&claim.ReportStepError{Agent: sampleSave.Agent, Fence: 300, Text: "frozen"},
		&queue.Serve{Prefix: sampleSave.Agent, WakeLabel: "due"},
		&queue.Serve{Prefix: sampleSave.Agent, Votes: true},
		&queue.Serve{Prefix: sampleSave.Agent, Owner: "acme"},
		&history.Fork{Agent: sampleSave.Agent, Request: sampleSave.Request, Source: sampleRef.Agent, LimitScope: "runs/acme"},
		&queue.Unserve{Prefix: sampleSave.Agent},
		&queue.Backfill{Agents: []hawser.AgentID{sampleSave.Agent}, Scope: sampleSave.Agent, Serial: 300, After: sampleSave.Agent},
		&history.ReplaceFor{Agent: sampleSave.Agent, Segment: 300, Position: 301, Stamp: 302, Content: sampleSave.Content},
		&history.EraseFor{Agent: sampleSave.Agent, Segment: 300, Stamp: 301, From: 302, To: 303, Same: []byte("s"), Content: sampleSave.Content},
		&history.ResumeRetention{},
		&history.SendCreating{Agent: sampleSave.Agent, Payload: []byte("p"), From: "f", Fence: 300},
		&history.Save{
			Agent: sampleSave.Agent, Force: true, Content: sampleSave.Content,
			Emit: []inbox.Emission{{Agent: sampleSave.Agent, Payload: []byte("p")}, {Agent: sampleSave.Agent, Payload: []byte("q"), Create: true}},
		},
		&history.Save{Agent: sampleSave.Agent, Tags: &table.Tags{List: []string{"a", "b"}, Order: 7}, Content: sampleSave.Content},
		&history.Save{Agent: sampleSave.Agent, IfMissing: []string{"a", "b/c"}, Content: sampleSave.Content},
		&history.Save{Agent: sampleSave.Agent, Restored: &history.RestoredFrom{Version: 3}, Commits: [][]byte{{1, 2}}, Content: sampleSave.Content},
		&history.Save{Agent: sampleSave.Agent, IfUnowned: true, Content: sampleSave.Content},
		&history.Save{Agent: sampleSave.Agent, Fence: 300, EndLease: sampleLease, Content: sampleSave.Content},
		&alert.Set{
			Begin: []alert.Signal{{Agent: sampleSave.Agent, Kind: alert.Hang, Number: 300, Text: "t"}},
			End:   []alert.Key{{Agent: alert.Cluster, Kind: alert.Token, Number: 1e18}}, Sent: []alert.Key{{Agent: sampleRef.Agent, Kind: alert.Question}},
		},
		&metric.Observe{Agent: sampleSave.Agent, Why: "w", Far: 300, Sets: []metric.Set{{Odd: true, Values: map[string]float64{"a": -1.5, "b": 300}}}},
		&history.Delete{Agent: sampleSave.Agent, Request: sampleSave.Request, Keep: true},
		&history.Delete{Agent: sampleSave.Agent, Request: sampleSave.Request, Purge: true},
		&history.Undelete{Agent: sampleSave.Agent},
		&history.SendTagging{Agent: sampleSave.Agent, Payload: []byte("p"), Tags: []string{"a", "b"}},
		&history.Save{
			Agent: sampleSave.Agent, Tags: &table.Tags{List: []string{"a"}, Lost: []string{"b", "c"}}, RestoresTags: true, Content: sampleSave.Content,
			Emit: []inbox.Emission{{Agent: sampleRef.Agent, Payload: []byte("p")}, {Agent: sampleRef.Agent, Payload: []byte("q"), Create: true, Tags: []string{"a"}}},
		},
		&history.EmptyTrash{Agents: []hawser.AgentID{sampleSave.Agent}, Before: 9},
		&audit.SetSettings{MaxAge: time.Hour, MaxBytes: 1 << 40, Reads: true},
		&claim.SetHealth{Term: 300, Changes: []claim.HealthChange{{Agent: sampleSave.Agent, Token: 1 << 40, State: hawser.HealthUnhealthy, Reason: "r"}, {Agent: sampleRef.Agent, Token: 1}}},
		&Note{Agent: sampleSave.Agent, Kind: hawser.EventRuntimeStateBad, Number: 300, Instance: "i", Reason: "r", Generation: 301},
		&twophase.BeginTxn{ID: sampleTxnID, Participants: []twophase.TxnTask{{Agent: sampleSave.Agent, Payload: []byte("p")}}, Deadline: 1e18, Once: true},
		&twophase.BeginTxn{ID: sampleTxnID, Participants: []twophase.TxnTask{{Agent: sampleSave.Agent, Payload: []byte("p")}}, Deadline: 1e18, Deduplicate: true},
		&twophase.BeginTxn{
			ID: sampleTxnID, Participants: []twophase.TxnTask{{Agent: sampleSave.Agent, Payload: []byte("p")}}, Deadline: 1e18,
			Step: &twophase.StepCall{Agent: sampleRef.Agent, Fence: 1<<32 | 3, After: 300, Scope: table.StepScope{7}, Occurrence: 2},
		},
		&twophase.VoteTxn{ID: sampleTxnID, Agent: sampleSave.Agent, Yes: true, Attempt: 300},
		&twophase.DecideTxn{ID: sampleTxnID, Commit: true, Attempt: 300},
		&twophase.AcknowledgeTxn{ID: sampleTxnID, Agent: sampleSave.Agent, Attempt: 300},
		&twophase.AcknowledgeTxn{ID: sampleTxnID, Agent: sampleSave.Agent, IfUnowned: true},
		sampleArrived,
		&twophase.SettleTxn{Begin: sampleArrived, Votes: []twophase.MemoryVote{
			{Yes: true, Fence: 1 << 40, Base: 300, BaseHash: hawser.Hash{8}, State: sampleSave}, {Participant: 1, Yes: true},
		}},
		&twophase.SettleTxn{
			ID: sampleTxnID, Attempt: 1e15, Votes: []twophase.MemoryVote{{Participant: 2, Reason: "no wish", Base: 300}},
			Notes: []twophase.Note{{HasAgreed: true}, {Participant: 1, Failure: "f"}},
		},
		&twophase.ReportFailure{ID: sampleTxnID, Agent: sampleSave.Agent, Reason: "r", Fence: 1 << 40, Generation: 301, Attempt: 300},
		&txnlog.Configure{Namespace: "default", Keep: 1e12, MaxBytes: 1 << 40},
		&txnlog.Trim{Namespace: "default"},
		&twophase.SweepTxns{IDs: []hawser.TxnID{sampleTxnID, {Namespace: "n", ID: "u"}}},
		&inbox.OpenSession{Namespace: "default", Session: hawser.SessionID{1}, Instance: "i", Deadline: 1e18, Generation: 300},
		&inbox.CloseSession{Namespace: "default", Session: hawser.SessionID{1}, Generation: 300},
		&inbox.EvictSessions{Namespace: "default", Owner: "ci", Sessions: []hawser.SessionID{{1}, {2}}},
		&twophase.AcknowledgeUndo{ID: hawser.TxnID{Namespace: "default", ID: "t"}, Decided: 1e18, Revision: 300, Reason: "r"},
		&twophase.PermitCommit{ID: hawser.TxnID{Namespace: "default", ID: "t"}, Decided: 1e18, Revision: 300, Reason: "r"},
		&inbox.ExpireSessions{Sessions: []inbox.SessionRef{{Namespace: "default", Session: hawser.SessionID{1}}, {Namespace: "other", Session: hawser.SessionID{2}}}},
		&cut.MakeCut{Name: sampleRef.Agent, Agents: []string{"a", "b/c"}, Label: "l", Generation: 301},
		&cut.MakeCut{Name: sampleRef.Agent, ByPrefix: true, Prefix: "crew/"},
		&cut.RollbackCut{Cut: sampleRef.Agent, Revision: 300, Request: sampleSave.Request, LeaveOut: true, Instance: "i", Reason: "r"},
		&cut.DeleteCut{Cut: sampleRef.Agent, Revision: 300, Generation: 301},
		&history.SaveAll{Saves: []*history.Save{sampleSave, sampleDelta}},
		&inbox.SendMessage{Agent: sampleRef.Agent, ID: hawser.MessageID{Session: hawser.SessionID{1}, Sequence: 300}, Labels: map[string]string{"k": "v"}, Payload: []byte("m"), Generation: 300},
		&inbox.SendMessage{Agent: sampleRef.Agent, ID: hawser.MessageID{Session: hawser.SessionID{1}, Sequence: 300}, Payload: []byte("m"), From: "a/b", Fence: 300},
		&inbox.SendMessage{Agent: sampleRef.Agent, ID: hawser.MessageID{Session: hawser.SessionID{1}, Sequence: 1}, Payload: []byte("m"), From: "a/b", Timeout: 1e10, TimedOut: true},
	}
	sampleArrived = &twophase.BeginTxn{
		ID: sampleTxnID, Participants: []twophase.TxnTask{{Agent: sampleSave.Agent, Payload: []byte("p")}}, Deadline: 1e18,
		Arrival: twophase.Arrival{Attempt: 1e15, InMemory: 1, Seen: []uint64{300}},
	}
	sampleTxn = &table.TxnRecord{
		ID: sampleTxnID, Manual: true, Begun: 1e18, Deadline: 1e18 + 1e10, State: hawser.TxnCommitted, Decided: 1e18 + 1,
		Participants: []txn.Participant{
			{Agent: sampleSave.Agent, Vote: hawser.VoteYes, Epoch: 300, Digest: hawser.Hash{7}, Reason: "it is gone", Acknowledged: true, Resolved: true},
			{Agent: hawser.AgentID{Namespace: "default", Name: "b"}, Vote: hawser.VoteYes, Quiet: true, Acknowledged: true},
		},
		Digest: hawser.Hash{8}, BegunRev: 301, DecidedRev: 302, Versions: []uint64{303, 0},
	}
	sampleTxnID    = hawser.TxnID{Namespace: "default", ID: "t-1"}
	sampleLease    = hawser.LeaseID{1, 2, 3}
	sampleLock     = hawser.Resource{Kind: hawser.ResourceLock, Name: sampleRef.Agent}
	sampleResource = claim.ResourceRecord{Capacity: 300, Waiting: 301, Sequence: 302, Front: claim.Turn{Priority: -1, Sequence: 303}, Holders: []claim.Holder{
		{Lease: sampleLease, Instance: "i", TTL: 1e9, Number: 304, Since: 1e18, Ended: "e", Successor: hawser.LeaseID{9}}, {},
	}}
	sampleLeaseRecord = claim.LeaseRecord{Instance: "i", TTL: 1e9, Opened: 1e18, Held: 300, Ended: "e"}
	sampleChain       = &table.VersionRecord{
		Number: 6, Kind: hawser.RequestSave, State: hawser.VersionLive, Nonce: hawser.Nonce{1}, Expect: &five, SHA: hawser.Hash{2},
		Size: 10, Stored: 9, Parent: 5, Epoch: 1, Created: 1e18, Revision: 40, Segment: 12, Position: 3,
		Instance: "i", ContentType: "c", Schema: "s", Labels: map[string]string{"k": "v"},
		Pinned: true, Cuts: 3, Origin: sampleRef, Derived: []hawser.VersionRef{sampleRef, sampleRef}, Txn: "t-1",
		Moved: []byte("0123456789abcdef"),
	}
	sampleEvents = []hawser.Event{
		{Kind: hawser.EventVersionSaved, Name: sampleRef.Agent, Number: 300, Size: 1 << 40, Token: 1 << 60, Instance: "i"},
		{Kind: hawser.EventClaimEnded, Name: sampleRef.Agent, Last: 4, Reason: "why", Lease: hawser.LeaseID{4}},
		{Kind: hawser.EventEffectDone, Name: sampleRef.Agent, Number: 5, Effect: "pay"},
		{Kind: hawser.EventTxnAborted, Name: sampleRef.Agent, Reason: "why", Txn: "t-1"},
	}
)

var sampleNote = &audit.Note{
	Identity: "ci", Proof: "token", Address: "10.0.0.7", Instance: "i", Node: "n", Action: "remove versions",
	Subject: hawser.AgentID{Namespace: "default", Name: "crew/a"}, Versions: []audit.Range{{First: 3, Last: 300}}, Detail: "d",
}

func encodeBatch(commands ...Command) []byte {
	var encoded [][]byte
	for _, c := range commands {
		encoded = append(encoded, AppendCommand(nil, c))
	}
	return AppendBatch(nil, BatchID{1, 2, 3}, -5, encoded)
}

// Every command survives a round trip through a batch.
func TestBatch_RoundTrip(t *testing.T) {
	b, err := DecodeBatch(encodeBatch(sampleCommands...))
	if err != nil {
		t.Fatal(err)
	}
	want := Batch{ID: BatchID{1, 2, 3}, Time: -5, Commands: sampleCommands}
	if !reflect.DeepEqual(b, want) {
		t.Fatalf("got %+v", b)
	}
	kinds := map[commandKind]bool{}
	for _, c := range sampleCommands {
		kinds[kindOf(c)] = true
	}
	if len(kinds) != len(commandTypes)-1 {
		t.Fatal("a kind of command is missing in the sample")
	}
}

// The error for a state or log entry from an unreleased build names the unreleased format as the
// cause.
func TestFormats_OfEarlierBuilds(t *testing.T) {
	stateErr := checkFormat([]byte{1, 1, 0}, MaxLevel)
	eventless := checkFormat([]byte{2, 1, 0}, MaxLevel)
	txnless := checkFormat([]byte{3, 1, 0}, MaxLevel)
	_, batchErr := DecodeBatch([]byte{1, 0})
	_, lastBatchErr := DecodeBatch([]byte{3, 0})
	for _, err := range []error{stateErr, eventless, txnless, batchErr, lastBatchErr} {
		h, ok := errors.AsType[*halt.Error](err)
		if !ok || h.Reason != halt.Level || !strings.Contains(err.Error(), "earlier development build") {
			t.Error(err)
		}
	}
}

// A truncated or extended batch is rejected.
func TestDecodeBatch_RejectsWrongLength(t *testing.T) {
	data := encodeBatch(sampleCommands...)
	for n := range data {
		if b, err := DecodeBatch(data[:n]); err == nil {
			t.Fatalf("cut to %d of %d bytes: %+v", n, len(data), b)
		}
	}
	if _, err := DecodeBatch(append(data, 0)); err == nil {
		t.Fatal("a byte more was taken")
	}
}

// DecodeBatch never panics, and a decoded batch encodes to the same bytes, so that each command has
// one encoding.
func FuzzDecodeBatch(f *testing.F) {
	f.Add(encodeBatch(sampleCommands...))
	f.Add(encodeBatch())
	f.Add([]byte{batchFormat})
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := DecodeBatch(data)
		if err != nil {
			return
		}
		var encoded [][]byte
		for _, c := range b.Commands {
			encoded = append(encoded, AppendCommand(nil, c))
		}
		if got := AppendBatch(nil, b.ID, b.Time, encoded); !bytes.Equal(got, data) {
			t.Fatalf("decoded from %x\nencodes to %x", data, got)
		}
	})
}

// recode decodes and encodes a record.
func recode[T any, P interface {
	*T
	table.Record
}](data []byte) ([]byte, error) {
	r, err := table.Parse[T, P](data)
	if err != nil {
		return nil, err
	}
	return table.Encode(nil, P(r)), nil
}

// Decoding a stored value never panics, and the result encodes to the same bytes.
func FuzzStored(f *testing.F) {
	a := table.AgentRecord{Head: 9, Live: 8, Floor: 7, Cleared: 3, Oldest: 8, Stubs: 8, MissingUpTo: 3, Versions: 1, Stored: 20, Pins: 1, Created: 1e18, Deleted: 1e17, Epoch: 2, Queued: 300, Turn: 301, Open: 302, Locked: true}
	s := table.State{Level: 1, Cluster: [16]byte{7}, Generation: 77, Revision: 5, Time: 1e18, Agents: 4, LeaderTerm: 3, LeaderNode: "n", Segments: 11, Retention: 300, Staged: 1 << 20, Trimmed: 301, Events: 302}
	m := Meta{Index: 9, Term: 2}
	if _, err := table.Parse[table.AgentRecord](table.Encode(nil, &a)); err != nil {
		f.Fatal("the sample of an agent is none")
	}
	if _, err := table.ParseTxn(table.Encode(nil, sampleTxn)); err != nil {
		f.Fatal("the sample of a transaction is none: ", err)
	}
	f.Add(table.Encode(nil, &a))
	f.Add(table.Encode(nil, sampleChain))
	f.Add(table.Encode(nil, &s))
	f.Add(table.Encode(nil, &progress{Meta: m, Applied: Mark{9, 1 << 60}, Checked: Mark{7, 3}}))
	f.Add(table.Encode(nil, &progress{Meta: m, state: table.State{Level: table.Level3, Revision: 9}}))
	f.Add(table.Encode(nil, &table.FloorRecord{Number: 300, Epoch: 2}))
	f.Add(table.Encode(nil, &sampleResource))
	f.Add(table.Encode(nil, &sampleLeaseRecord))
	f.Add(table.Encode(nil, &claim.HoldRecord{Queued: true, Turn: claim.Turn{Priority: -7, Sequence: 300}}))
	f.Add(table.Encode(nil, &claim.HoldRecord{}))
	f.Add(table.Encode(nil, &table.EventsRecord{Time: 1e18, Events: sampleEvents}))
	f.Add(table.Encode(nil, sampleTxn))
	arrived, rolledBack := *sampleTxn, a
	arrived.Attempt = 1e15
	rolledBack.CutVersion = 8
	f.Add(table.Encode(nil, &arrived))
	f.Add(table.Encode(nil, &rolledBack))
	f.Add(table.Encode(nil, &table.StagedVote{Txn: "t-1", Version: sampleChain}))
	f.Add(table.Encode(nil, &table.StagedVote{Txn: "t-1"}))
	f.Fuzz(func(t *testing.T, data []byte) {
		check := func(what string, got []byte) {
			if !bytes.Equal(got, data) {
				t.Fatalf("%s decoded from %x\nencodes to %x", what, data, got)
			}
		}
		for what, recode := range map[string]func([]byte) ([]byte, error){
			"agent": recode[table.AgentRecord], "version": recode[table.VersionRecord], "state": recode[table.State], "progress": recode[progress],
			"floor": recode[table.FloorRecord], "events": recode[table.EventsRecord], "resource": recode[claim.ResourceRecord],
			"lease": recode[claim.LeaseRecord], "transaction": recode[table.TxnRecord], "staged vote": recode[table.StagedVote],
			"hold": recode[claim.HoldRecord],
		} {
			if got, err := recode(data); err == nil {
				check(what, got)
			}
		}
		if id, ok := table.SplitAgentKey(data); ok && table.ValidAgent(id) {
			check("key", table.AgentKey(nil, data[0], id))
		}
	})
}

// An agent's version keys sort newest first, and never interleave with those of an agent whose name
// has the same prefix.
func TestKeys_Order(t *testing.T) {
	short, long := hawser.AgentID{Namespace: "n", Name: "a"}, hawser.AgentID{Namespace: "n", Name: "a/b"}
	ordered := [][]byte{
		table.VersionKey(nil, short, 1<<40), table.VersionKey(nil, short, 300), table.VersionKey(nil, short, 2), table.VersionKey(nil, short, 1), table.VersionKey(nil, short, 0),
		table.VersionKey(nil, long, 9), table.VersionKey(nil, long, 1),
	}
	for i := range ordered[1:] {
		if bytes.Compare(ordered[i], ordered[i+1]) >= 0 {
			t.Errorf("key %d is not below key %d", i, i+1)
		}
	}
}

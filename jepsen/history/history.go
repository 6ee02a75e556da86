// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package history records the requests of a cluster's clients, with their responses and times, as a
// file of JSON lines that checkers read.
//
// Times come from the machine's monotonic clock and count from the start of the run. That also
// holds for separate processes that report to one recorder, so the recorded order is the real
// order.
package history

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hawserdb/hawser"
)

// Outcome is the result of an operation, as far as its client knows.
type Outcome string

const (
	// OK means that the operation was executed.
	OK Outcome = "ok"
	// Failed means that the operation was not executed, and never will be.
	Failed Outcome = "fail"
	// Unknown means that the operation may have been executed or may be executed later, at most
	// once.
	Unknown Outcome = "info"
)

// Corrupt is the prefix of Op.Error for any operation that encountered corruption.
const Corrupt = "CORRUPT: "

// Kind is the type of an operation.
type Kind string

const (
	// Save saves Value as the next version. Version and Revision identify the result.
	Save Kind = "save"
	// Rollback copies version Number, whose content is Value, to a new version.
	Rollback Kind = "rollback"
	// Delete deletes the agent and all its versions if its head is Expect. The delete consumes the
	// next version number.
	Delete Kind = "delete"
	// Remove removes version Number, which is not the head.
	Remove Kind = "remove"
	// Restore reads version Number, or the head if Number is 0. It sets Value, Version and
	// Revision.
	Restore Kind = "restore"
	// Own records that a client held the claim or lock Agent with Epoch from Call to Return. It is
	// Unknown if the client's process was killed.
	Own Kind = "own"
	// Transfer moves money between the accounts listed in Agents. Numbers lists the versions that
	// it created. Value is the transaction ID, which retries share. A failed transfer was either
	// aborted, with a Reason, or never begun. After an abort, Key is the cause, To is the account that
	// voted no, and Values lists the accounts that voted yes.
	Transfer Kind = "transfer"
	// Order is one call that pays the amount Sum under the transaction ID Value. If the call received a
	// decision, Revision is that decision's revision, and Number its attempt. Reason is the error's reason.
	Order Kind = "order"
	// Vote is a call of Prepare for Agent, with the change Sum of the transaction Value. It got version Number,
	// whose SHA-256 is Base. A yes staged a state whose SHA-256 is Key, and a no has the outcome Failed.
	Vote Kind = "vote"
	// Lookup reads the transaction Value. Reason is its state, or "" if it was not found.
	Lookup Kind = "lookup"
	// Hold is a call of Prepare that reserves the change Sum of the account To under Key in an external
	// ledger. Value is the transaction ID, and Epoch is the epoch of the account's claim.
	Hold Kind = "hold"
	// Book is a call of Commit that books the holds under Key.
	Book Kind = "book"
	// Free is a call of Rollback that frees the holds under Key. Epoch is that of the claim of the account
	// To, or 0 if Prepare has not run under that claim.
	Free Kind = "free"
	// Balance reads the balance Sum of an account, after the last write of the run.
	Balance Kind = "balance"
	// Total reads all accounts at one revision. Numbers holds the versions that it read, and Sum is
	// the total of their balances.
	Total Kind = "total"
	// Renew opens or renews the lease Value. The outcome OK means that the leader of Term confirmed
	// the renewal.
	Renew Kind = "renew"
	// Granted is a watch event: the claim or lock Agent was granted with Epoch to the lease Value
	// of the instance To.
	Granted Kind = "granted"
	// Ended is a watch event: the claim or lock Agent ended, for Reason.
	Ended Kind = "ended"
	// Write writes Value to the external resource that is guarded by the lock Agent, with Epoch as
	// the fencing token. The operation fails if the resource refuses the write.
	Write Kind = "write"
	// Decision records whether the external resource accepted or refused a write, as reported by
	// the resource itself.
	Decision Kind = "judged"
	// Send sends the message Value to the agent; Version is its number in the inbox.
	Send Kind = "send"
	// Receive reads the oldest pending messages in the agent's inbox into Values and Numbers. If
	// Revision is set, they are a snapshot at that revision; otherwise they were received as they
	// arrived.
	Receive Kind = "receive"
	// Handle consumes the message Value with a save, in a state that expects the message Number.
	Handle Kind = "handle"
	// Left reads all pending messages in the agent's inbox, after the last write of the run.
	Left Kind = "left"
	// Run begins Effect, runs it with Key if the cluster permits, and records its result. Value is
	// the result that it received or recorded.
	Run Kind = "run"
	// Begin begins and runs an effect like Run, but does not record the result. A later save
	// records it.
	Begin Kind = "begin"
	// Finish records Value as the result of an effect.
	Finish Kind = "finish"
	// Pay is a request to the payment server with the idempotency key Key. Value is the receipt, or
	// "" if the server refused the payment.
	Pay Kind = "pay"
	// Journal reads an effect's journal entry after the last write of the run. Value is the
	// effect's result, or "" if the effect is unfinished. Number counts how often the effect was
	// begun.
	Journal Kind = "journal"
	// Fork creates the agent from the head of Agents[0].
	Fork Kind = "fork"
	// SaveAll saves Value for all of Agents.
	SaveAll Kind = "save all"
	// Heads reads the head versions of Agents at one revision into Numbers.
	Heads Kind = "heads"
	// Cut creates the cut named Value, which contains the versions Numbers of Agents.
	Cut Kind = "cut"
	// ShowCut reads the cut named Value. Revision is the revision of the cut.
	ShowCut Kind = "show cut"
	// RollbackTo rolls Agents back to the cut Value, and creates their versions Numbers.
	RollbackTo Kind = "roll back to"
	// Archive writes all agents under the prefix Agent to a file, as of Revision. Value is the name
	// of the archive.
	Archive Kind = "archive"
	// Unarchive reads version Number of Agents[0] from an archive, and saves it to Agent as the
	// version after Expect.
	Unarchive Kind = "restore from an archive"
	// HandOver transfers the agent's claim to the instance To, which was waiting under Lease. Value
	// is the suffix of the reason that watchers receive.
	HandOver Kind = "hand over"
	// Unclaim ends the agent's claim, if any, and allows saves without a claim. Value is the suffix
	// of the reason that watchers receive.
	Unclaim Kind = "unclaim"
	// Grant gives the identity As permission to use Agent.
	Grant Kind = "grant"
	// Revoke withdraws the permission of the identity As.
	Revoke Kind = "revoke"
	// Saw records that a watch by the identity As received the version created at Revision.
	Saw Kind = "saw"
	// Step records a stored version of a served agent, at the end of the run. Reason is the cause of
	// the step that saved the version, and Value is the message that the step consumed. The step sent
	// the messages Values to Agents. Number is the wake time in Unix milliseconds, or 0.
	Step Kind = "step"
	// Limit records a stored Version that gave its agent the limit key Key. Number agents with that key
	// may be claimed at once, or any number if Number is 0. Their claims must be at least TTL apart.
	// Reason is "" for the key's first limit, and otherwise names the way in which the limit changed.
	// Value is the agent's topic.
	Limit Kind = "limit"
	// Stream appends Number chunks for each of the attempts in Values to the agent's output stream.
	Stream Kind = "stream"
	// Streamed records that the reader To received the event Number of the agent's stream. Reason is
	// the event's type, Key its step, Value its value, and Version the version of a commit.
	Streamed Kind = "streamed"
	// Turn records a stored Version whose step streamed Number chunks as the attempt Value.
	Turn Kind = "turn"
	// Dropped records that a full stream or disk made the attempt Value continue without streaming.
	Dropped Kind = "dropped"
	// Tagged compares a result that depends on tags, Values, with the expected result, Agents. Reason
	// describes the query or the write.
	Tagged Kind = "tagged"
	// Begun records that the process of Node started, or resumed after a long pause.
	Begun Kind = "begun"
	// Aged records that the namespace began with floors. New agents number their versions above Version, and
	// their messages above Number.
	Aged Kind = "aged"
	// FirstSave is the first save of a name that no other operation uses. Version is the highest number that the
	// name showed before the save, and Numbers holds the results of the save and of its retry.
	FirstSave Kind = "first-save"
	// Semaphore declares how many clients may hold a lock at once. Agent is the lock's name, and
	// Number is the limit. Without such an operation, the limit is one.
	Semaphore Kind = "semaphore"
	// WrongClock records that the wall clock of Node was wrong from Call to Return.
	WrongClock Kind = "wrong clock"
)

// Op is one operation of a client.
type Op struct {
	Client int    `json:"client"`
	Kind   Kind   `json:"kind"`
	Agent  string `json:"agent,omitempty"`
	// Number is the requested version, or 0 for the head.
	Number uint64 `json:"number,omitempty"`
	// Expect is the head that a conditional write requires, or nil.
	Expect *uint64 `json:"expect,omitempty"`
	// Value represents the content. It is unique to each save.
	Value string `json:"value,omitempty"`
	// Version is the version that was created or read. For a read, 0 means not found.
	Version uint64 `json:"version,omitempty"`
	// Revision is the revision of a write, or the revision that a read reflects. For a delete,
	// handover or unclaim, it is the revision of the response.
	Revision uint64 `json:"revision,omitempty"`
	// Machine is the time of a save, grant or end on the cluster's clock, in Unix nanoseconds.
	Machine int64 `json:"machine,omitempty"`
	// Sent is the time on the same clock at which the message that a step consumed was sent.
	Sent int64 `json:"sent,omitempty"`
	// Stale is true if the read may return old data. The data must still be at least as new as the
	// revision Least.
	Stale bool   `json:"stale,omitempty"`
	Least uint64 `json:"least,omitempty"`
	// Conflict is true if the operation failed because the head was Version instead of Expect.
	Conflict bool `json:"conflict,omitempty"`
	// Epoch is the epoch of the claim that the operation used, or 0.
	Epoch uint64 `json:"epoch,omitempty"`
	// Deposed is true if the claim had already been released, so the operation must be refused.
	Deposed bool `json:"deposed,omitempty"`
	// To is the instance that receives a claim or lock by grant or handover. Lease is the lease
	// with which that instance was waiting.
	To    string `json:"to,omitempty"`
	Lease string `json:"lease,omitempty"`
	// Sure is the last time at which the client was certain of its ownership, or 0 if it never was.
	Sure time.Duration `json:"sure,omitempty"`
	// Paused is true if the client was suspended for a while, and could not notice a loss of
	// ownership.
	Paused bool `json:"paused,omitempty"`
	// TTL is the lease's TTL, and Term the Raft term of the response.
	TTL    time.Duration `json:"ttl,omitempty"`
	Term   uint64        `json:"term,omitempty"`
	Reason string        `json:"reason,omitempty"`
	// Agents lists the participating agents, and Sum is their total balance. Txns lists the
	// transactions that created the states that were read.
	Agents []string `json:"agents,omitempty"`
	Sum    int      `json:"sum,omitempty"`
	Txns   []string `json:"txns,omitempty"`
	// Once is true if the transaction may commit at most once. Repeated is true if the call returned the
	// commit of another call.
	Once     bool `json:"once,omitempty"`
	Repeated bool `json:"repeated,omitempty"`
	// Refused is true if a transaction was aborted, and the client does not consider that transient.
	Refused bool `json:"refused,omitempty"`
	// Attempt is the attempt of a transaction. Base is the SHA-256 of the state on which a vote rests.
	// InMemory is true if the voter has not asked for a stored vote.
	Attempt  uint64 `json:"attempt,omitempty"`
	Base     string `json:"base,omitempty"`
	InMemory bool   `json:"in_memory,omitempty"`
	// Effect is the ID of an effect. If a save records the effect's result, the result is
	// Values[0]. Key is the key with which the effect ran, or "" if it did not run.
	Effect string `json:"effect,omitempty"`
	Key    string `json:"key,omitempty"`
	// Values holds the messages that an operation read, or that a save consumes. A save that
	// consumes messages also sends its own Value as a message to the agents in Agents. For a
	// restore, Values holds pairs of effect ID and result. Numbers holds the inbox positions of the
	// messages or, for an operation on several agents, the version number of each agent in Agents.
	Values  []string `json:"values,omitempty"`
	Numbers []uint64 `json:"numbers,omitempty"`

	// As is the calling identity, or "" for an administrator. Node is the only node that the client
	// contacted. Led is true if the responding node knew a leader.
	As   string `json:"as,omitempty"`
	Node string `json:"node,omitempty"`
	Led  bool   `json:"led,omitempty"`

	Call    time.Duration `json:"call"`
	Return  time.Duration `json:"return,omitempty"`
	Outcome Outcome       `json:"outcome"`
	Error   string        `json:"error,omitempty"`
	// Code is the error code of a save, restore or transaction.
	Code hawser.Code `json:"code,omitempty"`
}

// Writes reports whether the operation creates a revision.
func (op Op) Writes() bool { return slices.Contains(writes, op.Kind) }

// MakesVersion reports whether the operation creates Version of Agent with the content Value.
func (op Op) MakesVersion() bool { return op.Kind == Save || op.Kind == Rollback }

var writes = []Kind{Save, Rollback, Send, Fork, SaveAll, Cut, RollbackTo, Unarchive}

// Recorder records operations. It is safe for concurrent use.
type Recorder struct {
	clock func() time.Duration
	begin time.Duration // the reading of clock at the start of the run

	values atomic.Int64

	mu     sync.Mutex
	ops    []Op
	open   map[*Op]int64 // sequence numbers of unfinished operations
	begun  int64
	closed bool
	file   *os.File
	out    *bufio.Writer
	notes  *json.Encoder // set if this recorder reports to a parent process
	err    error
}

// Create returns a Recorder that also writes to a new file.
func Create(path string) (*Recorder, error) { return CreateWith(path, machineTime) }

// CreateWith is like Create, but uses the given clock, which must be monotonic.
func CreateWith(path string, clock func() time.Duration) (*Recorder, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	return &Recorder{clock: clock, begin: clock(), open: map[*Op]int64{}, file: f, out: bufio.NewWriter(f)}, nil
}

// machineTime reads the monotonic clock that all processes on the machine share.
func machineTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(fmt.Sprintf("history: the machine's monotonic clock: %v", err))
	}
	return time.Duration(t.Nano())
}

// Now returns the time since the start of the run.
func (r *Recorder) Now() time.Duration { return r.clock() - r.begin }

// Began returns the wall-clock time of the start of the run.
func (r *Recorder) Began() time.Time { return time.Now().Add(-r.Now()) }

// Next returns a unique number.
func (r *Recorder) Next() int64 { return r.values.Add(1) }

// Begin records that op is about to be sent. The caller sets the result on the returned Op and
// passes it to End.
func (r *Recorder) Begin(op Op) *Op {
	op.Call, op.Outcome = r.Now(), Unknown
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begun++
	r.open[&op] = r.begun
	r.noteLocked(note{Number: r.begun, Begun: true, Op: op})
	return &op
}

// End records that op was answered or abandoned.
func (r *Recorder) End(op *Op) {
	op.Return = r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	number, ok := r.open[op]
	if !ok {
		return // the recorder is already closed
	}
	delete(r.open, op)
	if r.noteLocked(note{Number: number, Op: *op}); r.notes == nil {
		r.writeLocked(*op)
	}
}

// Record records an observation that has no duration, at the current time.
func (r *Recorder) Record(op Op) {
	op.Call, op.Return = r.Now(), 0
	r.Add(op)
}

// Add records a finished operation. Return defaults to Call.
func (r *Recorder) Add(op Op) {
	op.Return = max(op.Return, op.Call)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.noteLocked(note{Op: op}); r.notes == nil {
		r.writeLocked(op)
	}
}

func (r *Recorder) writeLocked(op Op) {
	if r.closed {
		return
	}
	r.ops = append(r.ops, op)
	line, err := json.Marshal(op)
	if err == nil {
		_, err = r.out.Write(append(line, '\n'))
	}
	r.err = errors.Join(r.err, err)
}

// Count returns the number of operations that have ended.
func (r *Recorder) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ops)
}

// Ended returns the operations that have ended.
func (r *Recorder) Ended() []Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.ops)
}

// Close closes the file and returns all operations, ordered by call time. Unfinished operations are
// Unknown. Later operations are not recorded.
func (r *Recorder) Close() ([]Op, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for op := range r.open {
		r.writeLocked(*op)
	}
	r.open, r.closed = map[*Op]int64{}, true
	err := errors.Join(r.err, r.out.Flush(), r.file.Close())
	slices.SortStableFunc(r.ops, func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
	return r.ops, err
}

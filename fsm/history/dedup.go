// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// dedupWindow is the number of an agent's newest versions among which a retried request is
// recognized. The records of these versions are kept even if their content is removed. The value is
// part of [table.Level1] and must not change.
const dedupWindow = 64

// Request makes a mutating command safe to retry. All fields except Attempt are fixed at the first
// attempt.
type Request struct {
	Nonce hawser.Nonce
	// Generation is the generation that the client knew, or 0.
	Generation uint64
	// Seen is the agent's highest version number that the client knew before the first attempt.
	Seen uint64
	// Attempt is 0 for the first attempt.
	Attempt uint32
}

// Fields implements [table.Record].
func (q *Request) Fields(f *table.Fields) {
	f.Raw(q.Nonce[:])
	f.Uint(&q.Generation, &q.Seen)
	f.Uint32(&q.Attempt)
}

// begin runs the checks for a command that creates a version, and returns the agent. If the command
// must not be executed, done is true, and res and err are its outcome. It checks, in this order:
// the cluster generation, whether the request is a retry, request expiry, the fence, that no
// transaction locks the agent, and the expected version.
func (c Histories) begin(
	id hawser.AgentID, kind hawser.RequestKind, q Request, by claim.Authority, expect *uint64, same func(*table.VersionRecord) bool,
) (a *table.Agent, res table.Result, done bool, err error) {
	if g := q.Generation; g != 0 && g != c.State.Generation {
		res, err = c.Refuse(table.WrongGeneration(kind.String(), id, g, c.State.Generation))
		return nil, res, true, err
	}
	if a, err = c.Agent(id); err != nil {
		return nil, table.Result{}, true, err
	}
	if res, done, err = c.deduplicate(a, kind, q, expect, same); done {
		return nil, res, true, err
	}
	var refusal error
	if a.WriteEpoch, refusal, err = c.Authorise(kind.String(), a, by); err != nil {
		return nil, table.Result{}, true, err
	}
	if refusal != nil {
		res, err = c.Refuse(refusal)
		return nil, res, true, err
	}
	if refusal, err = c.checkLock(a); err != nil {
		return nil, table.Result{}, true, err
	}
	if refusal != nil {
		res, err = c.Refuse(refusal)
		return nil, res, true, err
	}
	if expect != nil && *expect != a.Live {
		res, err = c.Conflict(a, expect)
		return nil, res, true, err
	}
	return a, table.Result{}, false, nil
}

// checkLock refuses to write to an agent that has voted yes in a transaction, until the decision.
func (c Histories) checkLock(a *table.Agent) (refusal, err error) {
	if !a.Locked {
		return nil, nil
	}
	staged, err := c.StagedBy(a.ID)
	if err != nil {
		return nil, err
	}
	id := hawser.TxnID{Namespace: a.ID.Namespace, ID: staged.Txn}
	t, err := c.Txn(id)
	if err == nil && t == nil {
		err = table.Damaged("transaction "+id.String(), table.ErrMalformed)
	}
	if err != nil {
		return nil, err
	}
	return &hawser.TxnLockedError{Agent: a.ID, Txn: id, Deadline: table.Unix(t.Deadline)}, nil
}

// deduplicate searches for an earlier attempt of the same request. done is true if the command must
// not be executed, because an earlier attempt was found or the request is too old to search for.
// same, if not nil, reports whether a record has the request's content.
//
// deduplicate also rejects a request whose Seen is above the head. The search covers only numbers
// above Seen, so a retry of such a request would be executed twice. A delete is exempt, because
// Seen is its condition.
func (c Histories) deduplicate(
	a *table.Agent, kind hawser.RequestKind, q Request, expect *uint64, same func(*table.VersionRecord) bool,
) (res table.Result, done bool, err error) {
	rec, err := c.findAttempt(a, q)
	if err != nil {
		return table.Result{}, true, err
	}
	switch {
	case rec != nil && (!matchesRequest(rec, kind, expect) || same != nil && !same(rec)):
		res, err = c.Refuse(mismatch(kind.String(), a.ID, rec.Number))
		return res, true, err
	case rec != nil:
		res = table.Result{Number: rec.Number, Repeated: true, Revision: rec.Revision, Time: table.Unix(c.State.Time)}
		if kind.MakesVersion() {
			res.Version = visible(a.ID, a.Floor, rec)
		}
		if res.Version.State == hawser.VersionLive {
			res.Chain, err = c.ChainOf(rec)
		}
		return res, true, err
	case q.Seen > a.Head && kind.MakesVersion() && (expect == nil || *expect == a.Live):
		res, err = c.Refuse(errSeenAhead(kind.String(), a.ID, q.Seen, a.Head))
		return res, true, err
	case !isExpired(&a.AgentRecord, q):
		return table.Result{}, false, nil
	case q.Attempt == 0 && expect != nil && *expect != a.Live:
		res, err = c.Conflict(a, expect)
		return res, true, err
	default:
		res, err = c.Refuse(expired(kind.String(), a.ID))
		return res, true, err
	}
}

// isExpired reports whether q.Seen is so far behind the head that the record of an earlier attempt
// may have been dropped.
//
// A request has not missed the numbers that the agent has inherited. An earlier attempt can be among them
// only if it is older than the tombstone of a deleted agent, and retries are not recognized for that long.
func isExpired(a *table.AgentRecord, q Request) bool {
	seen := max(q.Seen, a.Inherited)
	return a.Head > seen && (a.Head-seen > dedupWindow || seen < a.MissingUpTo)
}

// matchesRequest reports whether version record c was created by a request of the given kind and
// with the given expected version.
func matchesRequest(c *table.VersionRecord, kind hawser.RequestKind, expect *uint64) bool {
	sameExpect := (expect == nil) == (c.Expect == nil) && (expect == nil || *expect == *c.Expect)
	return c.Kind == kind && sameExpect
}

// visible returns the version that rec describes, as readers see it. floor is the version number of
// the agent's last delete. A version at or below floor is reported as gone.
func visible(id hawser.AgentID, floor uint64, rec *table.VersionRecord) hawser.Version {
	v := rec.Version(id)
	if rec.Number <= floor {
		v.State = hawser.VersionGone
	}
	return v
}

// findAttempt returns the record with the request's nonce among the numbers after q.Seen, or nil.
func (c Histories) findAttempt(a *table.Agent, q Request) (*table.VersionRecord, error) {
	low := searchFloor(&a.AgentRecord, q)
	if low >= a.Head || !a.Nonces.MayHave(low, a.Head, q.Nonce) {
		return nil, nil //nolint:nilnil // nil means no record, as documented
	}
	for n := a.Head; n > low; n-- {
		rec, _ := c.WrittenRecord(a.ID, n)
		if rec == nil {
			continue
		}
		if rec.Nonce == q.Nonce {
			return rec, nil
		}
		a.Nonces.Found(n, rec.Nonce) // add the nonce to the agent's nonce cache, which lacks the nonces of versions that an import wrote
	}
	rec, err := findRequest(c.Source, a.ID, a.Head, low, q.Nonce, a.Nonces.Found)
	if err != nil {
		return nil, err
	}
	if rec == nil {
		a.Nonces.Searched(a.Head - low)
		return nil, nil //nolint:nilnil // nil means no record, as documented
	}
	if changed, ok := c.WrittenRecord(a.ID, rec.Number); ok && changed == nil {
		return nil, nil //nolint:nilnil // this batch removed the record together with the agent's tombstone
	}
	return rec, nil
}

// searchFloor returns the lower bound of the search for an earlier attempt of request q. Only
// versions with higher numbers are searched.
func searchFloor(a *table.AgentRecord, q Request) uint64 {
	return max(q.Seen, a.Inherited, a.Head-min(a.Head, dedupWindow))
}

// findRequest returns the stored version record with the given nonce, searching the version numbers
// in (low, head]. It calls the function other for each record on the way that has a different
// nonce.
func findRequest(
	src table.Source, id hawser.AgentID, head, low uint64, nonce hawser.Nonce, other func(number uint64, nonce hawser.Nonce),
) (*table.VersionRecord, error) {
	it, err := src.Iter(table.VersionKey(nil, id, head), table.VersionKey(nil, id, low))
	if err != nil {
		return nil, err
	}
	var found *table.VersionRecord
	for found == nil && err == nil && it.Next() {
		value := it.Value()
		if len(value) < table.ChainNonceAt+len(nonce) {
			continue
		}
		if met := hawser.Nonce(value[table.ChainNonceAt:]); met != nonce {
			other(table.NumberOf(it.Key()), met)
			continue
		}
		found, err = table.Parse[table.VersionRecord](value)
		if err != nil {
			err = table.DamagedKey("record", id, 0)
		}
	}
	if closeErr := it.Close(); closeErr != nil {
		return nil, closeErr
	}
	return found, err
}

func expired(op string, id hawser.AgentID) error {
	return &hawser.Error{
		Code: hawser.CodeRequestExpired, Op: op, Key: id.String(),
		Msg: "it is too late to determine whether an earlier attempt was executed; restore the newest version, then decide what to save",
	}
}

func errSeenAhead(op string, id hawser.AgentID, seen, head uint64) error {
	return hawser.Errorf(hawser.CodeInvalid, op, id.String(), "the request claims to have seen version %d, but the newest number is %d", seen, head)
}

func mismatch(op string, id hawser.AgentID, number uint64) error {
	return hawser.Errorf(hawser.CodeRequestMismatch, op, id.String(), "the request id created version %d with different content or a different condition", number)
}

// OutcomeState indicates whether a request was executed.
type OutcomeState uint8

const (
	// OutcomeDone means that the request was executed.
	OutcomeDone OutcomeState = iota + 1
	// OutcomeNotDone means that the request has not been executed so far. An attempt that is still
	// in flight may execute it later.
	OutcomeNotDone
	// OutcomeExpired means that the outcome is unknown, because too many versions were saved after
	// the request was first sent.
	OutcomeExpired
)

// String returns the name of the state.
func (o OutcomeState) String() string {
	switch o {
	case OutcomeDone:
		return "done"
	case OutcomeNotDone:
		return "not done"
	case OutcomeExpired:
		return "expired"
	}
	return fmt.Sprintf("outcome %d", uint8(o))
}

// Outcome describes the outcome of a request.
type Outcome struct {
	State OutcomeState
	// Number is the version number that the request was assigned, or 0 if the request was not
	// executed.
	Number   uint64
	Revision hawser.Revision
	// Version is the current description of the version that a save, rollback or fork created.
	Version hawser.Version
	// Moved is a hash of the messages that the save consumed and sent: see [Save.Moved].
	Moved []byte
}

// Outcome looks up the outcome of a request without executing it. expect is the condition of a save
// or rollback. A delete's condition is Request.Seen, and a fork requires that there is no version.
// Errors match hawser.ErrWrongGeneration or hawser.ErrRequestMismatch.
func (v *View) Outcome(id hawser.AgentID, kind hawser.RequestKind, q Request, expect *uint64) (Outcome, error) {
	if !table.ValidAgent(id) {
		return Outcome{}, table.Invalid("outcome", "invalid agent name")
	}
	if q.Generation != 0 && q.Generation != v.State.Generation {
		return Outcome{}, table.WrongGeneration("outcome", id, q.Generation, v.State.Generation)
	}
	switch kind {
	case hawser.RequestDelete:
		expect = &q.Seen
	case hawser.RequestFork:
		expect = new(uint64)
	case hawser.RequestSave, hawser.RequestRollback, hawser.RequestTxn, hawser.RequestCutRollback:
	}
	rec, err := v.agentOrFloor(id)
	if err != nil {
		return Outcome{}, err
	}
	var found *table.VersionRecord
	if low := searchFloor(&rec, q); low < rec.Head {
		if found, err = findRequest(v.Snap, id, rec.Head, low, q.Nonce, func(uint64, hawser.Nonce) {}); err != nil {
			return Outcome{}, err
		}
	}
	switch {
	case found != nil && !matchesRequest(found, kind, expect):
		return Outcome{}, mismatch("outcome", id, found.Number)
	case found != nil:
		out := Outcome{State: OutcomeDone, Number: found.Number, Revision: found.Revision, Moved: found.Moved}
		if kind.MakesVersion() {
			out.Version = visible(id, rec.Floor, found)
		}
		return out, nil
	case isExpired(&rec, q):
		return Outcome{State: OutcomeExpired}, nil
	}
	return Outcome{State: OutcomeNotDone}, nil
}

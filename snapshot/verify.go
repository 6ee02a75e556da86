// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// Report is the result of verifying an archive.
type Report struct {
	// Agents, Deleted and Versions count the live agents, deleted agents and versions that were
	// checked. Bytes is the total size of the versions that were rebuilt with the right SHA-256.
	Agents, Deleted, Versions uint64
	Bytes                     int64
	// KnownBad counts versions that the cluster had marked as bad before the archive was made. They
	// do not count as damage to the archive.
	KnownBad uint64
	// SHA256 reports whether the file matches the hash in its trailer.
	SHA256 bool
	// First is the damage with the lowest offset, or nil.
	First *Damage
	// Faults counts all problems found. BadVersions counts the versions that cannot be restored.
	Faults, BadVersions uint64
	// Bad lists the versions that cannot be restored, with the reasons, in at most MaxBad entries.
	Bad []BadVersion
}

// MaxBad is the maximum length of a report's Bad list.
const MaxBad = 10_000

// Damage describes a corrupt location in the file.
type Damage struct {
	Offset int64
	// Agent is the agent whose section is damaged, or zero if the damage is outside all sections.
	Agent hawser.AgentID
	Err   error
}

// BadVersion is a version that cannot be restored from the archive.
type BadVersion struct {
	Agent hawser.AgentID
	// Number is the version's number. It is 0 if the entry represents versions whose numbers are
	// unreadable, and Err then states how many they are.
	Number uint64
	Err    error
}

// OK reports whether verification found no problem.
func (r *Report) OK() bool { return r.Faults == 0 }

// Err returns nil if verification found no problem. Otherwise it returns an error that matches
// hawser.ErrCorrupt and describes the damage.
func (r *Report) Err() error {
	if r.OK() {
		return nil
	}
	where := ""
	if r.First != nil && !r.First.Agent.IsZero() {
		where = fmt.Sprintf(" (of agent %q)", r.First.Agent.String())
	}
	e := hawser.Errorf(hawser.CodeCorrupt, "archive", "", "faults: %d, versions that cannot be restored: %d", r.Faults, r.BadVersions)
	if r.First != nil {
		first := r.First.Err
		if inner, ok := first.(*hawser.Error); ok && inner.Op == e.Op && inner.Err != nil { //nolint:errorlint // a wrapped error must keep its wrapper
			first = inner.Err // avoid repeating "archive: corrupt"
		}
		e.Err = fmt.Errorf("first fault%s: %w", where, first)
	}
	return e
}

// verifier verifies part of an archive and collects the findings.
type verifier struct {
	shared *verification
	report Report
	// unplaced describes the first version that could not be rebuilt, if no other damage was found
	// before it. Otherwise it is nil.
	unplaced *Damage
	counted  Summary
	cache    *cache
}

func (v *verifier) damaged(offset int64, agent hawser.AgentID, err error) {
	v.report.Faults++
	if v.report.First == nil || offset < v.report.First.Offset {
		v.report.First = &Damage{Offset: offset, Agent: agent, Err: err}
	}
}

// hash checks the SHA-256 of the file. Frame checksums locate corrupt bytes, so a mismatch is
// reported as a fault only if nothing else is wrong.
func (v *verifier) hash() error {
	sum := sha256.New()
	end := v.shared.archive.trailer.size - int64(trailerSize)
	buffer := make([]byte, min(end, maxFrame))
	for at := int64(0); at < end; {
		n := min(int64(len(buffer)), end-at)
		if err := readAt(v.shared.archive.r, buffer[:n], at); isFailure(err) {
			return err
		} else if err != nil {
			return nil //nolint:nilerr // the task that reads the damaged frame reports it, and SHA256 remains false
		}
		sum.Write(buffer[:n])
		at += n
		if err := v.shared.advance(n); err != nil {
			return err
		}
	}
	v.report.SHA256 = bytes.Equal(sum.Sum(nil), v.shared.archive.trailer.sha[:])
	return nil
}

// cluster checks the items that belong to no agent.
func (v *verifier) cluster() error {
	var o orderChecker
	s := v.shared.archive.scan(frameCluster, v.shared.archive.begin, v.shared.archive.trailer.agents)
	for {
		item, p, err := s.nextItem()
		if errors.Is(err, errEnd) {
			return v.shared.advance(v.shared.archive.trailer.agents)
		}
		if err == nil {
			err = v.clusterItem(&o, item)
		}
		if isFailure(err) {
			return err
		}
		if err != nil {
			v.damaged(p.frame(), hawser.AgentID{}, err)
		}
	}
}

func (v *verifier) clusterItem(o *orderChecker, item Item) error {
	switch item.(type) {
	case *Policy:
		v.counted.Policies++
	case *Floor:
		v.counted.Floors++
	case *TxnLogMarker:
	case *Token, *Rule, *Enforcement:
		if err := v.counted.addAccess(v.shared.archive.header, item); err != nil {
			return err
		}
	default:
		return corruptItem("unexpected %s before the first agent", item.itemType())
	}
	if err := o.add(item); err != nil {
		return err
	}
	return v.checkItem(item)
}

// checkItem checks the names in an item, and that the archive's format allows the item.
func (v *verifier) checkItem(item Item) error {
	return cmp.Or(CheckNames(item), v.shared.archive.header.checkFormat(item))
}

// work checks each work item.
func (v *verifier) work() error {
	s := v.shared.archive.scan(frameWork, v.shared.archive.work, v.shared.archive.trailer.summary)
	for {
		item, p, err := s.nextItem()
		if errors.Is(err, errEnd) {
			return nil
		}
		if err == nil {
			if err = v.checkItem(item); !item.itemType().isWork() {
				err = corruptItem("unexpected %s among the work items", item.itemType())
			}
			v.counted.addWork(item)
		}
		if isFailure(err) {
			return err
		}
		if err != nil {
			v.damaged(p.frame(), hawser.AgentID{}, err)
		}
		if err := v.shared.ctx.Err(); err != nil {
			return err
		}
	}
}

// block records that block b of the agent table is unreadable because of err.
func (v *verifier) block(b block, err error) error {
	if isFailure(err) {
		return err
	}
	v.damaged(b.offset, hawser.AgentID{}, err)
	v.bad(hawser.AgentID{}, 0, 1, fmt.Errorf("%d agents are in a damaged table block: %w", b.agents, err))
	return nil
}

// agents checks the given agents in order.
func (v *verifier) agents(entries []Entry) error {
	for _, e := range entries {
		if err := v.agent(e); err != nil {
			return err
		}
		if err := v.shared.advance(e.length); err != nil {
			return err
		}
	}
	return nil
}

// agent checks one agent and all its versions.
func (v *verifier) agent(e Entry) error {
	if e.Versions > 0 && uint64(e.ContentBytes)/e.Versions > largeState {
		v.shared.large.Lock()
		defer v.shared.large.Unlock()
	}
	if e.Live == 0 {
		v.report.Deleted++
	} else {
		v.report.Agents++
	}
	faults := v.report.Faults
	h, err := v.shared.archive.history(e, v.cache, func(offset int64, err error) {
		if offset >= e.offset { // damage in an earlier section is reported with that section
			v.damaged(offset, e.ID, err)
		}
	})
	if err != nil {
		return err
	}
	if h.agent != nil {
		if err := v.checkItem(h.agent); err != nil {
			v.badFrom(h, 0, e.Versions, err)
		}
	}
	got := Entry{ID: e.ID, offset: e.offset, length: e.length, needs: e.needs}
	proof := v.shared.proofOf(h)
	for version, err := range h.Versions() {
		if isFailure(err) {
			return err
		}
		if err != nil {
			break // the damage is already reported, and the missing versions are counted below
		}
		got.addVersion(version)
		if err := v.checkItem(version); err != nil {
			v.damaged(e.offset, e.ID, err)
		}
		v.shared.limitMemory(h, version.Number)
		isProven, err := proof.covers(version)
		if err != nil {
			return err
		}
		if isProven {
			v.report.Versions++
		} else if err := v.version(h, version); err != nil {
			return err
		}
		if err := v.shared.ctx.Err(); err != nil {
			return err
		}
	}
	if missing := int64(e.Versions) - int64(got.Versions); missing > 0 {
		v.bad(e.ID, 0, uint64(missing), fmt.Errorf("%d of %d versions cannot be read", missing, e.Versions))
	}
	if v.report.Faults == faults {
		v.compareEntry(e, got, h.agent)
	}
	v.counted.add(&e)
	v.counted.Segments += h.segments
	v.counted.Contents += h.own
	return nil
}

// version checks one version.
func (v *verifier) version(h *History, version *Version) error {
	v.report.Versions++
	state, err := h.Materialise(version)
	switch {
	case err == nil:
		v.report.Bytes += int64(len(state))
	case errors.Is(err, errNoMemory):
	case iofault.Is(err):
		return err
	case version.State == hawser.VersionBad:
	case isFailure(err):
		return err
	default:
		v.badFrom(h, version.Number, 1, err)
	}
	if version.State == hawser.VersionBad {
		v.report.KnownBad++
	}
	return nil
}

// badFrom is like [verifier.bad]. The agent's history must be readable. If no damage has been found
// yet, badFrom also records the agent's section of the archive as the location of the damage.
func (v *verifier) badFrom(h *History, number, versions uint64, err error) {
	v.bad(h.entry.ID, number, versions, err)
	if v.report.First != nil || v.unplaced != nil {
		return
	}
	if number != 0 {
		err = fmt.Errorf("version %d: %w", number, err)
	}
	v.unplaced = &Damage{Offset: h.entry.offset, Agent: h.entry.ID, Err: err}
}

// bad records that versions of an agent cannot be restored because of err. The parameter versions
// is their count, and number is the version number to report.
func (v *verifier) bad(agent hawser.AgentID, number, versions uint64, err error) {
	v.report.Faults++
	v.report.BadVersions += versions
	if len(v.report.Bad) < MaxBad {
		v.report.Bad = append(v.report.Bad, BadVersion{agent, number, err})
	}
}

// compareEntry checks table entry e against got, the entry computed from the items.
func (v *verifier) compareEntry(e, got Entry, agent *Agent) {
	if agent != nil {
		got.ID, got.Head, got.Live = agent.ID, agent.Head, agent.Live
	}
	same := e.ID == got.ID && e.Head == got.Head && e.Live == got.Live && e.Versions == got.Versions &&
		e.ContentBytes == got.ContentBytes && e.Fingerprint == got.Fingerprint &&
		millis(e.Oldest) == millis(got.Oldest) && millis(e.Newest) == millis(got.Newest)
	if !same {
		v.damaged(e.offset, e.ID, corruptAt(e.offset, "the agent's table entry does not match its items"))
	}
}

// compareSummary checks the summary against the computed totals, and checks the file hash. It does
// nothing if a fault was already found.
func (v *verifier) compareSummary() {
	if !v.report.OK() {
		return
	}
	stated, counted := v.shared.archive.summary, v.counted
	counted.BadVersions = v.report.KnownBad
	counted.Locks, counted.Leases, counted.WorkBytes = stated.Locks, stated.Leases, stated.WorkBytes
	counted.lateHeader = stated.lateHeader
	if !v.shared.archive.header.Work {
		counted.Transactions = stated.Transactions
	}
	if stated != counted {
		v.damaged(v.shared.archive.trailer.summary, hawser.AgentID{}, corruptAt(v.shared.archive.trailer.summary, "the counts in the summary do not match the archive"))
	}
	if !v.report.SHA256 {
		v.damaged(0, hawser.AgentID{}, corruptAt(0, "the SHA-256 of the file does not match its trailer"))
	}
}

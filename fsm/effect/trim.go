// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level3] and must not change.
const (
	// maxUnsavedResults limits the total size of the results of effects that finished after the
	// newest version. It applies instead of maxEffectResults, because a retried step needs those
	// results. No state is larger than this limit.
	maxUnsavedResults = 256 << 20
	// maxTrimmed limits how many old effects one command visits to drop their results, and
	// separately how many it visits to remove them. A command adds only one effect, so trimming
	// catches up with any backlog.
	maxTrimmed = 32
	// maxSkipped limits the removed versions that one command skips when it advances an agent's
	// Oldest field.
	maxSkipped = 512
	// effectWeight is the size that each effect counts toward a quota, in bytes and excluding its
	// result.
	effectWeight = 256
)

// trim makes room for a new effect in the agent's journal. It returns a refusal if the journal
// cannot accept the effect.
func (f *Effects) trim(id string) (refusal, err error) {
	switch {
	case len(f.links) == 0:
		return nil, nil
	case f.c.State.Level < table.Level3:
		return f.checkCapacity(id), nil
	}
	j := &f.links[0]
	if refusal, err := quota.CheckJournal(f.c.Tx, "begin effect", f.a, j.excess()); refusal != nil || err != nil {
		return refusal, err
	}
	if err := f.forgetUnreachable(j); err != nil {
		return nil, err
	}
	return nil, f.dropResults(j) // there is no need to store the journal here, because writing the new effect stores it
}

// excess returns the number of the journal's bytes that count toward a quota. A journal has a free
// allowance, and only the bytes above it count.
func (j *journalRecord) excess() uint64 {
	return max(j.bytes+j.staged, maxEffectResults) - maxEffectResults + (max(j.count, maxEffects)-maxEffects)*effectWeight
}

// forgetUnreachable removes the oldest effects whose outcomes are included in every remaining
// version of the agent. No rollback can return to a state before those effects. The newest
// maxEffects effects are always kept.
func (f *Effects) forgetUnreachable(j *journalLink) error {
	if j.count < maxEffects {
		return nil
	}
	oldest, err := f.oldest()
	if err != nil {
		return err
	}
	return f.c.walk(j, &j.forgotten, oldest, func(at indexPos, id string) (bool, error) {
		// Keep an effect that was rolled back, because the agent may begin it again at any later
		// version.
		isRolledBack := slices.ContainsFunc(j.rewinds, func(w rewind) bool { return w.to < at.since && at.since <= w.at })
		switch {
		case isRolledBack || at.sequence < j.shared:
			return true, nil
		case j.count < maxEffects || at.sequence+maxEffects > j.next:
			return false, nil
		}
		if hidden, _, err := f.c.find(f.links[1:], id); hidden != nil || err != nil {
			return true, err // keep the effect, because it hides an inherited open effect with the same id, which would otherwise become visible again
		}
		return true, f.c.forget(j, id)
	})
}

// oldest returns a lower bound on the number of the agent's oldest version, or 0 if the agent has
// none. Retention can leave the agent's Oldest field at a version that was once pinned, so this
// function advances the field past removed versions.
func (f *Effects) oldest() (uint64, error) {
	a := f.a
	for _, n := range [...]uint64{1, maxSkipped} { // read only one version record at first, because the oldest version usually still exists
		if a.Oldest >= a.Live {
			break
		}
		versions, err := f.c.Records(a.ID, a.Oldest, min(a.Oldest+n, a.Live)-1)
		if err != nil {
			return 0, err
		}
		for _, v := range versions {
			if v != nil && v.State != hawser.VersionGone {
				return a.Oldest, nil
			}
			a.Oldest, a.Changed = a.Oldest+1, true
		}
	}
	return min(a.Oldest, a.Live), nil
}

// dropResults drops the oldest results while their total size exceeds the limit.
func (f *Effects) dropResults(j *journalLink) error {
	if j.bytes <= maxEffectResults {
		return nil
	}
	return f.c.walk(j, &j.dropped, j.last, func(at indexPos, id string) (bool, error) {
		if j.bytes <= maxEffectResults || at.since > f.a.Live && j.bytes <= maxUnsavedResults {
			return false, nil
		}
		e, err := f.c.indexed(j.number, id)
		if err != nil || e.size == 0 {
			return true, err
		}
		j.bytes -= e.size
		f.c.dropResult(j.number, id, e.size)
		e.size, e.digest = 0, notKept
		f.c.PutListed(effectKey(j.number, journalEffect, id), table.Encode(nil, e))
		return true, nil
	})
}

// walk calls visit for up to maxTrimmed finished effects of journal j, until visit returns false.
// It starts at cursor, and covers only effects whose outcomes were first included in a version
// whose number is at most last. It advances the cursor past each effect for which visit returned
// true.
func (c Journals) walk(j *journalLink, cursor *indexPos, last uint64, visit func(at indexPos, id string) (bool, error)) error {
	if cursor.since > last {
		return nil
	}
	var places []indexPos
	var ids []string
	err := c.Scan(cursor.key(j.number), endedKey(j.number, last+1), func(key, value []byte) (bool, error) {
		places, ids = append(places, indexPosOf(key)), append(ids, string(value))
		return len(ids) < maxTrimmed, nil
	})
	if err != nil {
		return err
	}
	for i, at := range places {
		if more, err := visit(at, ids[i]); !more || err != nil {
			return err
		}
		*cursor = indexPos{at.since, at.sequence + 1}
	}
	return nil
}

// storedResult returns the result to store for an effect that is about to be written. dropResults
// drops old results in index order, and resumes at the position j.dropped. If the effect sorts
// before that position, storedResult moves the position back, so that this result can be dropped
// later too.
func (c Journals) storedResult(j *journalRecord, e *effectRecord, result []byte) []byte {
	switch at := (indexPos{e.since, e.sequence}); {
	case c.State.Level < table.Level3 || len(result) == 0:
	case e.isGone():
		return nil
	case j.bytes == 0 || at.before(j.dropped):
		j.dropped = at
	}
	return result
}

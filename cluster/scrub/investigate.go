// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

const (
	// askTimeout is the timeout for one voter's report, for which the voter must rebuild the
	// version. Once a majority has answered, the node waits graceTime for the remaining voters,
	// because one of them may have a valid copy.
	askTimeout = 30 * time.Second
	graceTime  = 2 * time.Second
	// repairTimeout and submitTimeout are the timeouts of a repair and of a proposal.
	repairTimeout = 5 * time.Minute
	submitTimeout = 5 * time.Second
	// maxRepairs is the number of ineffective repairs after which a node stops.
	maxRepairs = 3
	// maxAffected limits the search for copies of a bad version. It applies to the number of agents
	// and to the total number of versions. The periodic verification of all versions finds the
	// remaining copies.
	maxAffected = 1000
)

// Suspect records that a version failed verification on another node. This node, the leader, then
// checks the version itself.
func (s *Scrubber) Suspect(version hawser.VersionRef) { s.suspects.add(version, time.Now()) }

// Inspect rebuilds a version and returns a report on this node's copy. It serves one caller at a
// time.
func (s *Scrubber) Inspect(ctx context.Context, version hawser.VersionRef) (report Report, err error) {
	select {
	case s.inspecting <- struct{}{}:
		defer func() { <-s.inspecting }()
	case <-ctx.Done():
		return Report{}, context.Cause(ctx)
	}
	err = s.view(func(v View) error {
		described, sums, err := v.Sums(version.Agent, version.Number)
		if err != nil {
			return err
		}
		report = Report{SHA256: described.SHA256, State: described.State, Sums: sums}
		_, _, err = s.cfg.Gate.Verify(ctx, v, version.Agent, version.Number, version.Number, func(found history.Verdict) bool {
			report.Verified = found.Err == nil
			report.Unchecked = isMemoryError(found.Err)
			return false
		})
		return err
	})
	return report, err
}

// investigate determines why a version failed verification, and acts on the cause. If the cause
// remains unknown, the version stays queued.
func (s *Scrubber) investigate(ctx context.Context, version hawser.VersionRef) {
	own, err := s.Inspect(ctx, version)
	switch {
	case errors.Is(err, hawser.ErrNotFound), errors.Is(err, hawser.ErrVersionGone):
		s.suspects.settle(version)
		return
	case err != nil:
		s.handleError("investigate a version", err)
		return
	case own.Verified, own.Unchecked, own.State != hawser.VersionLive:
		s.suspects.settle(version)
		return
	}
	voters := s.cfg.Peers.Voters()
	others, what, node := s.ask(ctx, voters, version, own)
	switch what {
	case bad:
		s.markBad(ctx, version, own.SHA256)
	case altered:
		s.repair(ctx, version, own, others[node], node)
	case broken:
		s.cfg.Halt(&halt.Error{
			Reason: halt.Damaged, Where: "record of " + version.String(),
			Err: errors.New("the record differs from the copy on a majority of the voters"),
		})
	case undecided:
		s.cfg.Logger.Warn("a version failed verification, and the voters' responses are inconclusive so far", "version", version, "answers", len(others), "voters", len(voters))
	}
}

// ask polls the other voters concurrently about a version that fails verification, and updates the
// diagnosis as answers arrive. It returns as soon as a voter has a valid copy, and at most
// graceTime after it has reached any other diagnosis. It ignores nodes that do not answer.
func (s *Scrubber) ask(ctx context.Context, voters []string, version hawser.VersionRef, own Report) (others map[string]Report, what verdict, node string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others = map[string]Report{}
	voting := slices.Contains(voters, s.cfg.Self)
	what, node = diagnose(own, others, len(voters), voting)
	for a := range async.PollEach(ctx, askTimeout, async.Except(voters, s.cfg.Self), func(ctx context.Context, voter string) (Report, error) {
		return s.cfg.Peers.Stored(ctx, voter, version)
	}) {
		if a.Err != nil {
			s.cfg.Logger.Debug("failed to get a voter's copy of a version", "node", a.Node, "version", version, "error", a.Err)
			continue
		}
		others[a.Node] = a.Value
		if what, node = diagnose(own, others, len(voters), voting); what == altered {
			break
		}
		if what != undecided {
			defer time.AfterFunc(graceTime, cancel).Stop()
		}
	}
	return others, what, node
}

// markBad proposes to mark a version as bad, or asks the leader to do so.
func (s *Scrubber) markBad(ctx context.Context, version hawser.VersionRef, sha hawser.Hash) {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	if !s.cfg.Leads() {
		if leader := s.cfg.Peers.Leader(); leader != "" && leader != s.cfg.Self {
			if err := s.cfg.Peers.Suspect(ctx, leader, version); err != nil {
				s.cfg.Logger.Warn("failed to report a version that failed verification to the leader", "version", version, "error", err)
			}
		}
		return // the version leaves the investigation queue when the entry is applied
	}
	res, err := s.cfg.Submit(ctx, &history.MarkBad{Agent: version.Agent, Number: version.Number, SHA256: sha})
	if err == nil {
		err = res.Err
	}
	if err != nil {
		s.cfg.Logger.Warn("failed to mark a version as bad", "version", version, "error", err)
		return
	}
	s.counts.bad.Add(1)
	s.suspects.settle(version)
	s.cfg.Logger.Error("marked a version as bad: its content does not match its hash on a majority of the voters", "version", version)
	s.handleError("scan for duplicates of a bad version", s.view(func(v View) error { return s.suspectRepeats(ctx, v, version, sha) }))
}

// suspectRepeats schedules a check of the versions that have the same content as a corrupt version.
// These are the version that it was copied from, and the rollbacks and forks that copy it.
func (s *Scrubber) suspectRepeats(ctx context.Context, v View, bad hawser.VersionRef, sha hawser.Hash) error {
	affected, _, err := v.Impact(ctx, bad, maxAffected)
	if err != nil {
		return err
	}
	var refs []hawser.VersionRef
	for _, a := range affected {
		for _, number := range a.Versions[:min(len(a.Versions), maxAffected-len(refs))] {
			refs = append(refs, hawser.VersionRef{Agent: a.Agent, Number: number})
		}
	}
	described, err := v.Version(bad.Agent, bad.Number)
	if err != nil {
		return err
	}
	if !described.Origin.IsZero() {
		refs = append(refs, described.Origin) // add the version from which this one was copied last, because that version may have been removed
	}
	for _, ref := range refs {
		version, err := v.Version(ref.Agent, ref.Number)
		if err != nil {
			return err
		}
		if version.SHA256 == sha && version.State == hawser.VersionLive {
			s.suspects.add(ref, time.Now())
		}
	}
	return nil
}

// repair replaces each local content of the version that differs from the given node's content.
// That node's copy of the version is intact.
func (s *Scrubber) repair(ctx context.Context, version hawser.VersionRef, own, right Report, node string) {
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	repaired := 0
	for i, want := range right.Sums {
		if i < len(own.Sums) && own.Sums[i] == want {
			continue
		}
		if err := s.fetch(ctx, node, version, want); err != nil {
			// Usually the segment has changed or the node is down. Retry later.
			s.cfg.Logger.Warn("failed to repair stored content", "version", version, "node", node, "error", err)
			return
		}
		repaired++
	}
	s.counts.repaired.Add(int64(repaired))
	again, err := s.Inspect(ctx, version)
	if err == nil && (again.Verified || again.Unchecked) {
		s.suspects.settle(version)
		s.cfg.Logger.Error("replaced stored data that differed from the other voters' copies; check this node's disk and memory",
			"version", version, "contents", repaired, "node", node)
		return
	}
	if err != nil {
		s.handleError("verify a repaired version", err)
		return
	}
	if tries := s.suspects.repaired(version); tries >= maxRepairs {
		s.cfg.Halt(&halt.Error{
			Reason: halt.Damaged, Where: version.String(),
			Err:  fmt.Errorf("the version fails verification on this node after %d repairs, but passes on node %s", tries, node),
			Hint: "replace this node",
		})
	}
}

// fetch fetches one keyframe or delta from a node and stores it locally.
func (s *Scrubber) fetch(ctx context.Context, node string, version hawser.VersionRef, want history.Sum) error {
	content, stamp, err := s.cfg.Peers.Content(ctx, node, want.Segment, want.Position)
	if err != nil {
		return err
	}
	r := history.Repair{Version: version, Segment: want.Segment, Stamp: stamp, Position: want.Position, Content: content}
	if err := s.cfg.Repair(r); err != nil {
		return err
	}
	for index := range content.Parts {
		part, err := s.cfg.Peers.Part(ctx, node, content.Upload, index)
		if err != nil {
			return err
		}
		if err := s.cfg.RepairPart(r, index, part); err != nil {
			return err
		}
	}
	return nil
}

// Report describes one node's copy of a version.
type Report struct {
	SHA256 hawser.Hash
	State  hawser.VersionState
	// Sums holds the checksums of the keyframe and all deltas from which the version is rebuilt.
	Sums []history.Sum
	// Verified is set if the node rebuilt the version and the hash matched.
	Verified bool
	// Unchecked is set if the contents match their checksums, but the node lacks the memory to rebuild the
	// version. Such a report is no evidence for a wrong hash.
	Unchecked bool
}

// sameBytes reports whether two nodes have the same bytes.
func (r Report) sameBytes(other Report) bool {
	return r.SHA256 == other.SHA256 && slices.Equal(r.Sums, other.Sums)
}

// verdict is the diagnosis of a version that fails verification on this node.
type verdict uint8

const (
	// undecided means that the voters' answers do not yet show why the version fails verification,
	// so the node must ask again later.
	undecided verdict = iota
	// bad means that this node stores the bytes that the client saved, but the client supplied a
	// wrong hash.
	bad
	// altered means that the bytes that this node stores differ from the bytes that the client
	// saved.
	altered
	// broken means that this node's record of the version differs from the record that was
	// originally saved.
	broken
)

// diagnose compares this node's copy of a version, which fails verification, with the reports of
// the other voters. voters is the total number of voters, and voting is set if this node is one of
// them. If diagnose concludes that this node's bytes were altered, it also returns a node with the
// correct bytes. A single such node is enough if the hash proves its bytes correct. Of the voters that
// could check only the checksums, a majority must agree.
func diagnose(own Report, others map[string]Report, voters int, voting bool) (verdict, string) {
	nodes := slices.Sorted(maps.Keys(others))
	majority := voters/2 + 1
	foreign := 0
	for _, node := range nodes {
		switch r := others[node]; {
		case r.SHA256 != own.SHA256:
			foreign++
		case r.Verified:
			return altered, node
		}
	}
	if foreign >= majority {
		return broken, ""
	}
	var failed, unchecked []Report
	if voting && own.State == hawser.VersionLive {
		failed = append(failed, own)
	}
	for _, node := range nodes {
		switch r := others[node]; {
		case r.SHA256 != own.SHA256 || r.State != hawser.VersionLive:
		case r.Unchecked:
			unchecked = append(unchecked, r)
			if !r.sameBytes(own) && countSameBytes(unchecked, r) >= majority {
				return altered, node
			}
		default:
			failed = append(failed, r)
		}
	}
	for _, r := range failed {
		if countSameBytes(failed, r) >= majority {
			return bad, ""
		}
	}
	return undecided, ""
}

// countSameBytes returns the number of reports with the bytes of r.
func countSameBytes(reports []Report, r Report) (n int) {
	for _, other := range reports {
		if other.sameBytes(r) {
			n++
		}
	}
	return n
}

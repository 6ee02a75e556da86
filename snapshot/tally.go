// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

// tally counts the items that a reader has read, for comparison with the archive's summary.
type tally struct{ Summary }

// addEncoded counts an encoded item. It decodes only the items whose type is not enough for that.
func (t *tally) addEncoded(encoded []byte) error {
	kind := itemType(encoded[0])
	if kind != typeAgent && kind != typeEffect {
		t.addType(kind)
		return nil
	}
	item, err := ParseItem(encoded)
	if err == nil {
		t.addItem(item)
	}
	return err
}

func (t *tally) addItem(item Item) {
	switch item := item.(type) {
	case *Agent:
		if item.Live == 0 {
			t.Deleted++
		} else {
			t.Agents++
		}
	case *Effect:
		t.addWork(item)
	default:
		t.addType(item.itemType())
	}
}

func (t *tally) addType(kind itemType) {
	for _, c := range counters {
		if c.kind == kind {
			*c.of(&t.Summary)++
			return
		}
	}
}

// counters lists the counts of a summary that a reader can check without rebuilding versions.
var counters = []struct {
	name string
	kind itemType
	of   func(*Summary) *uint64
}{
	{"agents", typeAgent, func(s *Summary) *uint64 { return &s.Agents }},
	{"deleted agents", typeAgent, func(s *Summary) *uint64 { return &s.Deleted }},
	{"versions", typeVersion, func(s *Summary) *uint64 { return &s.Versions }},
	{"contents", typeContent, func(s *Summary) *uint64 { return &s.Contents }},
	{"segments", typeSegment, func(s *Summary) *uint64 { return &s.Segments }},
	{"messages", typeMessage, func(s *Summary) *uint64 { return &s.Messages }},
	{"effects", typeEffect, func(s *Summary) *uint64 { return &s.Effects }},
	{"sessions", typeSession, func(s *Summary) *uint64 { return &s.Sessions }},
	{"transactions", typeTransaction, func(s *Summary) *uint64 { return &s.Transactions }},
	{"cuts", typeCut, func(s *Summary) *uint64 { return &s.Cuts }},
	{"policies", typePolicy, func(s *Summary) *uint64 { return &s.Policies }},
	{"floors", typeFloor, func(s *Summary) *uint64 { return &s.Floors }},
	{"tokens", typeToken, func(s *Summary) *uint64 { return &s.Tokens }},
	{"rules", typeRule, func(s *Summary) *uint64 { return &s.Rules }},
	{"transaction logs", typeTxnLog, func(s *Summary) *uint64 { return &s.TxnLogs }},
	{"rollbacks", typeTxnRollback, func(s *Summary) *uint64 { return &s.TxnRollbacks }},
	{"decisions", typeDecision, func(s *Summary) *uint64 { return &s.Decisions }},
	{"kept inboxes", typeKeptInboxes, func(s *Summary) *uint64 { return &s.KeptInboxes }},
	{"kept messages", typeKeptMessage, func(s *Summary) *uint64 { return &s.KeptMessages }},
	{"step commits", typeStepCommit, func(s *Summary) *uint64 { return &s.StepCommits }},
}

// checkCounts returns an error that matches hawser.ErrCorrupt if a count in read differs from the
// archive's summary.
func (a *Archive) checkCounts(read Summary) error {
	stated := a.summary
	if !a.header.Work {
		read.Transactions = stated.Transactions // the first format counts transactions without containing them
	}
	for _, c := range counters {
		if got, want := *c.of(&read), *c.of(&stated); got != want {
			return corruptAt(a.trailer.summary, "the counts in the summary do not match the archive: read %d %s, expected %d", got, c.name, want)
		}
	}
	return nil
}

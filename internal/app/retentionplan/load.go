// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package retentionplan

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// batchBytes is the max total size of the items in one import command, unless it has one item.
	batchBytes = 128 << 10
	// emptySegment is the number of a segment with one empty keyframe, which stands in for the
	// content of every version.
	emptySegment = 1
)

// load imports the metadata of a, and resumes retention.
func (m *machine) load(ctx context.Context, a *snapshot.Archive) error {
	h, s := a.Header(), a.Summary()
	l := loader{m: m, archive: a.SHA256()}
	start := &history.ImportStart{Archive: l.archive, Generation: uint64(h.Generation), Revision: uint64(h.Revision)}
	if err := m.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel}, start); err != nil {
		return err
	}
	for encoded, err := range a.Encoded() {
		if err := errors.Join(err, context.Cause(ctx)); err != nil {
			return err
		}
		item, err := snapshot.ParseItem(encoded)
		if err != nil {
			return err
		}
		if err := l.take(item); err != nil {
			return err
		}
	}
	if err := l.flush(); err != nil {
		return err
	}
	return m.apply(&history.ImportEnd{Archive: l.archive, Agents: s.Agents, Versions: s.Versions}, &history.ResumeRetention{})
}

// loader imports archive items without the data that retention does not read.
type loader struct {
	m       *machine
	archive hawser.Hash
	// head is the number of the current agent's newest version.
	head uint64
	// hasSegment is set once emptySegment is imported.
	hasSegment bool
	// sent counts the imported items. pending holds the next items, and size is their total length.
	sent    uint64
	pending [][]byte
	size    int
}

// take imports the metadata of item. It modifies item.
func (l *loader) take(item snapshot.Item) error {
	switch item := item.(type) {
	case *snapshot.Segment, *snapshot.Content, *snapshot.Part, *snapshot.Session, *snapshot.TxnLog, *snapshot.TxnRollback, *snapshot.Decision,
		*snapshot.KeptInboxes, *snapshot.KeptMessage, *snapshot.StepCommit:
		return nil
	case *snapshot.Agent:
		l.head = item.Live
	case *snapshot.Version:
		item.Segment, item.Position, item.SHA256, item.Nonce, item.DerivedFrom = emptySegment, 0, hawser.Hash{}, hawser.Nonce{}, nil
		item.Instance, item.ContentType, item.Schema, item.Tags, item.Order = "", "", "", nil, 0
		if item.Number != l.head {
			item.Labels = nil
		}
		if !l.hasSegment {
			l.hasSegment = true
			return l.add(&snapshot.Segment{ID: emptySegment, Shared: true}, &snapshot.Content{Segment: emptySegment, Content: record.EncodeKeyframe(nil)}, item)
		}
	case *snapshot.Message:
		item.Payload, item.Labels = nil, nil
	case *snapshot.Effect:
		if item.Continues {
			return nil
		}
		item.Result, item.Description = nil, ""
	}
	return l.add(item)
}

// add queues the items for the import. Work items need a command of their own.
func (l *loader) add(items ...snapshot.Item) error {
	for _, item := range items {
		encoded := snapshot.AppendItem(nil, item)
		if len(l.pending) > 0 && (l.size+len(encoded) > batchBytes || snapshot.IsWork(encoded) != snapshot.IsWork(l.pending[0])) {
			if err := l.flush(); err != nil {
				return err
			}
		}
		l.pending, l.size = append(l.pending, encoded), l.size+len(encoded)
	}
	return nil
}

// flush imports the queued items.
func (l *loader) flush() error {
	items := history.ImportItems{Archive: l.archive, Sequence: l.sent, Items: l.pending}
	l.sent, l.pending, l.size = l.sent+uint64(len(l.pending)), nil, 0
	if len(items.Items) > 0 && snapshot.IsWork(items.Items[0]) {
		return l.m.apply((*fsm.ImportWork)(&items))
	}
	return l.m.apply(&items)
}

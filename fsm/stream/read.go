// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stream

import (
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/oldtext"
)

// pageEvents and pageBytes limit a [Page], and with it the memory that a stalled reader holds.
const pageEvents, pageBytes = 500, 64 << 10

// Page describes a stream, and holds some of its events.
type Page struct {
	// Begun is one less than the number of the stream's first event, or 0 if the agent has no
	// stream. The events that are still stored have the numbers in (Expired, Last].
	Begun, Expired, Last uint64
	Events               []hawser.StreamEvent
	// End is the reason why the stream has ended, or empty if it has not. The field Last is then
	// the number of the final event.
	End string
	// Created is the time of the agent's first version, or 0 if the agent has no version.
	Created int64
}

// Read returns the oldest stored events of an agent's stream whose numbers are above after.
func Read(view *table.Tx, id hawser.AgentID, after uint64) (Page, error) {
	s, err := records.Get(view, id)
	if err != nil {
		return Page{}, err
	}
	p := Page{Begun: s.begun, Expired: s.expired, Last: s.last}
	if after = max(after, s.expired); after < s.last {
		if p.Events, err = s.events(view, after); err != nil {
			return Page{}, err
		}
	}
	a, err := view.Agent(id)
	if err != nil {
		return Page{}, err
	}
	head, err := headOf(view, a)
	if head != nil {
		p.Created = a.Created
	}
	if head != nil && head.Number != s.rerunOf {
		p.End = endOf(head, view.State.Level)
	}
	if p.End == "" && s.isClosed {
		p.End = "closed"
	}
	return p, err
}

// events returns one page of the events after a number, which must be below s.last.
func (s *record) events(view *table.Tx, after uint64) (events []hawser.StreamEvent, err error) {
	generation, size := hawser.Generation(view.State.Generation), 0
	err = s.scan(view, after, func(b *batch, last, _ uint64) bool {
		for e := range b.events(hawser.StreamPosition{Generation: generation, Number: last}) {
			if e.Position.Number <= after {
				continue
			}
			events, size = append(events, e), size+len(e.Step)+len(e.Value)
			if len(events) == pageEvents || size >= pageBytes {
				return false
			}
		}
		return last < s.last
	})
	if err == nil && (len(events) == 0 || events[0].Position.Number != after+1) {
		err = table.DamagedKey("stream", s.id, after+1)
	}
	return events, err
}

// ParseOutput returns the events in the Result.Output of an [Append], whose last event has the
// position last. The events share the memory of output. ParseOutput returns nil if output is
// malformed, or has more events than a [Page] holds.
func ParseOutput(output []byte, last hawser.StreamPosition) []hawser.StreamEvent {
	b, err := table.Parse[batch](output)
	if err != nil || b.count() > pageEvents {
		return nil
	}
	return slices.AppendSeq(make([]hawser.StreamEvent, 0, b.count()), b.events(last))
}

// count returns the number of events in b.
func (b *batch) count() (n uint64) {
	for i := range b.runs {
		n += b.runs[i].events()
	}
	return n
}

// events yields the events of b, whose last event has the position last.
func (b *batch) events(last hawser.StreamPosition) iter.Seq[hawser.StreamEvent] {
	return func(yield func(hawser.StreamEvent) bool) {
		position := hawser.StreamPosition{Generation: last.Generation, Number: last.Number - b.count()}
		for _, r := range b.runs {
			for i := range r.events() {
				position.Number++
				e := hawser.StreamEvent{Position: position, Type: r.kind, Step: r.step, Version: r.version}
				if len(r.values) > 0 {
					e.Value = r.values[i]
				}
				if !yield(e) {
					return
				}
			}
		}
	}
}

// endOf returns the reason why an agent's newest version ends its stream, or "". The Python package
// sets the labels of durable runs.
func endOf(head *table.VersionRecord, level uint32) string {
	state, kind := head.Labels["run"], head.Labels["question_kind"]
	switch isFinished := queue.IsFinished(head, level); {
	case isFinished && state == "cancelled":
		return "cancelled"
	case isFinished:
		return "finished"
	case state == "waiting" && (kind == "failed" || kind == "crashed" || kind == "" && oldtext.IsFailure(head.Labels["question"])):
		return "failed"
	}
	return ""
}

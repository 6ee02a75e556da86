// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// Poll is the interval between checks of an agent whose signals can change without the leader
	// being notified.
	Poll = 30 * time.Second
	// maxVersionsBetween limits how many versions are read to decide whether an agent is asking a
	// new question or still asking the same one.
	maxVersionsBetween = 100
	// inboxMessages and inboxBytes limit how much of an inbox is read when searching it for
	// messages that expect an answer.
	inboxMessages, inboxBytes = 1000, 1 << 20
	// maxUnknownEffects is the max number of signals for the effects of one agent.
	maxUnknownEffects = 10
	// unquoted is the fixed text that an event shows in place of an agent's actual question.
	unquoted = "a question waits for an answer"
)

// Found is the result of [Find], which checks an agent for conditions that need an alert.
type Found struct {
	// Open lists the agent's stored signals, and Due lists the signals that it should have.
	Open, Due []Signal
	// Owner is the holder of the agent's claim, or nil if the agent has no owner.
	Owner *claim.Holder
	// Again is the time at which the agent must be checked again, or zero for never.
	Again time.Time
}

// Find checks an agent for conditions that need an alert at cluster time now.
func Find(tx *table.Tx, id hawser.AgentID, now time.Time) (found Found, err error) {
	f := finder{claims: claim.Claims{Tx: tx}, id: id, now: now}
	if f.Open, err = Of(tx, id); err != nil {
		return Found{}, err
	}
	a, head, err := f.read(id)
	if err != nil {
		return Found{}, err
	}
	owner, err := f.claims.Owner(a)
	if err != nil {
		return Found{}, err
	}
	f.agent, f.Owner = a, owner
	for _, check := range []func(*table.VersionRecord, *claim.Holder) error{f.question, f.messages, f.run, f.quarantine, f.effects, f.crashing, f.failing} {
		if err := check(head, owner); err != nil {
			return Found{}, err
		}
	}
	return f.Found, nil
}

type finder struct {
	Found
	claims claim.Claims
	id     hawser.AgentID
	agent  *table.Agent
	now    time.Time
}

// read returns an agent and its newest version, which is empty if there is none.
func (f *finder) read(id hawser.AgentID) (*table.Agent, *table.VersionRecord, error) {
	a, err := f.claims.Agent(id)
	if err != nil || a.Live == 0 {
		return a, &table.VersionRecord{}, err
	}
	head, err := f.claims.Record(id, a.Live)
	if err == nil && head == nil {
		err = table.DamagedKey("record", id, a.Live)
	}
	return a, head, err
}

func (f *finder) add(kind Kind, number uint64, text string) {
	f.Due = append(f.Due, Signal{Key: Key{f.id, kind, number}, Text: Clip(text)})
}

func (f *finder) recheckAt(at time.Time) {
	if f.Again.IsZero() || at.Before(f.Again) {
		f.Again = at
	}
}

// open returns an open signal of the given kind, or nil if there is none.
func (f *finder) open(kind Kind) *Signal {
	if at := slices.IndexFunc(f.Open, func(s Signal) bool { return s.Kind == kind }); at >= 0 {
		return &f.Open[at]
	}
	return nil
}

// lasting adds a signal for a condition that can last across several versions, such as a question.
// The function text computes the signal's text from a version's labels. An open signal continues if
// every version since it began has the same text. Otherwise a person has responded in between, and
// a new signal begins.
func (f *finder) lasting(kind Kind, id hawser.AgentID, head *table.VersionRecord, text func(Labels) string) error {
	due := Clip(text(head.Labels))
	if due == "" {
		return nil
	}
	number := head.Number
	if open := f.open(kind); open != nil && open.Text == due {
		number = open.Number
	}
	for n := max(number, head.Number-min(head.Number, maxVersionsBetween)) + 1; n < head.Number; n++ {
		v, err := f.claims.Record(id, n)
		if err != nil {
			return err
		}
		if v != nil && (v.Kind == hawser.RequestDelete || v.State != hawser.VersionGone && Clip(text(v.Labels)) != due) {
			number = head.Number
		}
	}
	f.add(kind, number, due)
	return nil
}

func (f *finder) question(head *table.VersionRecord, _ *claim.Holder) error {
	if _, asks := head.Labels[hawser.LabelAsks]; asks {
		f.recheckAt(f.now.Add(Poll)) // check again later, because a person's answer is an ordinary save that does not notify the leader
	}
	return f.lasting(Question, f.id, head, func(l Labels) string {
		if text, asks := l.Question(f.id.Name); asks {
			return cmp.Or(text, unquoted)
		}
		return ""
	})
}

func (f *finder) quarantine(*table.VersionRecord, *claim.Holder) error {
	record := hawser.AgentID{Namespace: f.id.Namespace, Name: Records + f.id.Name}
	_, head, err := f.read(record)
	if err != nil {
		return err
	}
	return f.lasting(Quarantine, record, head, func(l Labels) string {
		if l.IsQuarantine() {
			return "the agent is in quarantine"
		}
		return ""
	})
}

func (f *finder) crashing(head *table.VersionRecord, _ *claim.Holder) error {
	if text := CrashText(head); text != "" && f.claims.State.Level >= Crashing.Level() {
		f.recheckAt(f.now.Add(Poll)) // check again later, because the save that ends the signal does not notify the leader
		f.add(Crashing, head.Number, text)
	}
	return nil
}

// messages finds the open questions in the inbox of an agent without an owner. A signal that is already
// open stays open while the agent has an owner, because a person claims the agent in order to
// answer. The questions to a served agent need no person; a missing worker has its own signal.
func (f *finder) messages(_ *table.VersionRecord, owner *claim.Holder) error {
	if owner != nil && f.open(Message) == nil {
		return nil
	}
	open, err := inbox.Inboxes{Tx: f.claims.Tx}.OpenQuestions(f.id, inboxMessages, inboxMessages, inboxBytes)
	if err != nil || len(open.Messages)+open.Withdrawn == 0 {
		return err
	}
	f.recheckAt(f.now.Add(Poll)) // the leader is not notified when a question is withdrawn, or opened again
	if isServed, err := (queue.Index{Tx: f.claims.Tx}).AnswersByWorker(f.agent); err != nil || isServed {
		return err
	}
	for _, m := range open.Messages {
		asker := m.Labels[hawser.LabelAnswerTo]
		if owner == nil || slices.ContainsFunc(f.Open, func(s Signal) bool { return s.Kind == Message && s.Number == m.Number }) {
			f.add(Message, m.Number, strings.TrimSuffix(asker+" asks: "+Excerpt(m.Payload), ": "))
		}
	}
	return nil
}

// effects adds a signal for each effect with an unknown outcome. The signal's text omits the
// effect's description, because purging an agent does not remove its events.
func (f *finder) effects(_ *table.VersionRecord, owner *claim.Holder) error {
	if f.claims.State.Level < UnknownEffect.Level() {
		return nil
	}
	unknown, next, err := effect.Journals{Claims: f.claims}.Unknown(f.id, owner, f.now, maxUnknownEffects)
	if !next.IsZero() {
		f.recheckAt(next)
	}
	for _, e := range unknown {
		f.recheckAt(f.now.Add(Poll)) // check again later, because the leader is not notified when an effect finishes
		f.add(UnknownEffect, uint64(e.Revision), fmt.Sprintf("effect %q has an unknown outcome, and must be resolved", e.ID))
	}
	return err
}

// run adds a signal if the agent is a durable run that makes no progress. The leader finds missing
// workers in the runs' queues.
func (f *finder) run(head *table.VersionRecord, owner *claim.Holder) error {
	labels := Labels(head.Labels)
	if _, isDue := labels.Due(); isDue && owner != nil && strings.HasPrefix(f.id.Name, Runs) && labels.MayHang() {
		f.hang(head, owner)
	}
	return nil
}

func (f *finder) hang(head *table.VersionRecord, owner *claim.Holder) {
	if at := table.Unix(max(head.Created, owner.Since)).Add(HangAfter); f.now.Before(at) {
		f.recheckAt(at)
		return
	}
	text := fmt.Sprintf("its worker %s has recorded nothing for %.0f minutes", owner.Instance, HangAfter.Minutes())
	if step := head.Labels["step"]; step != "" {
		text = fmt.Sprintf("step %q has not ended, and %s", step, text)
	}
	f.add(Hang, head.Number, text)
}

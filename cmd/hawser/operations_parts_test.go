// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// partProbes has a probe for each column of the tables.
var partProbes = map[string]func(*scene) string{
	"inbox":                  probeInbox,
	"message numbers":        probeNumbers,
	"questions to the agent": func(s *scene) string { return probeQuestion(s, false) },
	"questions of the agent": func(s *scene) string { return probeQuestion(s, true) },
	"journal of effects":     probeJournal,
	"finished mark":          probeFinished,
	"wake time":              probeWake,
	"pins":                   probePins,
	"tags":                   probeTags,
	"output stream":          probeStream,
	"open transaction":       probeOpenTxn,
	"later commit":           probeCommit,
}

// inWords translates an observation, or returns it if the page has no words for it.
func inWords(observed []string, words map[string]string) string {
	text := strings.Join(observed, " ")
	return cmp.Or(words[text], "unexpected: "+text)
}

func (s *scene) send(text string) uint64 {
	return sure(s.conn.Sender().Send(s.t.Context(), s.name, []byte(text))).Number
}

func probeInbox(s *scene) string {
	old := s.send("old")
	s.mark()
	s.save(subjectName, client.Consume(old))
	s.save(partnerName, client.Emit(subjectName, []byte("partner")))
	s.send("outsider")
	s.operate()
	var texts []string
	for m, err := range s.agent().Messages(s.t.Context()) {
		texts = append(texts, string(sure(m, err).Payload))
		if string(m.Payload) == "old" && m.Number != old {
			return "renumbered"
		}
	}
	return inWords(texts, map[string]string{
		"": "empty", "old": "as then", "old outsider": "as then, plus messages of outsiders", "partner outsider": "current",
	}) + cmp.Or(s.warns("pending message"), s.warns("messages are lost"))
}

func probeNumbers(s *scene) string {
	s.save(subjectName, client.Consume(s.send("first")))
	s.mark()
	s.save(subjectName, client.Consume(s.send("second")))
	s.operate()
	return inWords([]string{fmt.Sprint(s.send("next"))}, map[string]string{aged.Expand("<m2>"): "continue from then", aged.Expand("<m3>"): "continue"})
}

// probeQuestion lets an asker stop while its question is open, and ask again after the operation.
// If the agent is the asker, the answer arrives before the operation. The recipient counts the
// questions that it has handled in a label, which is part of its history.
func probeQuestion(s *scene, isAsker bool) string {
	roles := func() (asker, recipient string) {
		if isAsker {
			return s.name, partnerName
		}
		return partnerName, s.name
	}
	ask := func(timeout time.Duration) error {
		asker, recipient := roles()
		claim := sure(s.conn.Agent(asker).Claim(s.t.Context()))
		defer claim.Release(s.t.Context())
		sure(claim.Restore(s.t.Context()))
		ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
		defer cancel()
		_, err := claim.Questions().Ask(ctx, recipient, []byte("why?"))
		return err
	}
	answer := func() string {
		_, recipient := roles()
		handled := sure(s.conn.Agent(recipient).ShowVersion(s.t.Context(), 0)).Labels["handled"]
		for m, err := range s.conn.Agent(recipient).Messages(s.t.Context()) {
			handled += "I"
			s.save(recipient, client.Consume(sure(m, err).Number), client.Answer(m, nil), client.Label("handled", handled))
		}
		return handled
	}
	ask(time.Second)
	s.mark()
	if isAsker {
		answer()
	} else {
		s.save(subjectName)
	}
	s.operate()
	err := ask(20 * time.Second)
	handled := answer()
	if errors.Is(err, context.DeadlineExceeded) {
		err = ask(20 * time.Second)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "waits forever"
	case err != nil:
		s.output += err.Error()
		return "fail"
	}
	return inWords([]string{handled}, map[string]string{"I": "handled once", "II": "asked again"})
}

// pay runs an effect of the agent, and reports whether the journal already had its result.
func (s *scene) pay(id string, result []byte) (isKnown bool) {
	claim := sure(s.agent().Claim(s.t.Context()))
	defer claim.Release(s.t.Context())
	isKnown = true
	got := sure(claim.Effect(s.t.Context(), id, hawser.OnUnknownAsk, func(context.Context, string) ([]byte, error) {
		isKnown = false
		return result, nil
	}))
	if string(got) != string(result) {
		s.t.Errorf("effect %s has a wrong result of %d bytes", id, len(got))
	}
	return isKnown
}

// probeJournal also checks that a load lists exactly the known effects that the state lacks.
func probeJournal(s *scene) string {
	s.pay("saved", []byte("saved"))
	then := s.save(subjectName)
	s.pay("unsaved", []byte("unsaved"))
	s.mark()
	s.pay("later", []byte("later"))
	s.save(subjectName)
	s.operate()
	loaded, isListed := sure(s.agent().Restore(s.t.Context())), map[string]bool{}
	for _, e := range loaded.Effects {
		isListed[e.ID] = true
	}
	var known []string
	for _, id := range []string{"saved", "unsaved", "later"} {
		if !s.pay(id, []byte(id)) {
			continue
		}
		known = append(known, id)
		if isLacking := id != "saved" && loaded.Version.SHA256 == then.SHA256; isLacking != isListed[id] {
			s.t.Errorf("the state lacks effect %q: %t, but a load lists %v", id, isLacking, isListed)
		}
	}
	return inWords(known, map[string]string{"": "empty", "saved unsaved": "as then", "saved unsaved later": "current"})
}

func probeFinished(s *scene) string {
	s.save(subjectName, client.Finish())
	s.mark()
	s.save(subjectName, client.Finish())
	s.operate()
	if client.Finished(s.head()) {
		return "kept"
	}
	return "cleared"
}

// probeWake observes when a worker gets the agent.
func probeWake(s *scene) string {
	then := time.Now().Add(retentionPass + 20*time.Second)
	current := then.Add(10 * time.Second)
	s.save(subjectName, client.WakeAt("crew", then))
	s.mark()
	s.save(subjectName, client.WakeAt("crew", current))
	s.operate()
	for i, at := range []time.Time{time.Now(), then, current} {
		time.Sleep(time.Until(at) + 3*time.Second)
		for _, due := range sure(s.conn.ClaimDue(s.t.Context(), client.DueRequest{Prefix: "crew", Max: 2})) {
			if due.Agent().ID().Name == s.name {
				return []string{"too early", "as then", "current"}[i]
			}
		}
	}
	return "none"
}

func probePins(s *scene) string {
	pin := func(label string) {
		sure(s.agent().Pin(s.t.Context(), s.save(subjectName, client.Label("pin", label)).Number))
	}
	pin("old")
	s.mark()
	pin("new")
	s.operate()
	var pins []string
	for v, err := range s.agent().Versions(s.t.Context()) {
		if sure(v, err).Pinned {
			pins = append(pins, v.Labels["pin"])
		}
	}
	return inWords(pins, map[string]string{"": "none", "old": "as then", "new old": "current"})
}

func probeTags(s *scene) string {
	s.save(subjectName, client.Tags("old"))
	s.mark()
	s.save(subjectName, client.Tags("new"))
	s.operate()
	var tags []string
	for _, tag := range []string{"old", "new"} {
		for a, err := range s.conn.Agents(s.t.Context(), "", client.HasTags(tag)) {
			if sure(a, err).ID.Name == s.name {
				tags = append(tags, tag)
			}
		}
	}
	return inWords(tags, map[string]string{"": "none", "old": "as then", "new": "current"})
}

func probeStream(s *scene) string {
	write := func(value string) {
		w := s.agent().StreamWriter(client.StreamOptions{})
		defer w.Close()
		sure(0, w.Append(s.t.Context(), hawser.StreamEntry{Attempt: value, Values: []json.RawMessage{[]byte(value)}}))
		sure(0, w.Flush(s.t.Context()))
		s.save(subjectName)
	}
	write("1")
	s.mark()
	write("2")
	s.operate()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	var events []string
	for e, err := range s.agent().FollowStream(ctx) {
		if ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
			break
		}
		if sure(e, err).Type == hawser.StreamChunk || e.Type == hawser.StreamExpired {
			events = append(events, cmp.Or(string(e.Value), e.Type.String()))
		}
	}
	return inWords(events, map[string]string{"": "empty", "1 2": "current", "expired": "`expired`"})
}

// transact begins the transaction "order" of both agents, and lets the voters vote yes.
func (s *scene) transact(voters ...string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	tasks := []client.TxnTask{{Agent: subjectName}, {Agent: partnerName}}
	s.conn.Transact(ctx, client.Txn{ID: "order", Participants: tasks, Timeout: hawser.MaxTxnTimeout})
	for _, name := range voters {
		head := sure(s.conn.Agent(name).ShowVersion(s.t.Context(), 0))
		sure(0, s.conn.Agent(name).VoteYes(s.t.Context(), "order", []byte("ordered"), true, client.ExpectVersion(head.Number)))
	}
}

func (s *scene) txnOutcome() string {
	info, err := s.conn.Txn(s.t.Context(), "order")
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return "unknown"
	case sure(info, err).Undone:
		return "undone"
	case info.State == hawser.TxnAborted:
		return "aborted"
	case info.State == hawser.TxnCommitted:
		return "stays committed"
	}
	return "stays open"
}

// probeOpenTxn gives a new cluster an archive that contains the transaction.
func probeOpenTxn(s *scene) string {
	s.mark()
	s.save(subjectName)
	s.transact(subjectName)
	s.movedArchive = s.archive + "-open"
	s.hawser("snapshot", "save", s.movedArchive)
	s.operate()
	return s.txnOutcome()
}

func probeCommit(s *scene) string {
	s.mark()
	s.transact(subjectName, partnerName)
	s.operate()
	return s.txnOutcome() + s.warns("transaction order")
}

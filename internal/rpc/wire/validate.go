// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// CheckSave validates the metadata of a save to agent, and the list of messages that the save
// consumes. Nodes run the checks in this file on every request, and clients run them first to avoid
// a round trip.
func CheckSave(agent hawser.AgentID, r *hawserv1.SaveRequest) error {
	invalid := func(format string, args ...any) error {
		return hawser.Errorf(hawser.CodeInvalid, "save", agent.String(), format, args...)
	}
	for _, f := range []struct {
		name, value string
		limit       int
	}{
		{"content type", r.GetContentType(), hawser.MaxContentType},
		{"schema", r.GetSchema(), hawser.MaxSchema},
		{"instance", r.GetInstance(), hawser.MaxInstance},
	} {
		if why := TextProblem(f.value, f.limit); why != "" {
			return invalid("the %s %s", f.name, why)
		}
	}
	if why := labelsProblem(SaveLabels(r)); why != "" {
		return invalid("%s", why)
	}
	if n := len(r.GetDerivedFrom()); n > hawser.MaxDerivedFrom {
		return invalid("derived from %d versions, the limit is %d", n, hawser.MaxDerivedFrom)
	}
	if n := len(r.GetConsume()); n > hawser.MaxConsumed {
		return invalid("the save consumes %d messages, the limit is %d", n, hawser.MaxConsumed)
	}
	consumed := slices.Clone(r.GetConsume())
	slices.Sort(consumed)
	for i, n := range consumed {
		if n == 0 || i > 0 && n == consumed[i-1] {
			return invalid("cannot consume message %d: message numbers must be positive and unique", n)
		}
	}
	return nil
}

// CheckStateSize returns an error if a state of size bytes is too large to save.
func CheckStateSize(agent hawser.AgentID, size uint64) error {
	if size > hawser.MaxStateSize {
		return hawser.Errorf(hawser.CodeTooLarge, "save", agent.String(), "the state has %d bytes, the limit is %d", size, hawser.MaxStateSize)
	}
	return nil
}

// CheckEmissions validates the messages that a save to agent sends. An error about a single message
// has op as its Op.
func CheckEmissions(op string, agent hawser.AgentID, emissions []*hawserv1.Emission) error {
	if n := len(emissions); n > hawser.MaxEmitted {
		return hawser.Errorf(hawser.CodeInvalid, "save", agent.String(), "the save sends %d messages, the limit is %d", n, hawser.MaxEmitted)
	}
	size := 0
	tagsOf := map[hawser.AgentID][]string{}
	for _, e := range emissions {
		to, err := AgentFromProto(e.GetAgent())
		if err != nil {
			return err
		}
		if to.Namespace != agent.Namespace {
			return hawser.Errorf(hawser.CodeInvalid, "save", agent.String(), "cannot send a message to %q, which is in another namespace", to)
		}
		if err := checkQuestion(op, agent, to, e); err != nil {
			return err
		}
		labels := EmissionLabels(agent, e)
		if err := CheckMessage(op, to, labels, e.GetPayload()); err != nil {
			return err
		}
		tags, err := RecipientTags(op, to, e.GetCreate(), e.GetTags())
		if err != nil {
			return err
		}
		if len(tags) > 0 { // the agent gets the tags of all its messages
			if tagsOf[to], err = RecipientTags(op, to, true, append(tagsOf[to], tags...)); err != nil {
				return err
			}
		}
		for _, tag := range tags {
			size += len(tag)
		}
		size += len(e.GetPayload()) + len(to.Name)
		for key, value := range labels {
			size += len(key) + len(value)
		}
	}
	if size > hawser.MaxEmittedBytes {
		return hawser.Errorf(hawser.CodeTooLarge, "save", agent.String(), "the save sends %d bytes of messages, the limit is %d", size, hawser.MaxEmittedBytes)
	}
	return nil
}

// CheckMessage validates the labels and payload of a message. The argument to is the recipient.
func CheckMessage(op string, to hawser.AgentID, labels map[string]string, payload []byte) error {
	if len(payload) > hawser.MaxMessage {
		return hawser.Errorf(hawser.CodeTooLarge, op, to.String(), "the message has %d bytes, the limit is %d", len(payload), hawser.MaxMessage)
	}
	if why := labelsProblem(labels); why != "" {
		return hawser.Errorf(hawser.CodeInvalid, op, to.String(), "%s", why)
	}
	return nil
}

// CheckEffectEnds validates the effect outcomes that one request reports for agent.
func CheckEffectEnds(op string, agent hawser.AgentID, ends []*hawserv1.EffectEnd) error {
	if n := len(ends); n > hawser.MaxEffectsPerSave {
		return hawser.Errorf(hawser.CodeInvalid, op, agent.String(), "the request finishes %d effects, the limit is %d", n, hawser.MaxEffectsPerSave)
	}
	size, seen := 0, map[string]bool{}
	for _, m := range ends {
		if err := hawser.CheckEffectID(m.GetId()); err != nil {
			return err
		}
		why := TextProblem(m.GetReason(), hawser.MaxReason)
		switch {
		case why != "":
			why = "the reason " + why
		case m.GetFailed() && (m.GetReason() == "" || len(m.GetResult()) > 0):
			why = "a failed effect must have a reason and no result"
		case !m.GetFailed() && m.GetReason() != "":
			why = "only a failed effect can have a reason"
		case seen[m.GetId()]:
			why = "the request finishes the effect twice"
		}
		if why != "" {
			return hawser.Errorf(hawser.CodeInvalid, op, agent.String()+" "+m.GetId(), "%s", why)
		}
		seen[m.GetId()] = true
		size += len(m.GetResult()) + len(m.GetReason())
	}
	if size > hawser.MaxEffectResult {
		return hawser.Errorf(hawser.CodeTooLarge, op, agent.String(),
			"the results have %d bytes, the limit is %d; store large results elsewhere and record their location", size, hawser.MaxEffectResult)
	}
	return nil
}

// labelsProblem describes why labels are invalid, or returns "" if they are valid.
func labelsProblem(labels map[string]string) string {
	if n := len(labels); n > hawser.MaxLabels {
		return fmt.Sprintf("%d labels, the limit is %d", n, hawser.MaxLabels)
	}
	for key, value := range labels {
		if key == "" {
			return "a label has an empty key"
		}
		if why := TextProblem(key, hawser.MaxLabelKey); why != "" {
			return fmt.Sprintf("label key %.40q %s", key, why)
		}
		if why := TextProblem(value, hawser.MaxLabelValue); why != "" {
			return fmt.Sprintf("the value of label %q %s", key, why)
		}
	}
	return ""
}

// TextProblem returns "" if s is a valid single-line text of at most limit bytes. Otherwise it
// returns a phrase such as "is not valid UTF-8", for the caller to append to the field's name.
func TextProblem(s string, limit int) string {
	switch {
	case len(s) > limit:
		return fmt.Sprintf("is longer than %d bytes", limit)
	case !utf8.ValidString(s):
		return "is not valid UTF-8"
	case strings.ContainsFunc(s, unicode.IsControl):
		return "contains a control character"
	}
	return ""
}

// MaxStepError is the number of bytes of a step's error that a client sends, and that a node examines.
const MaxStepError = 2048

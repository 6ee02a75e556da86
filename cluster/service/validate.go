// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// saveCommand performs the checks of r that need neither state nor content, and returns its command
// and request ID. The command's content has metadata but no data yet.
func saveCommand(r *hawserv1.SaveRequest) (*history.Save, hawser.RequestID, error) {
	var none hawser.RequestID
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, none, err
	}
	id, err := wire.RequestFromProto(r.GetRequest(), hawser.RequestSave, agent, r.ExpectVersion)
	if err != nil {
		return nil, none, err
	}
	if err := wire.CheckSave(agent, r); err != nil {
		return nil, none, err
	}
	if n := len(r.GetSha256()); n != len(hawser.Hash{}) {
		return nil, none, invalid("save", agent, "the SHA-256 of the state must have 32 bytes, got %d", n)
	}
	command := &history.Save{
		Agent:    agent,
		Request:  requestOf(id, r.GetRequest().GetAttempt()),
		Expect:   id.Expect,
		Instance: r.GetInstance(),
		Fence:    r.GetFence(), Force: r.GetForce(), IfUnowned: r.GetIfUnowned(),
		Labels:      wire.SaveLabels(r),
		ContentType: r.GetContentType(),
		Schema:      r.GetSchema(),
		SHA256:      hawser.Hash(r.GetSha256()),
	}
	if len(r.GetEndLease()) > 0 {
		if command.EndLease, err = wire.LeaseFromProto(r.GetEndLease()); err != nil {
			return nil, none, err
		}
	}
	if from := r.GetRestored(); from != nil {
		if r.GetVote() != nil {
			return nil, none, invalid("save", agent, "a vote cannot restore a version from an archive")
		}
		command.Restored = new(restoredFrom(from))
		command.Commits = from.GetStepCommits()
	}
	if err := setSaveMissing(command, r); err != nil {
		return nil, none, err
	}
	if err := checkScopes(command, r); err != nil {
		return nil, none, err
	}
	if err := setSaveTags(command, r.GetTags()); err != nil {
		return nil, none, err
	}
	if command.Effects, err = effectEnds("save", agent, r.GetEffects()); err != nil {
		return nil, none, err
	}
	for _, ref := range r.GetDerivedFrom() {
		from, err := wire.RefFromProto(ref)
		if err != nil {
			return nil, none, fmt.Errorf("derived from: %w", err)
		}
		command.DerivedFrom = append(command.DerivedFrom, from)
	}
	if err := setSaveMessages(command, r); err != nil {
		return nil, none, err
	}
	return command, id, setContentHeader(command, r)
}

// setSaveMissing validates the agents that must be missing, and copies them from r to command.
func setSaveMissing(command *history.Save, r *hawserv1.SaveRequest) error {
	switch n := len(r.GetIfMissing()); {
	case n > history.MaxMissing:
		return invalid("save", command.Agent, "if_missing has %d agents, the limit is %d", n, history.MaxMissing)
	case n > 0 && r.GetVote() != nil:
		return invalid("save", command.Agent, "a vote cannot have if_missing")
	}
	for _, name := range r.GetIfMissing() {
		id, err := hawser.NewAgentID(command.Agent.Namespace, name)
		if err != nil {
			return fmt.Errorf("if_missing: %w", err)
		}
		command.IfMissing = append(command.IfMissing, id.Name)
	}
	return nil
}

// setContentHeader copies the payload's metadata from r to command: keyframe or delta, the base,
// the encoding, the content size and the state size.
func setContentHeader(command *history.Save, r *hawserv1.SaveRequest) error {
	payload := r.GetPayload()
	isDelta := payload.GetBase() != nil
	content, err := wire.ContentFromProto(payload, isDelta)
	if err != nil {
		return invalid("save", command.Agent, "%w", err)
	}
	command.Content = record.Content{Kind: content.Kind, Encoding: content.Encoding, Size: content.Size}
	command.Size = r.GetStateSize()
	if !isDelta {
		command.Size = cmp.Or(command.Size, content.Size)
	}
	if err := wire.CheckStateSize(command.Agent, max(command.Size, content.Size)); err != nil {
		return err
	}
	if !isDelta {
		if command.Size != content.Size {
			return invalid("save", command.Agent, "the state has %d bytes, but its keyframe has %d", command.Size, content.Size)
		}
		return nil
	}
	number, sha, err := wire.BaseFromProto(payload.GetBase())
	switch {
	case err != nil:
		return invalid("save", command.Agent, "%w", err)
	case content.Encoding != record.Raw:
		return invalid("save", command.Agent, "a delta must not be compressed, but its encoding is %s", content.Encoding)
	case content.Size > record.MaxDelta:
		return invalid("save", command.Agent, "the delta has %d bytes, the limit is %d; save the whole state", content.Size, record.MaxDelta)
	}
	command.Base = &history.Base{Number: number, SHA256: sha}
	return nil
}

func requestOf(id hawser.RequestID, attempt uint32) history.Request {
	return history.Request{Nonce: id.Nonce, Generation: uint64(id.Generation), Seen: id.Seen, Attempt: attempt}
}

// invalid returns the error for a request that every node would reject. An error formatted with %w
// contributes only its text.
func invalid(op string, key fmt.Stringer, format string, args ...any) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: op, Key: key.String(), Msg: fmt.Errorf(format, args...).Error()}
}

// tooLarge is like invalid, for a request that exceeds a size limit.
func tooLarge(op string, key fmt.Stringer, format string, args ...any) error {
	return hawser.Errorf(hawser.CodeTooLarge, op, key.String(), format, args...)
}

func checkInstance(op string, key fmt.Stringer, instance string) error {
	if why := wire.TextProblem(instance, hawser.MaxInstance); why != "" {
		return invalid(op, key, "the instance %s", why)
	}
	return nil
}

func checkReason(op string, key fmt.Stringer, reason string, required bool) error {
	why := wire.TextProblem(reason, hawser.MaxReason)
	if required && reason == "" {
		why = "is missing"
	}
	if why != "" {
		return invalid(op, key, "the reason %s", why)
	}
	return nil
}

// deadlineOf converts a deadline in cluster time to Unix nanoseconds. why describes an invalid
// deadline, and is "" otherwise.
func deadlineOf(m *timestamppb.Timestamp) (deadline int64, why string) {
	switch deadline = wire.TimeFromProto(m); {
	case m == nil:
		return 0, "the deadline is missing"
	case deadline == 0:
		return 0, "the deadline must be between the years 1970 and 2200"
	}
	return deadline, ""
}

// enum converts a protobuf enum value. A value that does not fit in a byte becomes zero, which is
// never valid.
func enum[T ~uint8, P ~int32](value P) T {
	if value < 0 || value > math.MaxUint8 {
		return 0
	}
	return T(value)
}

// checkNewNames rejects a command that would create a name that ends in a space, because the space
// is invisible in listings. The leader checks this before proposing, so it is not a state machine
// rule and needs no feature level.
func (b *Backend) checkNewNames(c fsm.Command) error {
	if s, ok := c.(*history.Save); ok && s.Labels[wire.LabelArchive] != "" {
		return nil // the name comes from an archive and is not new
	}
	traits := fsm.TraitsOf(c)
	for i := range traits.Parts {
		if err := b.checkNewName(traits.Parts[i].New); err != nil {
			return err
		}
	}
	return b.checkNewName(traits.New)
}

// checkNewName refuses a name that ends in a space, unless the name is in use.
func (b *Backend) checkNewName(n table.NewName) error {
	if last, _ := utf8.DecodeLastRuneInString(n.ID.Name); !unicode.IsSpace(last) {
		return nil
	}
	view, err := b.Machine.View()
	if err != nil {
		return err
	}
	defer closeView(view)
	if is, err := isInUse(view, n); is || err != nil {
		return err
	}
	return invalid(n.Op, n.ID, "a new name must not end in a space; remove the space")
}

// isInUse reports whether the name in n is already in use. A name is in use if it belongs to an
// agent or to an agent's record. Depending on the kind of n, it is also in use if it names a held
// resource, a cut, or a prefix of existing agents.
func isInUse(view *fsm.View, n table.NewName) (bool, error) {
	for _, name := range []string{n.ID.Name, strings.TrimPrefix(n.ID.Name, layout.RecordPrefix)} {
		if _, family, err := table.ReadAgent(view.Snap, new([]byte), hawser.AgentID{Namespace: n.ID.Namespace, Name: name}); err != nil || family != 0 {
			return true, err
		}
	}
	switch {
	case n.Resource != nil:
		holding, _, err := view.Claims().Holding(*n.Resource)
		return len(holding.Holders) > 0, err
	case n.IsCut:
		if _, err := view.Cuts().Info(n.ID); !errors.Is(err, hawser.ErrNotFound) {
			return true, err
		}
	case n.IsPrefix:
		below, err := view.Agents(n.ID.Namespace, n.ID.Name, "", 1)
		return len(below) > 0, err
	}
	return false, nil
}

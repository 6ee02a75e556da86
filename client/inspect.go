// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/diff"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// ChangeKind is the type of a [Change].
type ChangeKind uint8

const (
	// ChangeAdded paths are in the second version only.
	ChangeAdded ChangeKind = iota + 1
	// ChangeRemoved paths are in the first version only.
	ChangeRemoved
	// ChangeReplaced paths are in both, with different values.
	ChangeReplaced
)

// String returns "added", "removed" or "changed".
func (k ChangeKind) String() string {
	switch k {
	case ChangeAdded:
		return "added"
	case ChangeRemoved:
		return "removed"
	case ChangeReplaced:
		return "changed"
	}
	return fmt.Sprintf("change %d", uint8(k))
}

// Change is one difference between two JSON documents.
type Change struct {
	Kind ChangeKind
	// Path is a JSON Pointer (RFC 6901), empty for the whole document. Array indexes refer to the
	// second version, except that the index of a removed element refers to the first.
	Path string
	// Old and New are the values as JSON, shortened to about 80 bytes. They are empty for an absent
	// value.
	Old, New string
}

// Range is one difference between two versions that are not JSON: the bytes from OldStart up to
// OldEnd were replaced by those from NewStart up to NewEnd. Either range may be empty.
type Range struct {
	OldStart, OldEnd int64
	NewStart, NewEnd int64
}

// Diff describes how two versions differ.
type Diff struct {
	From, To hawser.Version
	// JSON is set if both versions were compared as JSON. Changes then holds the differences, and
	// is empty if only the formatting differs. Otherwise Ranges holds the differences.
	JSON    bool
	Changes []Change
	Ranges  []Range
	// NotJSON explains why states that begin like JSON were compared as bytes, such as "version 2:
	// line 4: invalid character 'N' looking for beginning of value". It is empty in all other
	// cases.
	NotJSON string
	// Truncated is set if there may be more differences. A diff reports at most 1,000 differences
	// and descends at most 64 levels. It also stops if its paths are much longer than the states.
	Truncated bool
}

// Diff restores two versions of the agent and returns their differences. Version 0 means the head.
// Numbers are compared by their digits, objects regardless of key order, and arrays as lists that
// mostly grow at the end. JSON may be in UTF-16 or begin with a byte order mark, as Windows
// programs write it. Diff holds both states in memory, and does not move the handle's position. The
// errors are those of [Agent.Restore].
func (a *Agent) Diff(ctx context.Context, from, to uint64, opts ...ReadOption) (Diff, error) {
	o := showOptions(opts)
	read := func(number uint64) (Checkpoint, error) {
		if a.err != nil {
			return Checkpoint{}, a.err
		}
		ctx, cancel := a.client.budget(ctx, int(a.position().size))
		defer cancel()
		o.version = number
		cp, _, err := a.restore(ctx, o)
		return cp, err
	}
	older, err := read(from)
	if err != nil {
		return Diff{}, err
	}
	newer, err := read(to)
	if err != nil {
		return Diff{}, err
	}
	return Compare(older, newer), nil
}

// Compare returns the differences between two states, by the rules of [Agent.Diff]. It makes no call, and
// the states may belong to different agents.
func Compare(older, newer Checkpoint) Diff {
	r := diff.Compare(older.State, newer.State, diff.Limits{})
	notJSON := ""
	if !r.JSON {
		from, to := config.PlainText(older.State), config.PlainText(newer.State)
		if asText := diff.Compare(from, to, diff.Limits{}); asText.JSON {
			r = asText
		} else {
			notJSON = cmp.Or(whyNotJSON(older.Version.Number, from), whyNotJSON(newer.Version.Number, to))
		}
	}
	return Diff{
		From: older.Version, To: newer.Version, JSON: r.JSON, Truncated: r.Truncated,
		Changes: convert(r.Changes, changeFrom), Ranges: convert(r.Ranges, rangeFrom), NotJSON: notJSON,
	}
}

// whyNotJSON returns the syntax error in a text that begins like JSON. It returns "" if the text is
// valid or does not begin like JSON.
func whyNotJSON(version uint64, text []byte) string {
	if begin := bytes.TrimLeft(text, " \t\r\n"); len(begin) == 0 || begin[0] != '{' && begin[0] != '[' {
		return ""
	}
	err := json.Unmarshal(text, &json.RawMessage{})
	if err == nil {
		return ""
	}
	line := 1
	if at, ok := errors.AsType[*json.SyntaxError](err); ok {
		line += bytes.Count(text[:min(at.Offset, int64(len(text)))], []byte("\n"))
	}
	return fmt.Sprintf("version %d: line %d: %v", version, line, err)
}

func changeFrom(c diff.Change) Change {
	return Change{Kind: ChangeKind(c.Kind), Path: c.Path, Old: c.Old, New: c.New}
}

func rangeFrom(r diff.Range) Range {
	return Range{OldStart: r.Old.Start, OldEnd: r.Old.End, NewStart: r.New.Start, NewEnd: r.New.End}
}

// impactTime is the extra time that an Impact query gets. A busy node needs this long for the
// largest query.
const impactTime = 5 * time.Second

// Impact lists the agents that have versions derived from a given version.
type Impact struct {
	Affected []Affected
	// Truncated is set if more agents are affected.
	Truncated bool
}

// Affected is an agent that has versions derived from a given version.
type Affected struct {
	Agent hawser.AgentID
	// Versions holds the numbers of up to 1,000 derived versions, in ascending order.
	Versions []uint64
	// Via is the version from which the earliest of these versions was derived.
	Via hawser.VersionRef
}

// Impact returns the versions that were derived from ref, directly or indirectly: through
// [DerivedFrom], messages that ref sent, forks, rollbacks, or later saves of the same agent.
// Messages count only once all nodes run a release that tracks them. [Limit] sets the maximum
// number of agents, 1,000 by default and 10,000 at most. ref may be a removed version.
//
// The error matches hawser.ErrNotFound if the agent does not exist, or if the agent never had the
// version and no save has referred to it.
func (c *Client) Impact(ctx context.Context, ref hawser.VersionRef, opts ...ListOption) (Impact, error) {
	if err := checkNumber("impact", ref.Agent, ref.Number); err != nil {
		return Impact{}, err
	}
	o := listOptions(opts)
	req := &hawserv1.ImpactRequest{
		Agent: wire.AgentToProto(ref.Agent), Version: ref.Number, Limit: uint32(max(o.limit, 0)), Read: o.proto(),
	}
	cl := c.read("impact", ref.String(), o)
	cl.workTime = impactTime
	resp, err := hawserv1.NewStateClient(cl).Impact(ctx, req)
	if err != nil {
		return Impact{}, err
	}
	return Impact{Affected: convert(resp.GetAffected(), affectedFromProto), Truncated: resp.GetTruncated()}, nil
}

func affectedFromProto(m *hawserv1.Affected) Affected {
	return Affected{
		Agent:    hawser.AgentID{Namespace: m.GetAgent().GetNamespace(), Name: m.GetAgent().GetName()},
		Versions: m.GetVersions(),
		Via: hawser.VersionRef{
			Agent:  hawser.AgentID{Namespace: m.GetVia().GetAgent().GetNamespace(), Name: m.GetVia().GetAgent().GetName()},
			Number: m.GetVia().GetNumber(),
		},
	}
}

// Verification is the result of [Client.Verify] for one agent.
type Verification struct {
	Agent hawser.AgentID
	// Versions is the number of versions that were rebuilt and checked against their SHA-256. Bytes
	// is their total size.
	Versions uint64
	Bytes    int64
	// Bad lists the versions that failed the check.
	Bad []BadVersion
}

// BadVersion is a version that cannot be restored.
type BadVersion struct {
	Number uint64
	Reason string
}

// Verify makes one node rebuild every version of the agents that [Client.Agents] would list, and
// check it against its SHA-256. It yields one item per agent, and stops at the first error. It
// reads all stored content, so it can be slow; only ctx limits its duration.
func (c *Client) Verify(ctx context.Context, prefix string, opts ...ReadOption) iter.Seq2[Verification, error] {
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return errorSeq[Verification](err)
	}
	o := showOptions(opts)
	return func(yield func(Verification, error) bool) {
		req := &hawserv1.VerifyRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Read: o.proto()}
		cl, complete := c.readAnywhere("verify", prefix), false
		for m, err := range follow(ctx, cl, hawserv1.NewStateClient(cl).Verify, req) {
			if complete = err == nil && m.GetAgent() == nil; complete { // a message without an agent is the final summary
				continue
			}
			if !yield(verificationFromProto(m), err) || err != nil {
				return
			}
		}
		if !complete {
			yield(Verification{}, &hawser.Error{Code: hawser.CodeUnavailable, Op: "verify", Key: prefix, Msg: "the node ended the stream before verification was complete"})
		}
	}
}

func verificationFromProto(m *hawserv1.VerifyResponse) Verification {
	return Verification{
		Agent:    hawser.AgentID{Namespace: m.GetAgent().GetNamespace(), Name: m.GetAgent().GetName()},
		Versions: m.GetVersions(), Bytes: int64(m.GetBytes()),
		Bad: convert(m.GetBad(), func(b *hawserv1.BadVersion) BadVersion {
			return BadVersion{Number: b.GetNumber(), Reason: b.GetReason()}
		}),
	}
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"encoding/hex"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// DefaultNamespace is the namespace that is used if none is specified.
const DefaultNamespace = "default"

// AgentID identifies an agent, independently of the process that runs it. Create one with
// [NewAgentID]; the zero value is not a valid id. Values are comparable, and equal values identify
// the same agent.
type AgentID struct {
	// Namespace isolates agents of different teams or purposes.
	Namespace string
	// Name is 1 to 512 bytes of UTF-8 in normal form C, with segments separated by slashes. It
	// contains no control or format characters, except for the zero-width joiner and non-joiner
	// where a script or an emoji needs them.
	Name string
}

// NewAgentID returns the id of the agent namespace/name. An empty namespace means
// [DefaultNamespace]. The name is converted with [Normalize], so that each name has one
// spelling. Errors match [ErrInvalid].
func NewAgentID(namespace, name string) (AgentID, error) {
	if namespace == "" {
		namespace = DefaultNamespace
	}
	if err := CheckNamespace(namespace); err != nil {
		return AgentID{}, err
	}
	if utf8.ValidString(name) && len(name) <= MaxAgentName {
		name = Normalize(name)
	}
	if err := checkName(name); err != nil {
		return AgentID{}, err
	}
	return AgentID{Namespace: namespace, Name: name}, nil
}

// String returns "namespace/name" for display. Programs should use the two fields.
func (a AgentID) String() string { return a.Namespace + "/" + a.Name }

// IsZero reports whether a is the zero value.
func (a AgentID) IsZero() bool { return a == AgentID{} }

// CheckNamespace returns an error that matches [ErrInvalid] unless ns is 1 to 64 bytes of
// lower-case letters, digits, '-', '_' and '.', and starts with a letter or digit.
func CheckNamespace(ns string) error {
	switch {
	case ns == "":
		return invalid("namespace", ns, "is empty")
	case len(ns) > MaxNamespace:
		return invalid("namespace", ns[:MaxNamespace]+"...", "is longer than 64 bytes")
	}
	for i := range len(ns) {
		c := ns[i]
		alnum := 'a' <= c && c <= 'z' || '0' <= c && c <= '9'
		if !alnum && (i == 0 || !strings.ContainsRune("-_.", rune(c))) {
			return invalid("namespace", ns, "may hold only a-z, 0-9, '-', '_' and '.', and starts with a letter or digit")
		}
	}
	return nil
}

// NewPrefix converts prefix with [Normalize], like agent names. It returns an error that
// matches [ErrInvalid] unless prefix consists of whole segments of a valid name. The empty prefix
// matches every agent.
func NewPrefix(prefix string) (string, error) {
	if prefix == "" {
		return "", nil
	}
	if utf8.ValidString(prefix) && len(prefix) <= MaxAgentName {
		prefix = Normalize(prefix)
	}
	return prefix, checkName(strings.TrimSuffix(prefix, "/"))
}

func checkName(name string) error {
	switch {
	case name == "":
		return invalid("agent name", name, "is empty")
	case len(name) > MaxAgentName:
		return invalid("agent name", strings.ToValidUTF8(name[:64], "?")+"...", "is longer than 512 bytes")
	case !utf8.ValidString(name):
		return invalid("agent name", name, "is not UTF-8")
	}
	for i, r := range name {
		if isJoiner(r) && joins(name[:i], name[i+utf8.RuneLen(r):]) {
			continue
		}
		if unicode.Is(invisible, r) {
			return invalid("agent name", name, "holds a control or formatting character")
		}
	}
	for segment := range strings.SplitSeq(name, "/") {
		switch segment {
		case "":
			return invalid("agent name", name, "has an empty segment (a slash at either end, or two together)")
		case ".", "..":
			return invalid("agent name", name, "has a segment \".\" or \"..\"")
		}
	}
	return nil
}

// isJoiner reports whether r is the zero-width non-joiner or joiner.
func isJoiner(r rune) bool { return r == '\u200c' || r == '\u200d' }

// joins reports whether a zero-width joiner between the strings before and after has a visible
// effect. The joiner needs a character on each side, and at least one of the two must be non-Latin.
// Anywhere else the joiner is invisible, so two different names would look the same.
func joins(before, after string) bool {
	const beyondLatin = 0x300
	left, _ := utf8.DecodeLastRuneInString(before)
	right, _ := utf8.DecodeRuneInString(after)
	character := func(r rune) bool {
		return r > unicode.MaxASCII && !isJoiner(r) || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
	}
	return before != "" && after != "" && character(left) && character(right) && max(left, right) >= beyondLatin
}

// invalid returns the error for an invalid name or id. The state machine stores the errors about
// namespaces and agent names when it rejects an archive item, so never reword them.
func invalid(what, value, why string) error {
	return &Error{Code: CodeInvalid, Op: what, Key: value, Msg: why}
}

// Revision counts the commands that changed the cluster. It orders everything
// that happened within one generation and serves as a read-your-writes token.
type Revision uint64

// Generation identifies one lifetime of a cluster. It starts as the Unix time of the bootstrap in
// seconds, and increases with each full restore. Zero means unknown.
type Generation uint64

// Hash is a SHA-256 digest.
type Hash [32]byte

// String returns the hash in hex.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// VersionState indicates whether the content of a version can be restored.
type VersionState uint8

const (
	// VersionLive can be restored.
	VersionLive VersionState = iota + 1
	// VersionGone was removed by retention or delete.
	VersionGone
	// VersionBad was found corrupt and is never served.
	VersionBad
)

// String returns "live", "gone" or "bad".
func (s VersionState) String() string {
	switch s {
	case VersionLive:
		return "live"
	case VersionGone:
		return "gone"
	case VersionBad:
		return "bad"
	}
	return "unknown"
}

// Version describes one immutable saved state of an agent, without its
// content.
type Version struct {
	Agent AgentID
	// Number is the version's position in the agent's history. It never changes and is never reused,
	// even if the agent is deleted and recreated. Numbers start at 1, or above the numbers of all agents
	// of the namespace that were deleted over 30 days ago.
	Number uint64
	// Size is the length of the content in bytes.
	Size int64
	// SHA256 is the hash of the content.
	SHA256 Hash
	// Parent is the number of the preceding version, or 0 for the first version.
	Parent uint64
	// Epoch is the epoch of the claim under which the version was saved, or 0 without a claim.
	Epoch uint64
	// Instance is the process that saved the version.
	Instance string
	// Labels holds the caller's labels. It is nil if there are none.
	Labels      map[string]string
	ContentType string
	Schema      string
	// CreatedAt is taken from the cluster's clock, not from a machine's clock.
	CreatedAt time.Time
	Revision  Revision
	State     VersionState
	// StoredSize is the number of bytes stored for the version. It is 0 if the version shares
	// another version's content.
	StoredSize int64
	// Origin is the version whose content this version copies: a version of the same agent after a
	// rollback, or of another agent after a fork. It is zero for a save.
	Origin VersionRef
	// DerivedFrom lists the versions from which this version was computed. It contains the versions
	// that the writer declared, and the sender's version for each message that the save consumed.
	DerivedFrom []VersionRef
	// Pinned versions are not removed by retention.
	Pinned bool
	// Txn is the id of the transaction that created the version, if any.
	Txn string
	// MovedMessages is set if the save consumed or sent messages. Archives preserve neither this
	// field nor Txn.
	MovedMessages bool
	// Tags holds the agent's tags as of this version, sorted. Unlike labels, tags pass to the next
	// version unless its save replaces them.
	Tags []string
	// LostTags holds the tags that a rollback or a restore has removed, and that the agent has not
	// regained, sorted. An erasure by such a tag names the agent. See also [ManyLostTags].
	LostTags []string
	// Order sorts the results of a query by tag, highest first. If it is 0, the agent's creation time
	// in Unix microseconds applies.
	Order uint64
	// Resumes is set only by a rollback to a cut. It is the number of the version from which the agent
	// continues as if it had stopped there: finished, or with the same open questions.
	Resumes uint64
}

// VersionRef identifies a version of an agent.
type VersionRef struct {
	Agent  AgentID
	Number uint64
}

// IsZero reports whether r is the zero value.
func (r VersionRef) IsZero() bool { return r == VersionRef{} }

// String returns "namespace/name@number".
func (r VersionRef) String() string { return fmt.Sprintf("%s@%d", r.Agent, r.Number) }

// Agent describes an agent.
type Agent struct {
	ID AgentID
	// Head is the agent's highest version number.
	Head uint64
	// Version is the agent's newest version, or nil if the agent has no live version.
	Version *Version
	// Versions counts the live versions. StoredSize is their stored size in bytes.
	Versions   uint64
	StoredSize int64
	CreatedAt  time.Time
	// Epoch increases each time the agent is claimed, and so identifies one period of ownership.
	Epoch uint64
	// Owner is the instance that owns the agent, if any.
	Owner string
	// Fenced is set if the agent rejects writes without a fence. A claim sets it, and it stays set
	// until the agent is explicitly unclaimed.
	Fenced bool
	// LastError is nil unless the agent's last step has failed. It needs feature level 11.
	LastError *LastError
}

// LastError describes the failure of an agent's last step. The save of a later step removes it.
type LastError struct {
	// Text is the redacted error, as one line of at most [MaxProblem] bytes. A truncated text ends with "…".
	Text string
	// Instance is the process that ran the step.
	Instance string
	// Since is the time of the first of the consecutive failures, and At is the time of the last.
	Since, At time.Time
}

// Fence proves that its holder still has a claim or a lock. Tokens are comparable only within one
// resource, where the higher token is newer.
type Fence struct {
	Resource string
	// Token is the fencing token. Its upper 32 bits hold the cluster's generation. Its lower 32
	// bits hold the agent's epoch for a claim, or the grant number for a lock.
	Token uint64
}

// DeletedAgent summarizes the deleted agents that shared one name and can still be undeleted.
type DeletedAgent struct {
	ID AgentID
	// Versions is the number of versions of the deleted agents. StoredSize is the number of bytes
	// stored for these versions.
	Versions   uint64
	StoredSize int64
	// DeletedAt is the time of the most recent delete.
	DeletedAt time.Time
	// Recreated is set if a new agent with the same name exists. In a list by tag, it is also set if
	// the newest deleted agent with the name lacks one of the tags.
	Recreated bool
}

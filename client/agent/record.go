// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/harmless"
)

// RecordPrefix is below what names the records of agents are kept: that of crew/a is
// the agent recovery/crew/a, whose versions are the decisions about it.
const RecordPrefix = "recovery/"

// RecordName returns the agent that keeps the record of another one. A name that is too long
// to stand below [RecordPrefix] is replaced by its SHA-256.
func RecordName(name string) string {
	if full := RecordPrefix + name; len(full) <= hawser.MaxAgentName {
		return full
	}
	return fmt.Sprintf("%s~%x", RecordPrefix, sha256.Sum256([]byte(name)))
}

// Record is what was decided about an agent that has failed.
type Record struct {
	// Quarantined: nobody is to run it, for Reason, until somebody releases it.
	Quarantined bool   `json:"quarantined,omitempty"`
	Reason      string `json:"reason,omitempty"`
	// Last is the newest decision.
	Last Decision `json:"last"`
}

// Decision is one about an agent, and what it was made from.
type Decision struct {
	At time.Time `json:"at"`
	// By is the instance of the client that decided, or whom a person says to be.
	By string `json:"by,omitempty"`
	// Failure is its kind, Evidence what that was derived from.
	Failure  string   `json:"failure,omitempty"`
	Evidence []string `json:"evidence,omitempty"`
	// Action is what was done, Attempt how often in a row by now.
	Action  string `json:"action"`
	Attempt int    `json:"attempt,omitempty"`
	// Outcome is what came of it; empty while that is not known.
	Outcome string `json:"outcome,omitempty"`
	// Took is the time from the evidence to the outcome.
	Took time.Duration `json:"took,omitempty"`
}

// QuarantinedError is an agent that nobody is to run.
type QuarantinedError struct {
	Agent  string
	Record Record
}

// Error implements error.
func (e *QuarantinedError) Error() string {
	return fmt.Sprintf("agent %q is in quarantine since %s: %s; look at %s, and end it with %s",
		e.Agent, e.Record.Last.At.UTC().Format(time.RFC3339), e.Record.Reason,
		hawser.Suggest("hawser agent events", []string{e.Agent}).InText(), hawser.Suggest("hawser agent unquarantine", []string{e.Agent}).InText())
}

// ReadRecord returns the record of an agent, the zero value when nothing was ever
// decided about it.
func ReadRecord(ctx context.Context, c *client.Client, name string) (Record, error) {
	r, _, err := readRecord(ctx, c, name)
	return r, err
}

// readRecord returns the record and its version, 0 for none.
func readRecord(ctx context.Context, c *client.Client, name string) (r Record, version uint64, err error) {
	// The record belongs to the agent: where that exists, no record is an answer.
	cp, err := c.Agent(RecordName(name)).Restore(harmless.Mark(ctx), client.WithoutMessages())
	if errors.Is(err, hawser.ErrNotFound) {
		return r, 0, nil
	}
	if err != nil {
		return r, 0, err
	}
	return r, cp.Version.Number, decodeRecord(name, cp, &r)
}

func decodeRecord(name string, cp client.Checkpoint, r *Record) error {
	if err := json.Unmarshal(cp.State, r); err != nil {
		return fmt.Errorf("record of agent %q, version %d: %w", name, cp.Version.Number, err)
	}
	return nil
}

// Allowed returns a *[QuarantinedError] if nobody is to run the agent. Programs that run
// agents without [Run] ask when they own one, before they start it.
func Allowed(ctx context.Context, c *client.Client, name string) error {
	record, err := ReadRecord(ctx, c, name)
	if err == nil && record.Quarantined {
		err = &QuarantinedError{Agent: name, Record: record}
	}
	return err
}

// String says what was decided, in a line.
func (d Decision) String() string {
	s := d.Action
	if d.Failure != "" {
		s += " because of " + d.Failure
	}
	if len(d.Evidence) > 0 {
		s += " (" + strings.Join(d.Evidence, "; ") + ")"
	}
	if d.Outcome != "" {
		s += ": " + d.Outcome
	}
	return s
}

// WriteRecord adds a decision to the record of an agent, and makes an event of it
// (hawser.EventRuntimeRecovery). It returns what is recorded: a quarantine lasts, for the
// reason that was given first, whatever else is decided, until [Release].
func WriteRecord(ctx context.Context, c *client.Client, name string, r Record) (Record, error) {
	err := changeRecord(ctx, c, name, func(before Record) (Record, error) {
		if before.Quarantined {
			r.Quarantined, r.Reason = true, before.Reason
		}
		return r, nil
	})
	return r, err
}

// changeRecord makes a record of the one before, again if somebody else has meanwhile.
func changeRecord(ctx context.Context, c *client.Client, name string, change func(before Record) (Record, error)) error {
	for {
		before, version, err := readRecord(ctx, c, name)
		if err != nil {
			return err
		}
		r, err := change(before)
		if err != nil {
			return err
		}
		data, err := json.Marshal(r)
		if err != nil {
			return err
		}
		action := r.Last.Action
		if r.Quarantined { // lists find the quarantine by this label, whatever was decided since
			action = "quarantine"
		}
		_, err = c.Agent(RecordName(name)).Save(ctx, data, client.ExpectVersion(version), client.ContentType("application/json"), client.Label("action", action))
		if errors.Is(err, hawser.ErrConflict) && ctx.Err() == nil {
			continue
		}
		if err != nil {
			return err
		}
		what := r.Last.String()
		if r.Reason != "" && r.Last.Failure == "" { // a person's, which is no evidence
			what += ": " + r.Reason
		}
		return c.Agent(name).Note(ctx, hawser.EventRuntimeRecovery, 0, what)
	}
}

// Records returns the decisions about an agent, newest first, at most n.
func Records(ctx context.Context, c *client.Client, name string, n int) (records []Record, err error) {
	a := c.Agent(RecordName(name))
	for v, err := range a.Versions(ctx, client.Limit(n)) {
		if errors.Is(err, hawser.ErrNotFound) {
			return records, nil
		}
		if err != nil {
			return records, err
		}
		cp, err := a.Restore(ctx, client.AtVersion(v.Number))
		if errors.Is(err, hawser.ErrVersionGone) {
			continue
		}
		var r Record
		if err == nil {
			err = decodeRecord(name, cp, &r)
		}
		if err != nil {
			return records, err
		}
		records = append(records, r)
	}
	return records, nil
}

// Quarantine keeps an agent from being run, until [Unquarantine]. One that runs goes on.
func Quarantine(ctx context.Context, c *client.Client, name, by, reason string) error {
	_, err := WriteRecord(ctx, c, name, Record{Quarantined: true, Reason: reason, Last: Decision{At: time.Now(), By: by, Action: "quarantine"}})
	return err
}

// Release ends a quarantine.
//
// Deprecated: [Unquarantine] does the same under a name that says so.
func Release(ctx context.Context, c *client.Client, name, by, reason string) error {
	return Unquarantine(ctx, c, name, by, reason)
}

// Unquarantine ends a quarantine.
func Unquarantine(ctx context.Context, c *client.Client, name, by, reason string) error {
	return changeRecord(ctx, c, name, func(before Record) (Record, error) {
		if !before.Quarantined {
			return before, &hawser.Error{Code: hawser.CodeRefused, Op: "unquarantine", Key: name, Msg: "it is not in quarantine"}
		}
		return Record{Reason: reason, Last: Decision{At: time.Now(), By: by, Action: "release"}}, nil
	})
}

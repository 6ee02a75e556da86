// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"context"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/hint"
	"github.com/hawserdb/hawser/snapshot"
)

// Rebuild returns the version of h with the given number, and its verified content. The number
// 0 selects the newest version. If the version cannot be rebuilt, the error suggests command-line
// flags that select the newest intact version. The argument flags holds the flags that select the
// agent, and the suggestion begins with them.
func Rebuild(ctx context.Context, h *snapshot.History, number uint64, flags string) (*snapshot.Version, []byte, error) {
	v, err := h.Version(number)
	if err == nil {
		var state []byte
		if state, err = h.Materialise(v); err == nil {
			return v, state, nil
		}
		if v.State == hawser.VersionBad {
			err = fmt.Errorf("marked as bad in the cluster: %w", err)
		}
	}
	if code := hawser.CodeOf(err); code != hawser.CodeCorrupt && code != hawser.CodeTooLarge {
		return nil, nil, err
	}
	good, goodErr := newestGood(ctx, h)
	switch {
	case goodErr != nil:
		return nil, nil, errors.Join(err, goodErr)
	case good == 0:
		return nil, nil, hint.Addf(err, "the archive contains no intact version of this agent")
	}
	return nil, nil, hint.Addf(err, "the newest intact version in the archive is %d; use %s--version %d", good, flags, good)
}

// newestGood returns the number of the newest version that can be rebuilt, or 0 if there is none.
// It rebuilds the whole history, mostly one delta after another.
func newestGood(ctx context.Context, h *snapshot.History) (uint64, error) {
	good := uint64(0)
	for v, err := range h.Versions() {
		if err != nil {
			break // versions after the damage are unreadable too
		}
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		if _, err := h.Materialise(v); err == nil {
			good = v.Number
		}
	}
	return good, nil
}

// NoAgentsError returns the error for a selection that matches no agent in the archive.
func NoAgentsError(namespace, prefix string) error {
	return hint.Addf(&hawser.Error{Code: hawser.CodeNotFound, Op: "agents below", Key: namespace + "/" + prefix, Msg: "none found in the archive"},
		"\"hawser snapshot inspect FILE\" lists all agents in the archive")
}

// LiveEntry returns the index entry of an agent that has versions in the archive.
func (v View) LiveEntry(id hawser.AgentID) (snapshot.Entry, error) {
	e, err := v.archive.Agent(id)
	if err == nil && e.Live == 0 {
		err = hint.Addf(hawser.Errorf(hawser.CodeNotFound, "agent", id.String(), "was deleted before the archive was created"),
			`select an earlier backup with --until, or try "hawser agent undelete"`)
	}
	return e, err
}

// ReadableHistory opens an agent's history. If a part of it is damaged, it calls note and returns the rest.
func (v View) ReadableHistory(id hawser.AgentID, note func(string)) (*snapshot.History, error) {
	e, err := v.LiveEntry(id)
	if err != nil {
		return nil, err
	}
	h, err := v.archive.History(e)
	if h != nil && err != nil {
		note("continuing with the readable versions: " + err.Error())
		return h, nil //nolint:nilerr // note has reported the damage
	}
	return h, err
}

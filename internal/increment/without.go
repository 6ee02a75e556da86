// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"io"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// Without copies the increment in r to out, without the agents for which gone returns true. It keeps
// the records that other agents need. New agents of the same namespaces start above the version and
// message numbers of the removed agents, as after [snapshot.Archive.Without].
func Without(out io.Writer, r *Reader, gone func(hawser.AgentID) bool) error {
	w, err := NewWriter(out, r.Header())
	if err != nil {
		return err
	}
	var removed []hawser.AgentID
	isGone := map[hawser.AgentID]bool{}
	remove := func(id hawser.AgentID) bool {
		is, known := isGone[id]
		if !known {
			is = gone(id)
			if isGone[id] = is; is {
				removed = append(removed, id)
			}
		}
		return is
	}
	for rec, err := range r.Records() {
		if err != nil {
			return err
		}
		hadUsers := len(rec.Users) > 0
		if rec.Users = slices.DeleteFunc(rec.Users, remove); hadUsers && len(rec.Users) == 0 {
			err = putFloor(w, rec)
		} else {
			err = w.Append(rec)
		}
		if err != nil {
			return err
		}
	}
	for _, id := range removed {
		if err := w.Put(purgedKey(id), nil); err != nil {
			return err
		}
	}
	return w.Close()
}

// putFloor keeps the numbers that a removed agent has used from being reused. If the removed record
// contains such numbers, putFloor writes a record that makes the namespace's new agents or inboxes
// start above them.
func putFloor(w *Writer, removed Record) error {
	switch kind := removed.Key[0]; {
	case len(removed.Value) == 0:
	case kind == kindAgent:
		a, err := parseItem[*snapshot.Agent](removed.Value)
		if err != nil {
			return err
		}
		return w.Put(FloorKey(a.ID.Namespace), nil, &snapshot.Floor{Namespace: a.ID.Namespace, Number: a.Head, Epoch: a.Epoch})
	case kind == kindInbox:
		box, err := parseItem[*snapshot.Inbox](removed.Value)
		if err != nil {
			return err
		}
		box.ID.Name = ""
		return w.Put(InboxFloorKey(box.ID.Namespace), nil, box)
	}
	return nil
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
)

// Continue declares that a cluster restored from an archive replaces another cluster. Responses
// then name the replaced cluster, and its clients switch to this one. The command is idempotent. It
// cannot be undone, because clients may already have switched.
type Continue struct {
	Cluster [16]byte
}

// Fields implements [table.Record].
func (t *Continue) Fields(f *table.Fields) { f.Raw(t.Cluster[:]) }

// Note implements [audit.Noted].
func (t *Continue) Note() *audit.Note {
	return &audit.Note{Action: "continue cluster", Detail: fmt.Sprintf("%x", t.Cluster)}
}

// Apply implements [Command].
func (t *Continue) Apply(tx *table.Tx) (table.Result, error) {
	c := history.Of(tx)
	refuse := func(code hawser.Code, format string, args ...any) (table.Result, error) {
		return c.Refuse(&hawser.Error{Code: code, Op: "continue", Key: fmt.Sprintf("%x", t.Cluster), Msg: fmt.Sprintf(format, args...)})
	}
	imported, err := c.Imported()
	if err != nil {
		return table.Result{}, err
	}
	none := [16]byte{}
	switch {
	case t.Cluster == none:
		return refuse(hawser.CodeInvalid, "it names no cluster")
	case t.Cluster == c.State.Cluster, t.Cluster == c.State.Continues:
		return c.Result(), nil
	case c.State.Continues != none:
		return refuse(hawser.CodeRefused, "this cluster continues cluster %x already", c.State.Continues)
	case !imported:
		return refuse(hawser.CodeRefused, "only a cluster into which an archive was restored can continue another one")
	}
	c.State.Continues = t.Cluster
	return c.Result(), nil
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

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

// isInUse reports whether an agent, an agent's record, or something of the name's own kind has the name.
func isInUse(view *fsm.View, n table.NewName) (bool, error) {
	for _, name := range []string{n.ID.Name, strings.TrimPrefix(n.ID.Name, auth.RecordPrefix)} {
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

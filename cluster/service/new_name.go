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
	rules "github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/access"
	"github.com/hawserdb/hawser/internal/wire"
)

// checkNewNames refuses a command that would store a new name that ends in a space, because lists hide
// that space. The leader checks this before it proposes, so it is no rule of the machine and needs no
// feature level.
func (b *Backend) checkNewNames(c fsm.Command) error {
	switch c := c.(type) {
	case *history.Save:
		if c.Labels[wire.LabelArchive] != "" { // the name is as old as the archive that it comes from
			return nil
		}
		return b.checkNewName("save", c.Agent, nil)
	case *history.SaveAll:
		for _, save := range c.Saves {
			if err := b.checkNewName("save", save.Agent, nil); err != nil {
				return err
			}
		}
	case *history.Fork:
		return b.checkNewName("fork", c.Agent, nil)
	case *effect.BeginEffect:
		return b.checkNewName("begin effect", c.Agent, nil)
	case *claim.Acquire:
		return b.checkNewName("acquire", c.Resource.Name, func(view *fsm.View) (bool, error) {
			holding, _, err := view.Claims().Holding(c.Resource)
			return len(holding.Holders) > 0, err
		})
	case *cut.MakeCut:
		return b.checkNewName("cut", c.Name, func(view *fsm.View) (bool, error) {
			_, err := view.Cuts().Info(c.Name)
			if errors.Is(err, hawser.ErrNotFound) {
				return false, nil
			}
			return true, err
		})
	case *history.SetRetention:
		if c.Rules != nil {
			return b.checkNewPrefix("retention", c.Namespace, c.Prefix)
		}
	case *rules.SetRule:
		if c.Role != access.None {
			return b.checkNewPrefix("grant", c.Namespace, c.Prefix)
		}
	}
	return nil
}

// checkNewPrefix refuses a prefix that ends in a space, unless it covers an agent.
func (b *Backend) checkNewPrefix(op, namespace, prefix string) error {
	return b.checkNewName(op, hawser.AgentID{Namespace: namespace, Name: prefix}, func(view *fsm.View) (bool, error) {
		below, err := view.Agents(namespace, prefix, "", 1)
		return len(below) > 0, err
	})
}

// checkNewName refuses a name that ends in a space, unless an agent has the name, the name is that of such an
// agent's record, or inUse finds it. inUse may be nil.
func (b *Backend) checkNewName(op string, id hawser.AgentID, inUse func(*fsm.View) (bool, error)) error {
	if last, _ := utf8.DecodeLastRuneInString(id.Name); !unicode.IsSpace(last) {
		return nil
	}
	view, err := b.Machine.View()
	if err != nil {
		return err
	}
	defer closeView(view)
	for _, name := range []string{id.Name, strings.TrimPrefix(id.Name, access.RecordPrefix)} {
		if _, family, err := table.ReadAgent(view.Snap, new([]byte), hawser.AgentID{Namespace: id.Namespace, Name: name}); err != nil || family != 0 {
			return err
		}
	}
	if inUse != nil {
		if is, err := inUse(view); is || err != nil {
			return err
		}
	}
	return invalid(op, id, "a new name must not end in a space; remove the space")
}

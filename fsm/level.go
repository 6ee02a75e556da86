// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// MaxLevel is the feature level of this binary: it knows every command, field and
// rule that was introduced at or below it.
const MaxLevel = table.Level4

// extended is a command with fields that are newer than the command itself. They
// stand at the end of its body and are encoded only if one of them is set, so that
// a command without them has the same bytes at every level; Fields asks
// [table.Fields.More]. The body of a [history.Save] ends with its content: its newer fields go
// before that, announced by a bit of the byte of Force.
type extended interface {
	// FieldLevel returns the level of the newest field that is set, 0 for none. A
	// command that holds commands asks them too.
	FieldLevel() uint32
}

// LevelOf returns the feature level that the cluster must have reached before c may
// be proposed: that of the command, or of its newest field that is set.
func LevelOf(c Command) uint32 {
	level := commandTypes[kindOf(c)].level
	if e, ok := c.(extended); ok {
		level = max(level, e.FieldLevel())
	}
	return level
}

// CheckLevel refuses c while the cluster is at a level below that of c: a member that
// does not know it would stop. The level never falls, so that what passes may be
// proposed whenever that happens.
func CheckLevel(c Command, have uint32) error {
	need := LevelOf(c)
	if have >= need {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeUnavailable, Msg: fmt.Sprintf(
		"this needs feature level %d and the cluster is at %d: the level rises once all nodes run the new version, "+
			"or with \"hawser cluster finish-upgrade\" if the upgrade is held", need, have)}
}

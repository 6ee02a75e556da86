// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"math"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const flagFull = "full"

// FullFlag returns the --full flag of the commands that compare states. See [DiffOptions].
func FullFlag() cli.Flag {
	return &cli.BoolFlag{Name: flagFull, Usage: "show the differing values whole"}
}

// DiffOptions returns the options of a comparison for [FullFlag].
func DiffOptions(c *cli.Context) []client.ReadOption {
	if c.Bool(flagFull) {
		return []client.ReadOption{client.WholeValues(math.MaxInt)}
	}
	return nil
}

// ChangeRows returns the cells CHANGE, PATH, OLD and NEW for changes. A long string has one row for
// each changed passage.
func ChangeRows(changes []jsonview.PathChange) (rows [][]string) {
	for _, c := range changes {
		if !c.Shortened || len(c.Edits) == 0 {
			rows = append(rows, []string{c.Change, c.Path, c.Old, c.New})
			continue
		}
		rows = append(rows, EditRows(c.Edits, c.Change, c.Path)...)
	}
	return rows
}

// EditRows returns one row for each changed passage: the leading cells, and then OLD and NEW.
func EditRows(edits []jsonview.Edit, leading ...string) (rows [][]string) {
	for _, e := range edits {
		rows = append(rows, slices.Concat(leading, []string{e.Before + e.Old + e.After, e.Before + e.New + e.After}))
	}
	return rows
}

// IsShortened reports whether a change shows only a part of a value.
func IsShortened(changes []jsonview.PathChange) bool {
	return slices.ContainsFunc(changes, func(c jsonview.PathChange) bool { return c.Shortened })
}

// NoteShortened explains how to get the values that a table of changes has shortened.
func NoteShortened(env *Env) {
	Notef(env.Stderr, "hawser: long values are shortened; --%s shows them whole\n", flagFull)
}

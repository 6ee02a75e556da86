// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"io"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// RowsPerBatch is the number of rows of a long table that are laid out together.
const RowsPerBatch = 1000

// maxColumnWidth limits the padding of a column. Otherwise one long cell would lengthen every row.
const maxColumnWidth = 1024

// Table collects rows and writes them in aligned columns. It escapes all cells. If a table is
// written in batches, its columns never get narrower.
type Table struct {
	widths []int
	rows   [][]string
}

// NewTable returns a table with a header row.
func NewTable(header ...string) *Table {
	t := &Table{}
	t.Add(header...)
	return t
}

// Add appends a row.
func (t *Table) Add(cells ...string) {
	row := jsonview.All(cells, escapeCell)
	for i, cell := range row {
		if i == len(t.widths) {
			t.widths = append(t.widths, 0)
		}
		if width := utf8.RuneCountInString(cell); width <= maxColumnWidth {
			t.widths[i] = max(t.widths[i], width)
		}
	}
	t.rows = append(t.rows, row)
}

// Stream adds a row, and writes the table once it has [RowsPerBatch] rows, so that the table need
// not fit in memory. The caller must write the remaining rows.
func (t *Table) Stream(w io.Writer, cells ...string) error {
	if t.Add(cells...); len(t.rows) < RowsPerBatch {
		return nil
	}
	return t.Write(w)
}

// Write writes the rows that were added since the last write.
func (t *Table) Write(w io.Writer) error {
	var text strings.Builder
	for _, row := range t.rows {
		var line strings.Builder
		for i, cell := range row {
			padding := max(t.widths[i]-utf8.RuneCountInString(cell), 0)
			line.WriteString(cell + strings.Repeat(" ", padding+2))
		}
		text.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	t.rows = t.rows[:0]
	return writeResult(w, text.String())
}

// WriteFields writes pairs of names and values as a two-column table without a header. It omits empty
// values.
func WriteFields(w io.Writer, pairs ...string) error {
	t := &Table{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			t.Add(pairs[i], pairs[i+1])
		}
	}
	return t.Write(w)
}

// Columns defines a table with one row for each value of T.
type Columns[T any] struct {
	Header []string
	Row    func(T) []string
}

// StreamTable writes a table as its items arrive. It writes a list of fewer than [RowsPerBatch]
// items only when the list is complete.
func StreamTable[T any](env *Env, items iter.Seq2[T, error], of Columns[T]) error {
	t := NewTable(of.Header...)
	for item, err := range items {
		if err == nil {
			err = t.Stream(env.Stdout, of.Row(item)...)
		}
		if err != nil {
			return err
		}
	}
	return t.Write(env.Stdout)
}

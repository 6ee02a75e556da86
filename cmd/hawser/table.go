// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

// rowsAtOnce is how many rows of a long table are laid out together.
const rowsAtOnce = 1000

// table collects rows and writes them in columns. Cells are escaped. A table that is written in
// parts keeps the widths of its columns, or widens them.
type table struct {
	widths []int
	rows   [][]string
}

func newTable(header ...string) *table {
	t := &table{}
	t.add(header...)
	return t
}

func (t *table) add(cells ...string) {
	row := jsonview.All(cells, escapeCell)
	for i, cell := range row {
		if i == len(t.widths) {
			t.widths = append(t.widths, 0)
		}
		t.widths[i] = max(t.widths[i], utf8.RuneCountInString(cell))
	}
	t.rows = append(t.rows, row)
}

// stream adds a row to a table that may be longer than memory, and writes rowsAtOnce rows at a time.
// The caller writes the rest.
func (t *table) stream(w io.Writer, cells ...string) error {
	if t.add(cells...); len(t.rows) < rowsAtOnce {
		return nil
	}
	return t.write(w)
}

// write writes the rows that were added since the last write.
func (t *table) write(w io.Writer) error {
	var text strings.Builder
	for _, row := range t.rows {
		var line strings.Builder
		for i, cell := range row {
			line.WriteString(cell + strings.Repeat(" ", t.widths[i]-utf8.RuneCountInString(cell)+2))
		}
		text.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	t.rows = t.rows[:0]
	return writeResult(w, text.String())
}

// fields is a table of two columns without a header, for one thing.
func fields(w io.Writer, pairs ...string) error {
	t := &table{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			t.add(pairs[i], pairs[i+1])
		}
	}
	return t.write(w)
}

// columns lays out things of a kind in a table: one a row.
type columns[T any] struct {
	header []string
	row    func(T) []string
}

// streamTable writes a table of items as they arrive. Of a list with fewer than rowsAtOnce items it
// writes nothing before the list is complete.
func streamTable[T any](p *program, items iter.Seq2[T, error], of columns[T]) error {
	t := newTable(of.header...)
	for item, err := range items {
		if err == nil {
			err = t.stream(p.stdout, of.row(item)...)
		}
		if err != nil {
			return err
		}
	}
	return t.write(p.stdout)
}

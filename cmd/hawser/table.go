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

// rowsAtOnce is the number of rows of a long table that are laid out together.
const rowsAtOnce = 1000

// table collects rows and writes them in aligned columns. It escapes all cells. If a table is
// written in batches, its columns never get narrower.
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

// stream adds a row, and writes the table once it has [RowsPerBatch] rows, so that the table need
// not fit in memory. The caller must write the remaining rows.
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

// fields writes pairs of names and values as a two-column table without a header. It omits empty
// values.
func fields(w io.Writer, pairs ...string) error {
	t := &table{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			t.add(pairs[i], pairs[i+1])
		}
	}
	return t.write(w)
}

// columns defines a table with one row for each value of T.
type columns[T any] struct {
	header []string
	row    func(T) []string
}

// streamTable writes a table as its items arrive. It writes a list of fewer than [RowsPerBatch]
// items only when the list is complete.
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

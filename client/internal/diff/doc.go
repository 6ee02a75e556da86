// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package diff compares two states. For JSON it lists the paths that were added, removed or
// changed, and for other data the byte ranges that differ. For text it adds the changed passages.
//
// Numbers are compared by their digits, so that 1 and 1.0 differ and no precision is lost. Strings
// are compared after unescaping, and objects regardless of key order and whitespace. Parsers
// disagree about duplicate keys, so a change at a duplicate key makes the comparison use bytes. So
// does a change between two keys that are not valid Unicode, if both have the same path.
//
// The items of two arrays are aligned in three steps. Equal items are matched first. Between the
// matches, similar items are paired, and so are runs of the same length. A pair is finally compared
// like two documents, unless it has many changes that overwrite most of its content, or its id: it
// is then one removal and one addition. The words of two long strings are aligned like equal items.
//
// The package is deterministic and bounded. Its work is at most linear in the size of the states.
// Besides the result, it keeps decoded copies of the strings that differ, and a limited number of
// offsets. If an exact answer would cost too much, it gives a coarser answer ([Result.Truncated]).
//
// The package has its own implementation of Myers' algorithm, because the libraries for Go cannot
// share a budget of work or stop with a context. go-udiff gives up after 100 differences, and
// go-diff limits its search by the clock, so that its result depends on the load of the machine.
package diff

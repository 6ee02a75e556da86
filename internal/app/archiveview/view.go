// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// View answers queries about one archive.
type View struct {
	archive *snapshot.Archive
	cursor  *snapshot.Cursor
}

// Of returns a view of a.
func Of(a *snapshot.Archive) View { return View{a, a.NewCursor()} }

// Header returns the archive's header.
func (v View) Header() snapshot.Header { return v.archive.Header() }

// Scope describes the agents that an archive with header h covers.
func Scope(h snapshot.Header) string {
	if h.Whole() {
		return "all namespaces"
	}
	return h.Namespace + "/" + h.Prefix
}

func notFound(op, key, format string, args ...any) error {
	return hawser.Errorf(hawser.CodeNotFound, op, key, format, args...)
}

// checkWork returns an error if the archive's format has no work items.
func (v View) checkWork(what string) error {
	if !v.Header().Work {
		return notFound(what, "", "the archive has format %d, and contains only versions and retention policies", v.Header().Format())
	}
	return nil
}

// checkNamespace returns an error unless the archive covers a whole namespace.
func (v View) checkNamespace(what, namespace string) error {
	if h := v.Header(); !h.Whole() && (h.Namespace != namespace || h.Prefix != "") {
		return notFound(what+" of namespace", namespace, "the archive covers only %s, and not this whole namespace", Scope(h))
	}
	return hawser.CheckNamespace(namespace)
}

// errStop ends a call of [View.each] or [sequence] without an error.
var errStop = errors.New("stop")

func ignoreStop(err error) error {
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}

// each calls f with the items in r.
func (v View) each(ctx context.Context, r snapshot.Range, f func(snapshot.Located) error) error {
	for found, err := range v.cursor.Items(r) {
		if err = cmp.Or(err, context.Cause(ctx)); err == nil {
			err = f(found)
		}
		if err != nil {
			return ignoreStop(err)
		}
	}
	return nil
}

// eachOf calls f with the items of type T in r.
func eachOf[T snapshot.Item](ctx context.Context, v View, r snapshot.Range, f func(T, snapshot.Range) error) error {
	return v.each(ctx, r, func(found snapshot.Located) error {
		if item, ok := found.Item.(T); ok {
			return f(item, found.Range)
		}
		return nil
	})
}

// eachWork calls f with the work items that precede the transaction logs.
func (v View) eachWork(ctx context.Context, f func(snapshot.Located) error) error {
	return v.each(ctx, v.archive.WorkRange(), func(found snapshot.Located) error {
		if _, isLog := found.Item.(*snapshot.TxnLog); isLog {
			return errStop
		}
		return f(found)
	})
}

// itemAt reads an item again that an earlier pass has found.
func itemAt[T snapshot.Item](ctx context.Context, v View, at snapshot.Location) (T, error) {
	found, err := v.cursor.Item(at)
	item, ok := found.Item.(T)
	if err == nil && !ok {
		err = errors.New("the archive has changed while it was being read")
	}
	return item, cmp.Or(err, context.Cause(ctx))
}

// sequence yields the values that produce emits, and then its error, if any. emit returns its argument
// err, or errStop if the consumer has stopped. produce must not emit after an error.
func sequence[T any](produce func(emit func(value T, err error) error) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		err := produce(func(value T, err error) error {
			if err == nil && !yield(value, nil) {
				return errStop
			}
			return err
		})
		if ignoreStop(err) != nil {
			var zero T
			yield(zero, err)
		}
	}
}

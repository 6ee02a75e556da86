// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

// StreamUsage is the storage that the output streams of a namespace use, from [Level4] on. Unlike
// [Usage], it is maintained even if the namespace has no quota.
type StreamUsage struct {
	Row
	Bytes uint64
	// Namespace is stored in the row's key, not in its value.
	Namespace string
}

// StreamUsages describes how [StreamUsage] rows are stored and cached.
var StreamUsages = Family[string, *StreamUsage]{
	Prefix: PrefixStreamUsage, What: "stream usage of namespace", Cached: true,
	New: func(namespace string) *StreamUsage { return &StreamUsage{Namespace: namespace} },
}

// AppendKey implements [Keyed].
func (u *StreamUsage) AppendKey(dst []byte) []byte {
	return append(append(dst, PrefixStreamUsage), u.Namespace...)
}

// Exists implements [Keyed].
func (u *StreamUsage) Exists() bool { return u.Bytes != 0 }

// Fields implements [Record].
func (u *StreamUsage) Fields(f *Fields) {
	f.Format()
	f.Uint(&u.Bytes)
	f.Check(u.Bytes != 0)
}

// StreamBytes returns the storage that the output streams of a namespace use.
func (tx *Tx) StreamBytes(namespace string) (uint64, error) {
	if tx.State.Level < Level4 {
		return 0, nil
	}
	u, err := StreamUsages.Get(tx, namespace)
	return u.Bytes, err
}

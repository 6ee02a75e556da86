// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package record defines the stored form of a version, and compresses, verifies and rebuilds it.
//
// A version is stored as a [Keyframe], the whole state, or as a [Delta], the difference from the
// previous version. A keyframe and the deltas after it form a chain. [Chain] decides when the next
// keyframe is due, and [Materialise] rebuilds a state from a chain. Package internal/codec/delta
// encodes the deltas.
//
// Data larger than [MaxInline] is sent and stored in parts, separately from the content that refers
// to them. [Pack] produces the parts incrementally and a [Verifier] checks them as they arrive,
// both in constant memory. Once the caller has loaded its Data, multi-part content decodes like any
// other.
//
// Decoding treats its input as untrusted. It checks the declared size against the caller's limit
// before allocating, never writes more than the declared size, and rejects any bytes outside the
// one expected frame. Errors match hawser.ErrCorrupt or hawser.ErrTooLarge.
//
// Only a Verifier starts a goroutine, which Finish or Close stops. All functions are safe for
// concurrent use. The client imports this package, so keep its dependencies small.
package record

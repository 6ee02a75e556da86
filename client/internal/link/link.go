// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package link gives package agent access to operations of a client that are not part of the client's API.
package link

// Carrier lets [Of] find a value in a type that embeds the Carrier, without adding an exported name to
// that type.
type Carrier[T any] struct{ value T }

// Carry returns a Carrier of value.
func Carry[T any](value T) Carrier[T] { return Carrier[T]{value} }

func (c Carrier[T]) linked() T { return c.value }

// Of returns the value of the [Carrier] that holder embeds.
func Of[T any](holder interface{ linked() T }) T { return holder.linked() }

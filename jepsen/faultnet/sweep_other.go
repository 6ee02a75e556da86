// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package faultnet

// Sweep does nothing: there are no networks of namespaces.
func Sweep() ([]string, error) { return nil, nil }

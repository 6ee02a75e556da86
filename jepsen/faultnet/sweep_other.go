// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package faultnet

// Sweep does nothing, because this system has no network namespaces.
func Sweep() ([]string, error) { return nil, nil }

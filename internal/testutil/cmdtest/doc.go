// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package cmdtest contains the fixtures and helpers that the tests of several command packages
// share. It must not import those packages.
package cmdtest

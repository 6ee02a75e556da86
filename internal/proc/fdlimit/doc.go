// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fdlimit knows how many files the process may open. A node that
// cannot open a file of its log stops, so everything else that takes files,
// connections included, has to leave it enough.
package fdlimit

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package repotest has the tests of the repository as a whole: which package may import which,
// licence headers and links, and the released Go API and protocol. It has no code of its own.
package repotest

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package releases tests the checkout against data that the programs of all releases write during the
// test. Three nodes of each release are killed while they work. The checkout's program then opens their
// directories, and restores their archives and increments. Other tests start it beside nodes below the floor.
//
// Run it with "make suite NAME=old-data", which builds the programs. The package also records a
// release's increments for scripts/record-release.sh.
package releases

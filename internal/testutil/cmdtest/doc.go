// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package cmdtest contains the fixtures and helpers that the tests of the commands and the trials
// share. [Program] builds hawser, and [StartCluster] runs it as a cluster of real processes.
package cmdtest

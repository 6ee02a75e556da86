// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package guards tests that the protections of large fleets cost small programs nothing. Its tests run in
// virtual time, and also compile in the tree of the previous release. See ../README.md.
package guards

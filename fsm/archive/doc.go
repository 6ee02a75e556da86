// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package archive writes the work of agents into archives and restores it: messages, effects,
// transactions and cuts. Package history does the same for the agents and their versions.
//
// [Export] yields work after all agents. [ImportWork] continues an import after all agents are
// imported. Each noun knows how to export and import its own records.
package archive

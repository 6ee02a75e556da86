// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command hawser runs, operates and inspects a Hawser cluster.
//
// Run "hawser help" for the list of commands, and "hawser help COMMAND" for details and examples.
// Exit codes: 0 ok, 1 error, 2 usage, 3 not found, 4 conflict or fenced, 5 unavailable, 6 outcome
// unknown. A server that halts itself uses the exit codes of internal/halt.
//
// This package holds the command tree (app.go), argument parsing, help and shell completion. The
// commands are in the packages below cmd/hawser/internal, one for each noun, such as agentcmd and
// statecmd. Package cmdutil contains their shared flags, connections, output and exit codes.
// Package internal/app/jsonview defines the JSON forms that the HTTP API also uses.
//
// Tests that run whole command lines are in this package.
package main

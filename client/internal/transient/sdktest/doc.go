// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package sdktest checks that the Go client classifies the errors of the OpenAI, Anthropic and
// Google SDKs as tests/errors/cases.json specifies, and that the results of the OpenAI, Anthropic and MCP
// SDKs survive an effect. It is a separate module, so that users of the client do not depend on those
// SDKs. The tests of errors need Node.js for the mock server.
package sdktest

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package sdktest checks that the Go client classifies the errors of the OpenAI, Anthropic and
// Google SDKs as tests/errors/cases.json specifies. It is a separate module, so that users of the
// client do not depend on those SDKs. Its tests need Node.js for the mock server.
package sdktest

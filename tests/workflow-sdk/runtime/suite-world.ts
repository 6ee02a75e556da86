// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The Workflow SDK's published test suite bundles runtime 5.0.0-beta.35, which accepts only a World
// with `specVersion` 5.

import { createWorld as create } from "@hawserdb/workflow";

export const createWorld = () => ({ ...create({ prefix: `suite-${crypto.randomUUID()}` }), specVersion: 5 });

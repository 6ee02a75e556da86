// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The published suite has the runtime 5.0.0-beta.35 built in, which takes only a World that declares its version 5.

import { createWorld as create } from "@hawserdb/workflow";

export const createWorld = () => ({ ...create({ prefix: `suite-${crypto.randomUUID()}` }), specVersion: 5 });

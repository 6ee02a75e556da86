// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { resolve } from "node:path";
import { withWorkflow } from "workflow/next";

// The SDK's loader may read files of sdk/typescript-workflow, so the root is the repository.
export default withWorkflow({ turbopack: { root: resolve(import.meta.dirname, "../../..") } });

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { dirname } from "node:path";
import { withWorkflow } from "workflow/next";

// The SDK's loader may read files of the package above, so the root includes that package.
export default withWorkflow({ turbopack: { root: dirname(import.meta.dirname) } });

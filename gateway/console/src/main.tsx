// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { render } from "preact";
import { App } from "./app";

render(<App />, document.body);

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// All screens. A screen gets its place, and shows what that says.

import type { ComponentType } from "preact";
import type { Place } from "./route";
import { AgentScreen } from "./screens/agent";
import { Agents } from "./screens/agents";
import { History } from "./screens/history";
import { Now } from "./screens/now";
import { Waiting } from "./screens/waiting";

/** A screen of the console. */
export interface Screen {
  /** The first segment of its address, "" for the one at the beginning. */
  id: string;
  title: string;
  /** The screen that leads to it, if the navigation does not. */
  below?: string;
  view: ComponentType<{ place: Place }>;
}

/** The screens in the order of the navigation. */
export const screens: readonly Screen[] = [
  { id: "", title: "Now", view: Now },
  { id: "agents", title: "Agents", view: Agents },
  { id: "agent", title: "Agent", below: "agents", view: AgentScreen },
  { id: "waiting", title: "Waits for you", view: Waiting },
  { id: "history", title: "What happened", view: History },
];

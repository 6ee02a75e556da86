// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The list of screens.

import type { ComponentType } from "preact";
import type { Place } from "./route";
import { ActivityScreen } from "./screens/activity";
import { AgentScreen } from "./screens/agent";
import { Agents } from "./screens/agents";
import { History } from "./screens/history";
import { Now } from "./screens/now";
import { TransactionScreen } from "./screens/transaction";
import { Transactions } from "./screens/transactions";
import { Waiting } from "./screens/waiting";

/** A screen of the console. */
export interface Screen {
  /** The first segment of the screen's address, or "" for the start screen. */
  id: string;
  title: string;
  /** The parent screen, if this screen is not in the navigation bar. */
  below?: string;
  view: ComponentType<{ place: Place }>;
}

/** The screens in the order of the navigation. */
export const screens: readonly Screen[] = [
  { id: "", title: "Now", view: Now },
  { id: "activity", title: "Conversations and runs", view: ActivityScreen },
  { id: "item", title: "Conversation or run", below: "activity", view: AgentScreen },
  { id: "waiting", title: "Waiting for you", view: Waiting },
  { id: "history", title: "What happened", view: History },
  { id: "agents", title: "Agents", view: Agents },
  { id: "agent", title: "Agent", below: "agents", view: AgentScreen },
  { id: "transactions", title: "Transactions", view: Transactions },
  { id: "transaction", title: "Transaction", below: "transactions", view: TransactionScreen },
];

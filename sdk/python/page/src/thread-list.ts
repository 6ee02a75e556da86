// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lists the threads of a graph that the server lets the user see, with the last updated thread first.

import type { Client, Thread } from "@langchain/langgraph-sdk";
import { type Address, linkTo } from "./address";
import { describe } from "./api";
import { element } from "./dom";
import { messagesIn } from "./messages";

const pageSize = 20;
const maxTitle = 200; // characters
const statuses: Record<string, string> = { busy: "running", interrupted: "waiting", error: "failed" };

function linkElement({ thread_id: thread, values, status, updated_at: updatedAt }: Thread, current: Address): HTMLElement {
  const title = messagesIn(values)
    .find(({ role }) => role === "user")
    ?.text.slice(0, maxTitle);
  const time = new Date(updatedAt).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });
  return element(
    "a",
    { href: linkTo({ ...current, thread }), ariaCurrent: thread === current.thread ? "page" : null },
    element("bdi", {}, title || thread),
    element("small", {}, [statuses[status], time].filter(Boolean).join(" · ")),
  );
}

/** Returns an element that loads a page of threads, and then offers the next page. */
export function threadList(client: Client, current: Address, signal: AbortSignal, offset = 0): HTMLElement {
  const list = element("div", {}, "Loading…");
  const older = element("button", { type: "button" }, "Older");
  older.onclick = () => older.replaceWith(threadList(client, current, signal, offset + pageSize));
  const show = (threads: Thread[]) => {
    list.replaceChildren(...threads.slice(0, pageSize).map((thread) => linkElement(thread, current)));
    if (threads.length === 0) list.append("This graph has no conversations yet.");
    if (threads.length > pageSize) list.append(older);
  };
  client.threads
    .search({
      metadata: { graph_id: current.graph },
      sortBy: "updated_at",
      sortOrder: "desc",
      limit: pageSize + 1,
      offset,
      signal,
    })
    .then(show, (error) => list.replaceChildren(describe(error)));
  return list;
}

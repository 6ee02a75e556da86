// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Keeps the graph and the thread in the page's address, so that a reload and the Back button restore them.

/** The selected graph and thread. An empty string selects none. */
export interface Address {
  graph: string;
  thread: string;
}

/** Returns the current address. */
export function readAddress(): Address {
  const fields = new URLSearchParams(location.hash.slice(1));
  return { graph: fields.get("graph") ?? "", thread: fields.get("thread") ?? "" };
}

/** Returns the link to an address. */
export function linkTo({ graph, thread }: Address): string {
  return `#${new URLSearchParams(thread ? { graph, thread } : { graph })}`;
}

/** Changes the address. It causes no `hashchange` event. */
export function writeAddress(address: Address, method: "pushState" | "replaceState"): void {
  history[method](null, "", linkTo(address));
}

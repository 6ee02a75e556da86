// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The page for trying a graph. This file handles the header, and opens the conversation that the address names.

import type { Client } from "@langchain/langgraph-sdk";
import { readAddress, writeAddress } from "./address";
import { connect, describe, isOutage, isRefusal, outlastOutage, statusOf } from "./api";
import { Conversation, reconnecting } from "./conversation";
import { byId, element, setText } from "./dom";
import { Drawing } from "./drawing";
import { headersOf, loadSettings, saveSettings } from "./settings";
import { threadList } from "./thread-list";

const maxGraphs = 1000;
const graphList = byId<HTMLSelectElement>("graphs");
const graphName = byId<HTMLInputElement>("graph-name");
const token = byId<HTMLInputElement>("token");
const headers = byId<HTMLTextAreaElement>("headers");
const context = byId<HTMLTextAreaElement>("context");
const drawing = new Drawing(byId("drawing"));
let opened = new AbortController();

/** Returns the names of the graphs. `auth` can hide them from a user who may run them. */
async function listGraphs(client: Client, signal: AbortSignal): Promise<string[]> {
  try {
    const assistants = await client.assistants.search({ metadata: { created_by: "system" }, limit: maxGraphs, signal });
    return [...new Set(assistants.map((each) => each.graph_id))].sort();
  } catch (error) {
    if (isRefusal(error)) return [];
    throw error;
  }
}

function showChooser(graphs: string[], selected: string): void {
  const names = graphs.includes(selected) ? graphs : [selected, ...graphs];
  graphList.replaceChildren(...names.map((name) => element("option", { value: name }, name)));
  graphList.value = graphName.value = selected;
  graphList.hidden = graphs.length === 0;
  graphName.hidden = graphs.length > 0;
}

/** Draws a graph, and returns the schema of its input. A graph that cannot be read may still run. */
async function inspectGraph(client: Client, graph: string, signal: AbortSignal): Promise<unknown> {
  const [nodes, schemas] = await Promise.allSettled([
    client.assistants.getGraph(graph, { signal }),
    client.assistants.getSchemas(graph, { signal }),
  ]);
  signal.throwIfAborted();
  for (const each of [nodes, schemas]) if (each.status === "rejected" && isOutage(each.reason)) throw each.reason;
  if (nodes.status === "rejected") {
    const hint = "The name is wrong, or the project's auth does not let you read the graph's default assistant.";
    drawing.explain(`The graph cannot be drawn. ${isRefusal(nodes.reason) ? hint : describe(nodes.reason)}`);
  } else {
    try {
      drawing.draw(nodes.value);
    } catch (error) {
      drawing.explain(`The graph cannot be drawn. ${error}`);
    }
  }
  return schemas.status === "fulfilled" ? schemas.value.input_schema : undefined;
}

/** Replaces the page's content with the conversation that the address names. */
async function open(): Promise<void> {
  opened.abort();
  opened = new AbortController();
  const { signal } = opened;
  for (const id of ["drawing", "messages", "questions", "problem", "composer"]) byId(id).replaceChildren();
  byId("state").hidden = byId("action").hidden = byId("ask-again").hidden = true;
  showThreads(false);
  setText(byId("status"), "Loading…");
  const client = connect(headersOf(loadSettings()));
  const persist = <T>(read: () => Promise<T>) => outlastOutage(read, signal, () => setText(byId("status"), reconnecting));
  try {
    const graphs = await persist(() => listGraphs(client, signal));
    const address = readAddress();
    address.graph ||= graphs[0] ?? "";
    showChooser(graphs, address.graph);
    if (!address.graph) {
      setText(byId("status"), "The server lists no graph for you. Enter a name above, or a token under Settings.");
      return;
    }
    writeAddress(address, "replaceState");
    const inputSchema = await persist(() => inspectGraph(client, address.graph, signal));
    new Conversation(client, address, drawing, signal).open(inputSchema);
  } catch (error) {
    if (signal.aborted) return;
    setText(byId("status"), "");
    setText(byId("problem"), describe(error));
    if (statusOf(error) === 401) showSettings(true);
  }
}

function openNew(graph: string): void {
  writeAddress({ graph, thread: "" }, "pushState");
  void open();
}

function showThreads(isShown: boolean): void {
  byId("threads").hidden = !isShown;
  byId("show-threads").ariaExpanded = String(isShown);
  byId("threads").replaceChildren(isShown ? threadList(connect(headersOf(loadSettings())), readAddress(), opened.signal) : "");
}

function showSettings(isShown: boolean): void {
  byId("settings").hidden = !isShown;
  byId("show-settings").ariaExpanded = String(isShown);
  if (!isShown) return;
  ({ token: token.value, headers: headers.value, context: context.value } = loadSettings());
  token.focus();
}

byId("settings").onsubmit = (event) => {
  event.preventDefault();
  try {
    saveSettings({ token: token.value, headers: headers.value, context: context.value });
  } catch (error) {
    setText(byId("problem"), (error as Error).message);
    return;
  }
  showSettings(false);
  void open();
};
byId("show-settings").onclick = () => showSettings(Boolean(byId("settings").hidden));
byId("show-threads").onclick = () => showThreads(Boolean(byId("threads").hidden));
byId("chooser").onsubmit = (event) => event.preventDefault();
byId("new").onclick = () => {
  byId("new").blur(); // the conversation then focuses its field
  openNew(readAddress().graph);
};
graphList.onchange = () => openNew(graphList.value);
graphName.onchange = () => openNew(graphName.value.trim());
window.onhashchange = open;
void open();

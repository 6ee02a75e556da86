// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The class behind `useChat`, connected to the adapter without a browser.

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { Chat } from "@ai-sdk/react";
import { type ChatOnDataCallback, DefaultChatTransport, getToolName, isToolUIPart, type UIMessage } from "ai";
import type { Hawser } from "hawserdb";
import type { HawserChats } from "../src/index.js";

export type Page = Chat<UIMessage>;

/** Loads the page of a chat. It does not resume the chat's stream. */
export async function load(chats: HawserChats, id: string, onData: ChatOnDataCallback<UIMessage> = () => {}): Promise<Page> {
  const transport = new DefaultChatTransport({
    fetch: (_, init) => (init?.body ? chats.send(id, JSON.parse(String(init.body))) : chats.resume(id)),
  });
  return new Chat({ id, transport, onData, messages: await chats.messages(id) });
}

/** Approves the open approval requests, and waits for the answer. */
export async function approve(page: Page): Promise<void> {
  for (const part of page.lastMessage?.parts.filter(isToolUIPart) ?? []) {
    if (part.state === "approval-requested") await page.addToolApprovalResponse({ id: part.approval.id, approved: true });
  }
  await page.sendMessage();
}

/** Returns one line for each text and each tool call. */
export function lines(messages: UIMessage[]): string[] {
  return messages
    .flatMap(({ parts }) => parts)
    .flatMap((part) => {
      if (part.type === "text") return [part.text];
      if (!isToolUIPart(part)) return [];
      const result = part.state === "output-available" ? JSON.stringify(part.output) : (part.errorText ?? part.state);
      return [`${getToolName(part)}: ${result}`];
    });
}

/** Returns the texts of the messages that are marked as omitted. */
export async function omitted(chats: HawserChats, id: string): Promise<string[]> {
  return lines((await chats.messages(id)).filter(({ metadata }) => Object(metadata).hawser?.omitted));
}

/** Waits for a message in a chat's inbox, and drops it with the operator's command. `url` is the address of a test node. */
export async function dropRequest(url: string, namespace: string, chats: HawserChats, id: string): Promise<void> {
  const agent = chats.agent(id);
  const { number } = await agent.receive();
  const endpoint = `127.0.0.1:${Number(new URL(url).port) - 60}`; // the node's port for gRPC
  const folder = mkdtempSync(`${tmpdir()}/hawser-dropped-`);
  const flags = ["--endpoints", endpoint, "--namespace", namespace, "--timeout", "2m", "--force", "--file", `${folder}/message`];
  try {
    await promisify(execFile)(process.env.HAWSER_BINARY || "hawser", ["message", "drop", agent.name, String(number), ...flags]);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Returns the items that the console lists as waiting for a person, for one agent. */
export async function waiting(hawser: Hawser, agent: string): Promise<{ kind: string; id: string; text: string }[]> {
  const answer = await hawser.call("GET", "waiting", { query: { prefix: agent } });
  return (answer.json() as { waiting: never[] }).waiting;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The workflows that record.ts runs. Each recording contains a copy of this file.

import { createHook, getStepMetadata, getWritable, RetryableError, sleep } from "workflow";
import { start } from "workflow/api";

async function call(name: string): Promise<string> {
  "use step";
  console.log(name);
  return `${name} done`;
}

/** Never returns during the recording. */
async function slow(name: string): Promise<string> {
  "use step";
  console.log(name);
  if (process.env.IS_RECORDING) await new Promise(() => {});
  return `${name} done`;
}

async function busy(name: string): Promise<number> {
  "use step";
  console.log(name);
  const { attempt } = getStepMetadata();
  // The stack is empty, because it would put the paths of this machine into the recording.
  if (attempt === 1) throw Object.assign(new RetryableError("busy", { retryAfter: "1h" }), { stack: "" });
  return attempt;
}

async function write(chunks: string[], isLast: boolean): Promise<void> {
  "use step";
  const writer = getWritable<string>().getWriter();
  for (const chunk of chunks) await writer.write(chunk);
  if (isLast) await writer.close();
  else writer.releaseLock();
}

export async function finished() {
  "use workflow";
  return await call("finished");
}

export async function pending() {
  "use workflow";
  return await call("pending");
}

export async function approval(token = "approval") {
  "use workflow";
  return [await call(`${token} before`), await createHook({ token }), await call(`${token} after`)];
}

export async function nap() {
  "use workflow";
  const before = await call("nap before");
  await sleep("1h");
  return [before, await call("nap after")];
}

export async function hibernation() {
  "use workflow";
  await sleep("36500d");
  return await call("hibernation");
}

export async function retry() {
  "use workflow";
  return await busy("retry");
}

export async function parent() {
  "use workflow";
  const child = await start(approval, ["child"]);
  return [await child.returnValue, await call("parent")];
}

export async function stream() {
  "use workflow";
  await write(["a", "b"], false);
  await write([await createHook<string>({ token: "stream" })], true);
  return "streamed";
}

/** The runtime starts three steps at once, and queues the others. */
export async function fanOut() {
  "use workflow";
  return await Promise.all([0, 1, 2, 3, 4].map((i) => slow(`part ${i}`)));
}

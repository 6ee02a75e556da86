// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { createHook, FatalError, getStepMetadata, getWritable, RetryableError, sleep } from "workflow";
import { start } from "workflow/api";

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

async function work(line: string, ms = 0): Promise<string> {
  "use step";
  console.log(line);
  await pause(ms);
  return line;
}
work.maxRetries = 0;

async function poll(line: string, readyAt: number): Promise<string> {
  "use step";
  console.log(line);
  if (getStepMetadata().attempt < readyAt) throw new RetryableError("not ready", { retryAfter: 1 });
  return line;
}
poll.maxRetries = 5;

/** Keeps the writer's lock, so that the runtime does not wait for the chunks. */
async function write(stream: WritableStream<string>, words: string[]): Promise<void> {
  "use step";
  const writer = stream.getWriter();
  for (const word of words) await writer.write(word);
}

async function download(): Promise<ReadableStream<string>> {
  "use step";
  return new ReadableStream({
    async start(controller) {
      await pause(5000);
      controller.enqueue("late");
      controller.close();
    },
  });
}

export async function long(line: string, ms: number): Promise<string> {
  "use workflow";
  await Promise.all([work(line, ms), sleep("3s")]);
  return await work(`after ${line}`);
}

export async function parent(line: string, ms: number): Promise<string> {
  "use workflow";
  return await (await start(long, [line, ms])).returnValue;
}

export async function polling(line: string, readyAt: number): Promise<string> {
  "use workflow";
  return await poll(line, readyAt);
}

export async function endless(): Promise<void> {
  "use workflow";
  for (;;) await work("again");
}

export async function unclosed(status: string): Promise<void> {
  "use workflow";
  await write(getWritable(), [...status]);
  if (status === "failed") throw new FatalError("the model has refused");
  if (status === "cancelled") await createHook({ token: status });
}

/** Passes its stream to a child, and ends. The last descendant writes to the stream. */
export async function handingOn(depth: number, stream?: WritableStream<string>): Promise<void> {
  "use workflow";
  const output = stream ?? getWritable<string>();
  if (depth > 0) return void (await start(handingOn, [depth - 1, output]));
  await sleep("4s");
  await write(output, ["late"]);
}

export async function downloading(): Promise<ReadableStream<string>> {
  "use workflow";
  return await download();
}

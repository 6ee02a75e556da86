// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { createHook, getStepMetadata, getWritable, RetryableError, setAttributes, sleep } from "workflow";

async function note(line: string): Promise<string> {
  "use step";
  console.log(line);
  return line;
}

/** Prints a line, and returns it after $LINGER ms. */
async function slow(line: string): Promise<string> {
  "use step";
  console.log(line);
  await new Promise((resolve) => setTimeout(resolve, Number(process.env.LINGER ?? 0)));
  return line;
}

async function flaky(id: string): Promise<void> {
  "use step";
  if (getStepMetadata().attempt === 1) throw new RetryableError(`${id} is busy`, { retryAfter: "1s" });
}

async function tell(words: string[]): Promise<void> {
  "use step";
  const writer = getWritable<string>().getWriter();
  for (const word of words) await writer.write(word);
  await writer.close();
}

export async function interrupted(id: string): Promise<string[]> {
  "use workflow";
  return [await note(`${id} first`), await slow(`${id} second`), await note(`${id} third`)];
}

export async function wide(id: string): Promise<string[]> {
  "use workflow";
  const lines = await Promise.all([0, 1, 2, 3, 4].map((i) => note(`${id} step ${i}`)));
  await sleep("1s");
  await flaky(id);
  await setAttributes({ stage: "told" });
  await tell(lines);
  return lines;
}

export async function rival(token: string): Promise<string | undefined> {
  "use workflow";
  return (await createHook({ token }).getConflict())?.runId;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs the program in $PROGRAM. A server's environment therefore stands for the code of its build.

import { createHook, getStepMetadata, getWorkflowMetadata, getWritable, sleep } from "workflow";
import { start } from "workflow/api";
import type { family, Operation, Program, written } from "../generated/plan.ts";

async function call(run: string, origin: number, name: string, previous: string, ms: number): Promise<string> {
  "use step";
  console.log(JSON.stringify({ run, origin, name, previous }));
  await new Promise((resolve) => setTimeout(resolve, ms));
  return `${name} of build ${process.env.BUILD}`;
}

/** Like `call`, but its first attempts fail. */
async function retry(run: string, origin: number, name: string, previous: string, failures: number): Promise<string> {
  "use step";
  const { attempt } = getStepMetadata();
  if (attempt > failures) return await call(run, origin, name, previous, 0);
  await call(run, origin, `attempt ${attempt} of ${name}`, previous, 0);
  throw new Error("not ready");
}
retry.maxRetries = 100;

async function write(value: typeof written): Promise<string> {
  "use step";
  const writer = getWritable<string>().getWriter();
  await writer.write(value);
  writer.releaseLock();
  return value;
}

async function read(upload: ReadableStream<Uint8Array> | undefined): Promise<string> {
  "use step";
  return await new Response(upload).text();
}

type Workflows = Program & typeof family;

/** `origin` is the build that started the run or its parent. */
export async function generated(
  workflow: keyof Workflows,
  origin: number,
  upload?: ReadableStream<Uint8Array>,
): Promise<unknown[]> {
  "use workflow";
  const run = getWorkflowMetadata().workflowRunId;

  async function awaitApprovals(count: number): Promise<unknown[]> {
    const children = [];
    while (children.length < count) children.push(await start(generated, ["approval", origin]));
    return await Promise.all(children.map((child) => child.returnValue));
  }

  async function perform(operations: Operation[]): Promise<unknown[]> {
    const results: unknown[] = [];
    let previous = "";
    for (const operation of operations) {
      if (operation.kind === "step") {
        const { name, ms, failures } = operation;
        results.push(await (failures ? retry(run, origin, name, previous, failures) : call(run, origin, name, previous, ms)));
        previous = name;
      } else if (operation.kind === "parallel") results.push(await Promise.all(operation.branches.map(perform)));
      else if (operation.kind === "sleep") results.push(await sleep(1000 * (operation.seconds ?? 1)).then(() => "slept"));
      else if (operation.kind === "hook") results.push(await createHook({ token: `${run} ${operation.name}` }));
      else if (operation.kind === "approvals") results.push(await awaitApprovals(operation.count));
      else if (operation.kind === "write") results.push(await write("progress"));
      else if (operation.kind === "upload") results.push(await read(upload));
      else results.push(await (await start(generated, ["child", origin])).returnValue);
    }
    return results;
  }

  return await perform((JSON.parse(process.env.PROGRAM as string) as Workflows)[workflow]);
}

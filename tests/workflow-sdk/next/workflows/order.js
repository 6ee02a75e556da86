// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { createHook } from "workflow";
import { start } from "workflow/api";

/** Prints the call, and lasts until the file $GATE/NAME is missing. */
async function charge(name) {
  "use step";
  const { existsSync } = await import("node:fs");
  console.log(`> ${process.env.BUILD} charges ${name}`);
  while (existsSync(`${process.env.GATE}/${name}`)) await new Promise((resolve) => setTimeout(resolve, 50));
  return name;
}

export async function shipment(id) {
  "use workflow";
  return await charge(`${id} shipping`);
}

/** The build v2 charges a fee first, which would shift the steps of a run of v1. */
export async function order(id) {
  "use workflow";
  const charges = process.env.BUILD === "v2" ? [await charge(`${id} fee`)] : [];
  charges.push(await charge(`${id} goods`), await charge(`${id} tax`));
  await createHook({ token: id });
  const child = await start(shipment, [id]);
  return [...charges, await child.returnValue];
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Collects the licences of a bundle, for the console and for the LangGraph server's page.

import { readdir, readFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";

/** The folder of the workspace's installed packages. */
export const installed = fileURLToPath(new URL("../../node_modules", import.meta.url));

/** Returns the licences of the packages that have code in a bundle. `inlined` names packages within other packages' files. */
export async function licencesOf(bundle, metafile, inlined = []) {
  const files = Object.values(metafile.outputs).flatMap(({ inputs }) =>
    Object.keys(inputs).filter((file) => inputs[file].bytesInOutput > 0),
  );
  const packages = files.flatMap((file) => /.*node_modules\/((@[^/]+\/)?[^/]+)/.exec(file)?.[1] ?? []);
  const texts = [...new Set([...packages, ...inlined])].sort().map(async (name) => {
    const file = (await readdir(`${installed}/${name}`)).find((each) => /^licen[cs]e/i.test(each));
    if (!file) throw new Error(`the bundle contains ${name}, which has no licence file`);
    const text = await readFile(`${installed}/${name}/${file}`, "utf8");
    return `===== ${name} =====\n\n${text.replaceAll("\r\n", "\n").trim()}\n`;
  });
  return [`${bundle} contains code of these packages.\n`, ...(await Promise.all(texts))].join("\n");
}

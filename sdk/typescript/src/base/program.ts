// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the `hawser` program.

import { builtin, variable } from "./runtime.js";

/** Returns the name of the optional npm package that contains the program for this platform. */
export const serverPackage = (): string => `@hawserdb/server-${process.platform}-${process.arch}`;

/** Returns the program from `$HAWSER_BINARY` or from the npm package, or else its bare name for a search of `PATH`. */
export function findProgram(): string {
  return variable("HAWSER_BINARY") ?? installed() ?? "hawser";
}

/** Returns the advice for a user whose program cannot be started. */
export const installAdvice = (): string =>
  "install the packages that `make npm` builds in a checkout of Hawser, put hawser on PATH, or set $HAWSER_BINARY";

function installed(): string | undefined {
  const [modules, path, fs] = [builtin?.("node:module"), builtin?.("node:path"), builtin?.("node:fs")];
  if (!modules || !path || !fs) return undefined;
  // Resolve the server package from this module first, and then from the working directory. If this
  // module is bundled or linked, only the second lookup finds the server package.
  for (const from of [() => import.meta.url, () => path.resolve("index.js")]) {
    try {
      const manifest = modules.createRequire(from()).resolve(`${serverPackage()}/package.json`);
      const program = path.join(manifest, "..", "bin", process.platform === "win32" ? "hawser.exe" : "hawser");
      if (fs.existsSync(program)) return program;
    } catch {}
  }
  return undefined;
}

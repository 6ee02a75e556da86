// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// node build.mjs FOLDER: writes the files that browsers get. With --tests, writes the tests.

import { copyFile, mkdir, readdir, rm, writeFile } from "node:fs/promises";
import { build } from "esbuild";
import { licencesOf } from "../../../gateway/console/licences.mjs";

/** Omits the library modules whose exports are unused. The client would otherwise bring LangSmith's client along. */
const withoutUnusedModules = {
  name: "without unused modules",
  setup(bundler) {
    bundler.onResolve({ filter: /./ }, async ({ path, kind, resolveDir, pluginData }) => {
      if (pluginData || !resolveDir.includes("node_modules")) return undefined;
      const found = await bundler.resolve(path, { kind, resolveDir, pluginData: true });
      return { path: found.path, errors: found.errors, sideEffects: false };
    });
  },
};

const folder = process.argv.at(-1);
await rm(folder, { recursive: true, force: true });
await mkdir(folder, { recursive: true });
const common = { bundle: true, format: "esm", outdir: folder, logLevel: "warning", legalComments: "eof" };

if (process.argv.includes("--tests")) {
  const entryPoints = (await readdir("test")).filter((name) => /\.(test|long|run)\.ts$/.test(name)).map((name) => `test/${name}`);
  await build({ ...common, entryPoints, platform: "node", target: "node26", packages: "external", sourcemap: "inline" });
} else {
  const target = ["chrome123", "firefox121", "safari17.5"];
  const { metafile } = await build({
    ...common,
    entryPoints: { page: "src/main.ts" },
    target,
    plugins: [withoutUnusedModules],
    minify: true,
    metafile: true,
  });
  await build({ ...common, entryPoints: ["src/page.css"], target });
  const inDagre = ["@dagrejs/graphlib"];
  await writeFile(`${folder}/licences.txt`, await licencesOf("page.js", metafile, inDagre));
  for (const name of ["index.html", "icon.svg"]) await copyFile(`src/${name}`, `${folder}/${name}`);
}

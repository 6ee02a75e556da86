// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// node build.mjs FOLDER: writes the files that browsers get. With --tests, writes the tests.

import { copyFile, mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { build } from "esbuild";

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

/** Returns the licences of the packages that have code in a bundle. */
async function licencesOf(metafile) {
  const files = Object.values(metafile.outputs).flatMap(({ inputs }) =>
    Object.keys(inputs).filter((file) => inputs[file].bytesInOutput > 0),
  );
  const packages = files.flatMap((file) => /.*node_modules\/((@[^/]+\/)?[^/]+)/.exec(file)?.[1] ?? []);
  packages.push("@dagrejs/graphlib"); // dagre's published file contains it
  const texts = [...new Set(packages)].sort().map(async (name) => {
    const file = (await readdir(`node_modules/${name}`)).find((each) => /^licen[cs]e/i.test(each));
    if (!file) throw new Error(`the bundle contains ${name}, which has no licence file`);
    const text = await readFile(`node_modules/${name}/${file}`, "utf8");
    return `===== ${name} =====\n\n${text.replaceAll("\r\n", "\n").trim()}\n`;
  });
  return ["page.js contains code of these packages.\n", ...(await Promise.all(texts))].join("\n");
}

const folder = process.argv.at(-1);
await rm(folder, { recursive: true, force: true });
await mkdir(folder, { recursive: true });
const common = { bundle: true, format: "esm", outdir: folder, logLevel: "warning", legalComments: "eof" };

if (process.argv.includes("--tests")) {
  const entryPoints = (await readdir("test")).filter((name) => /\.(test|long|run)\.ts$/.test(name)).map((name) => `test/${name}`);
  await build({ ...common, entryPoints, platform: "node", target: "node20", packages: "external", sourcemap: "inline" });
} else {
  const { metafile } = await build({
    ...common,
    entryPoints: { page: "src/main.ts" },
    target: ["chrome123", "firefox121", "safari17.5"],
    plugins: [withoutUnusedModules],
    minify: true,
    metafile: true,
  });
  await writeFile(`${folder}/licences.txt`, await licencesOf(metafile));
  for (const name of ["index.html", "page.css", "icon.svg"]) await copyFile(`src/${name}`, `${folder}/${name}`);
}

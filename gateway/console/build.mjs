// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// node build.mjs FOLDER: writes the files that browsers get. With --tests, writes the tests.

import { copyFile, mkdir, readdir, rm, writeFile } from "node:fs/promises";
import { build } from "esbuild";
import { installed, licencesOf } from "./licences.mjs";

const tests = process.argv.includes("--tests");
const folder = process.argv.at(-1);
await rm(folder, { recursive: true, force: true });
await mkdir(folder, { recursive: true });

const common = {
  bundle: true,
  format: "esm",
  outdir: folder,
  logLevel: "warning",
  legalComments: "eof",
  jsx: "automatic",
  jsxImportSource: "preact",
};

if (tests) {
  const entryPoints = (await readdir("test")).filter((name) => /\.(test|long|run)\.ts$/.test(name)).map((name) => `test/${name}`);
  await build({ ...common, entryPoints, platform: "node", target: "node26", packages: "external", sourcemap: "inline" });
} else {
  const { metafile } = await build({
    ...common,
    entryPoints: { console: "src/main.tsx" },
    target: ["chrome123", "firefox121", "safari17.5"],
    minify: true,
    metafile: true,
  });
  await writeFile(`${folder}/licences.txt`, await licencesOf("console.js", metafile));
  await build({
    ...common,
    entryPoints: { console: "src/style.css" },
    external: ["*.woff2"],
    target: ["chrome123", "firefox121", "safari17.5"],
  });
  for (const name of ["index.html", "icon.svg"]) await copyFile(`src/${name}`, `${folder}/${name}`);
  for (const [font, file] of [
    ["inter", "inter-latin-wght-normal"],
    ["newsreader", "newsreader-latin-wght-normal"],
  ]) {
    const source = `${installed}/@fontsource-variable/${font}`;
    await copyFile(`${source}/files/${file}.woff2`, `${folder}/${font}.woff2`);
    await copyFile(`${source}/LICENSE`, `${folder}/${font}-licence.txt`);
  }
}

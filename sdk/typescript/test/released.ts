// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Compares a package with its listed declarations, in internal/testutil/compat/api/FOLDER.d.ts.txt.
//
//   node released.js            in the folder of a built package: fails if a program for the list would not compile
//   node released.js --write    regenerates the list

import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";

const lists = fileURLToPath(new URL("../../../../internal/testutil/compat/api", import.meta.url));
const compiler = fileURLToPath(new URL("bin/tsc", import.meta.resolve("typescript/package.json")));
const separator = /^\/\/ file (.*)\n/m;

/** Returns the paths of the declaration files below a folder. */
function declarations(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".d.ts"))
    .sort();
}

/** Returns the declarations of a built package as one text, without comments and private members. */
export function record(folder: string): string {
  const { exports } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  const entries = Object.values<{ types: string }>(exports).map(({ types }) => basename(types));
  const files = declarations(join(folder, "dist/src"));
  const texts = files.map((file) => {
    const text = readFileSync(join(folder, "dist/src", file), "utf8").replace(/^ *(\/\*\*.*?\*\/|#private;)\n/gms, "");
    return `// file ${file}${entries.includes(file) ? " (entry)" : ""}\n${text.replace(/^ *protected .*\n/gm, "")}`;
  });
  return texts.join("");
}

/** Writes the files of a recording into a new folder, and returns the names of its entry points. */
function unpack(recording: string, folder: string): string[] {
  mkdirSync(folder, { recursive: true });
  const [, ...parts] = recording.split(separator);
  const entries: string[] = [];
  while (parts.length > 0) {
    const [file, isEntry] = (parts.shift() as string).split(" ") as [string, string?];
    const text = parts.shift() as string;
    // Make the released declarations import the current client and agent classes. Programs get
    // these objects from the current package, so a new method in either class must not count as a
    // breaking change.
    const path = join(folder, file);
    const now = join(relative(dirname(path), dirname(folder)), "now");
    const current = text
      .replace(/^(import .* from )"\.\.?\/(client\/)?client\.js"/gm, `$1"${now}/client/client.js"`)
      .replace(/^(import .* from )"\.\.?\/(store\/)?agent\.js"/gm, `$1"${now}/store/agent.js"`);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, current);
    if (isEntry) entries.push(basename(file, ".d.ts"));
  }
  return entries;
}

/**
 * Compiles a program that uses every recorded declaration against the current package, and returns
 * the compiler's errors.
 */
export function breaks(folder: string, recording: string): string {
  const work = join(folder, "dist/released", String(process.pid));
  const programs = unpack(recording, join(work, "was"));
  unpack(record(folder), join(work, "now"));
  for (const entry of programs) writeFileSync(join(work, `uses-${entry}.ts`), programOf(join(work, "was"), entry));
  const options =
    "--ignoreConfig --noEmit --strict --target es2022 --lib esnext,dom --module nodenext --types node --skipLibCheck";
  const files = programs.map((entry) => `uses-${entry}.ts`);
  const ended = spawnSync(process.execPath, [compiler, ...options.split(" "), ...files], { cwd: work, encoding: "utf8" });
  const withSource = (at: string, file: string, line: string) =>
    `${readFileSync(join(work, file), "utf8").split("\n")[Number(line) - 1]}\n${at}`;
  const errors = ended.stdout.replace(/^(uses-\w+\.ts)\((\d+),/gm, withSource) + ended.stderr;
  rmSync(work, { recursive: true });
  return ended.status === 0 ? "" : errors || `the compiler ended with ${ended.status}`;
}

/**
 * Returns a TypeScript program that compiles only if the current package still has every value,
 * type and field that the released entry point had.
 */
function programOf(released: string, entry: string): string {
  const text = readFileSync(join(released, `${entry}.d.ts`), "utf8");
  const all = declarations(released).map((file) => readFileSync(join(released, file), "utf8"));
  const listed = Array.from(text.matchAll(/^export (?:type )?\{(.+)\}/gm), ([, names]) => names as string).join(",");
  const declared = Array.from(text.matchAll(/^export (?:declare class|interface|type) (\w+)/gm), ([, name]) => name as string);
  const lines = [
    `import type * as was from "./was/${entry}.js";`,
    `import * as now from "./now/${entry}.js";`,
    "type Fits<A extends B, B> = A;",
  ];
  for (const name of [...declared, ...(listed.match(/\w+(?= *(,|$))/g) ?? [])]) {
    const found = all.join("").match(new RegExp(`^export (?:declare class|interface|type) ${name}\\b(<)?`, "m"));
    if (!found) continue; // the name is a function or a constant, not a type
    const [was, now] = ["was", "now"].map((side) => `${side}.${name}${found[1] ? "<any>" : ""}`);
    // Programs construct options and callbacks, so each released type of that kind must still be
    // accepted. Programs only receive all other types, so each current type must be usable as the
    // released type.
    const isMade = /Options$|^(Call|Cipher|Step|VersionRef)$/.test(name);
    lines.push(`export type ${name}Fields = Fits<keyof ${was}, keyof ${now}>;`);
    lines.push(`export type ${name} = ${isMade ? `Fits<${was}, ${now}>` : `Fits<${now}, ${was}>`};`);
  }
  return [...lines, "export const values: typeof was = now;"].join("\n");
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const file = join(lists, `${basename(process.cwd())}.d.ts.txt`);
  if (process.argv[2] === "--write") {
    writeFileSync(file, record("."));
  } else {
    const errors = breaks(process.cwd(), readFileSync(file, "utf8"));
    const advice =
      "If users gain from the break, add an upgrade step to the changelog, and run: make generate NAME=api ONLY=typescript";
    console.log(errors ? `programs for ${file} no longer compile:\n${errors}\n${advice}` : `programs for ${file} compile`);
    if (errors) process.exitCode = 1;
  }
}

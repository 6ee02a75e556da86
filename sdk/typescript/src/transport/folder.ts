// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Attaches to the node of a `file:` URL. The Go package internal/app/folder describes the protocol.

import type { Socket } from "node:net";
import { HawserError, invalid, type Problem } from "../base/errors.js";
import { findProgram, installAdvice } from "../base/program.js";
import { builtin, nextTurn } from "../base/runtime.js";

const handshakeTimeout = 10_000;
const attachTimeout = 150_000; // in ms; the attach command has a shorter timeout of its own
const maxAttaches = 3; // max attempts to attach, in case the node exits right after each attempt

/** Reports whether a URL names a folder. `file:7480` is a port of a host named "file". */
export const isFolder = (url: string): boolean => /^\s*["']?file:(?!\d+\/?(,|$))/i.test(url);

/** The settings that another thread needs to use the same folder. */
export interface FolderSettings {
  url: string;
  /** The directory against which a relative path is resolved. */
  base: string;
  program?: string | undefined;
  /** Whether the folder must exist. A folder that disappears while it is in use is not created again. */
  existing?: boolean;
}

/** The output of the attach command. */
interface Info {
  url: string;
  token: string;
  lock_file: string;
  hold: string;
  key: string;
  reply: string;
}

/** A running node, with the connection that keeps it running. */
interface RunningNode extends Info {
  socket: Socket;
  lockId: string;
}

/** The nodes that this thread keeps running, by URL and working directory. */
const nodes = new Map<string, Promise<RunningNode>>();

const load = builtin as NonNullable<typeof builtin>; // the constructor of Folder throws if `builtin` is missing

const unavailable = (detail: string) => new HawserError({ code: "unavailable", retry: "backoff", detail });

/** One client's access to a local data folder, which a `file:` URL names. */
export class Folder {
  readonly settings: FolderSettings;

  constructor(given: string | FolderSettings) {
    if (!builtin?.("node:child_process")) {
      throw invalid("a file: URL needs Node.js, Deno or Bun, because it starts a program");
    }
    this.settings = typeof given === "string" ? { url: given.trim(), base: workingDirectory() } : { ...given };
  }

  /** Returns the address and the token of the running node. It starts the node if necessary. */
  async node(signal?: AbortSignal): Promise<Pick<Info, "url" | "token">> {
    signal?.throwIfAborted();
    let abort = () => {};
    const aborted = new Promise<never>((_, reject) => {
      abort = () => reject(signal?.reason);
    });
    signal?.addEventListener("abort", abort);
    try {
      const node = await Promise.race([this.#current(), aborted]);
      this.settings.existing = true;
      return node;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  async #current(): Promise<RunningNode> {
    const key = JSON.stringify([this.settings.url, this.settings.base]);
    const known = nodes.get(key);
    const node = await known;
    if (node && (await isCurrent(node))) return node;
    node?.socket.destroy();
    let next = nodes.get(key);
    if (!next || next === known) {
      next = this.#attach();
      nodes.set(key, next);
      next.catch(() => nodes.delete(key));
    }
    return next;
  }

  async #attach(): Promise<RunningNode> {
    for (let attempt = 0; attempt < maxAttaches; attempt++) {
      const node = await connect(await this.#runAttach());
      if (node) return node;
    }
    throw unavailable(`the node of ${this.settings.url} exits right after it starts; see node.log in the folder`);
  }

  #runAttach(): Promise<Info> {
    const { url, base, existing } = this.settings;
    const found = this.settings.program ?? findProgram();
    const program = /[/\\]/.test(found) ? load("node:path").resolve(base, found) : found;
    const args = ["__folder", "attach", "--base", base, ...(existing ? ["--existing"] : []), "--", url];
    return new Promise((resolve, reject) => {
      // The command is detached, because the application may catch Ctrl-C and continue.
      const child = load("node:child_process").spawn(program, args, {
        stdio: ["ignore", "pipe", "pipe"],
        detached: true,
        windowsHide: true,
      });
      const timer = setTimeout(() => child.kill("SIGKILL"), attachTimeout);
      const output = { stdout: "", stderr: "" };
      for (const name of ["stdout", "stderr"] as const) {
        child[name]?.setEncoding("utf8").on("data", (text) => {
          output[name] += text;
        });
      }
      child.on("error", (error) => {
        clearTimeout(timer);
        reject(invalid(`cannot run the hawser program that ${url} needs (${error.message}); ${installAdvice()}`));
      });
      child.on("close", (_, signal) => {
        clearTimeout(timer);
        try {
          const result = JSON.parse(output.stdout) as Info | Problem;
          if ("code" in result) return reject(new HawserError(result));
          this.settings.program = program;
          resolve(result);
        } catch {
          const stderr = JSON.stringify(output.stderr.trim().slice(0, 200));
          if (signal) reject(unavailable(`cannot open ${url}: ${program} was killed by ${signal}`));
          else reject(invalid(`${program} cannot open ${url} (${stderr}); install the hawser program of this package's release`));
        }
      });
    });
  }
}

function workingDirectory(): string {
  try {
    return process.cwd();
  } catch {
    return ""; // an absolute URL needs no working directory
  }
}

/** Opens the connection that keeps a node running. It returns undefined if the node has exited. */
function connect(info: Info): Promise<RunningNode | undefined> {
  const { hostname, port } = new URL(`http://${info.hold}`);
  const lockId = idOf(info.lock_file);
  return new Promise((resolve) => {
    const socket = load("node:net").connect(Number(port), hostname);
    const timer = setTimeout(() => socket.destroy(), handshakeTimeout);
    let reply = "";
    socket.setEncoding("utf8").on("data", (text) => {
      reply += text;
      if (reply.length <= info.reply.length) return;
      if (reply !== `${info.reply}\n`) return void socket.destroy();
      clearTimeout(timer);
      socket.unref(); // do not keep the process alive
      resolve({ ...info, socket, lockId });
    });
    socket.on("end", () => socket.destroy());
    socket.on("error", () => {}); // the "close" event follows, and handles the failure
    socket.on("close", () => {
      clearTimeout(timer);
      resolve(undefined);
    });
    socket.write(`${info.key}\n`);
  });
}

/** Reports whether a node is running, and its folder was neither moved nor deleted. */
async function isCurrent(node: RunningNode): Promise<boolean> {
  // The node may have died while the event loop was blocked. Wait for two iterations of the event
  // loop, so that it polls the socket in between and notices a closed connection.
  await nextTurn?.();
  await nextTurn?.();
  return !node.socket.destroyed && idOf(node.lock_file) === node.lockId;
}

function idOf(file: string): string {
  try {
    const { dev, ino } = load("node:fs").statSync(file, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    return "";
  }
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Forks a LangGraph thread before one of its steps.

import { useState } from "preact/hooks";
import { Action } from "./actions";
import { fetchJSON, forkAgent, Problem, path, type Version } from "./api";
import { Commands } from "./components";
import { command, targetArgs } from "./format";
import type { Served } from "./graph-tasks";
import { subgraphPrefix } from "./kinds";
import { go, href } from "./route";

const maxIdLength = 200; // the savers hash a longer segment

/** Encodes a thread id as a segment of a name, as the savers do. */
export function segmentOf(id: string): string {
  const encode = (character: string) => (/[ $&+,:;=@|]/.test(character) ? character : encodeURIComponent(character));
  return /^\.+$/.test(id) ? id.replaceAll(".", "%2E") : Array.from(id.toWellFormed(), encode).join("");
}

const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** Returns a random UUID. `crypto.randomUUID` is missing on a page that is served over plain HTTP. */
function newUuid(): string {
  const digit = () => ((crypto.getRandomValues(new Uint8Array(1))[0] as number) % 16).toString(16);
  return "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".replaceAll("x", digit);
}

/** Throws an error unless the LangGraph server has a thread. With `auth`, it refuses checkpoints that precede their thread. */
async function checkCreated(namespace: string | undefined, id: string): Promise<void> {
  try {
    await fetchJSON(path("state", `server/threads/${id}`), { query: { namespace } });
  } catch (error) {
    if (!(error instanceof Problem) || error.status !== 404) throw error;
    throw new Error("The server has no thread with this id. Create it with the call above, and then fork.");
  }
}

interface Props {
  served: Served | undefined;
  namespace: string | undefined;
  /** The version of the thread before the step, followed by the version of each subgraph down to the step's own graph. */
  points: readonly [Version, ...Version[]];
}

/** A button that copies a thread as it was before a step, and opens the copy. */
export function ForkStep({ namespace, served, points: [thread, ...subgraphs] }: Props) {
  const [id, setId] = useState(() => (served ? newUuid() : ""));
  const segment = segmentOf(id.trim());
  const isValid = served ? uuid.test(segment) : segment !== "" && segment.length <= maxIdLength;
  const target = thread.agent.slice(0, thread.agent.lastIndexOf("/") + 1) + (segment || "NAME");
  const copyOf = ({ agent }: Version) =>
    agent === thread.agent ? target : target + agent.slice(subgraphPrefix(thread.agent).length);
  const fork = (from: Version) => forkAgent(namespace, from, copyOf(from));
  const run = async () => {
    if (served?.hasUser) await checkCreated(namespace, segment);
    await fork(thread);
    for (const subgraph of subgraphs) {
      // The fork of the thread has already copied a subgraph that existed before the thread's step.
      await fork(subgraph).catch(async (error) => {
        if (!(error instanceof Problem) || error.code !== "conflict") throw error;
        await fetchJSON(path("state", copyOf(subgraph)), { method: "DELETE", query: { namespace } });
        await fork(subgraph);
      });
    }
    go(href("agent", target));
  };
  const lines = [thread, ...subgraphs].map((from) =>
    command("hawser", "agent", "fork", ...targetArgs(namespace, `${from.agent}@${from.version}`, copyOf(from))),
  );
  return (
    <Action title="Fork before this step" isReady={isValid} lines={lines} run={run}>
      <p>A new thread starts with the state before this step. Your program then runs it. This thread does not change.</p>
      <label>
        Id of the new thread{" "}
        <input required value={id} onInput={(event) => setId(event.currentTarget.value)} autocomplete="off" />
      </label>
      {!isValid && segment && (
        <p>{served ? "The LangGraph server accepts only a UUID in lower case." : "This id is too long."}</p>
      )}
      {served?.hasUser && isValid && (
        <>
          <p>The server's threads have owners. First create the empty thread, as the user who will run it:</p>
          <Commands lines={[`client.threads.create(thread_id="${segment}", graph_id=${JSON.stringify(served.graph)})`]} />
        </>
      )}
    </Action>
  );
}

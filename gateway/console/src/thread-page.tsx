// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The parts of an agent's screen that describe a whole thread: its heading, and the agents that store it.

import { useState } from "preact/hooks";
import { useSummary } from "./activity-table";
import { fetchJSON, path, type Version } from "./api";
import { AgentLink, Ago, Name, Pending } from "./components";
import { isFields, word } from "./decode";
import { digits } from "./format";
import { useLoad } from "./hooks";
import { href } from "./route";
import { LongText } from "./value";

const maxListed = 100; // agents of a thread
const maxLargeTitle = 80; // the longest title that is shown in a large font
const pollInterval = 5000; // ms; a run can fail without a save of the displayed agent

interface Props {
  namespace: string | undefined;
  name: string;
}

/** Returns the live agents of a thread, with its root first. */
async function loadMembers({ namespace, name }: Props, signal: AbortSignal): Promise<string[]> {
  const { agents } = await fetchJSON<{ agents: { agent: string; deleted: boolean }[] }>(path("threads", name), {
    query: { namespace },
    signal,
  });
  return agents.filter(({ deleted }) => !deleted).map(({ agent }) => agent);
}

/** Shows a conversation's first message, graph and user, or a run's workflow. */
export function Heading({ namespace, kind, version }: { namespace: string | undefined; kind: string; version: Version }) {
  const { title, graph, user } = useSummary(namespace, { kind, version });
  const name = version.agent;
  const facts = [title && name, graph && `graph ${graph}`, user && `user ${user}`].filter(Boolean);
  return (
    <>
      <nav class="way" aria-label="Lists">
        <a href={href("activity")}>Conversations and runs</a>
      </nav>
      <h1 class={(title || name).length > maxLargeTitle ? "sentence name long" : "sentence name"} tabIndex={-1}>
        <Name>{title || name}</Name>
      </h1>
      <p class="lead about">
        {facts.map((fact) => (
          <span key={fact}>
            <Name>{fact}</Name> ·{" "}
          </span>
        ))}
        <Ago at={version.created_at} />
      </p>
      {graph && <ServerThread namespace={namespace} name={name} />}
    </>
  );
}

/**
 * Shows why the last run of the server's thread has failed. On the screen of a record, it also links
 * to the conversation. It renders nothing for any other agent.
 */
export function ServerThread(props: Props) {
  const members = useLoad((signal) => loadMembers(props, signal), []).data ?? [];
  const root = members.find((name) => name.startsWith("server/threads/"));
  const failure = useLoad(async (signal) => root && loadFailure(props.namespace, root, signal), [root], pollInterval).data;
  const checkpoints = members.find((name) => name.startsWith("langgraph/"));
  if (!root) return null;
  return (
    <>
      {checkpoints && props.name.startsWith("server/") && (
        <p>
          This agent is a record of the LangGraph server. <a href={href("item", checkpoints)}>Open its conversation</a>.
        </p>
      )}
      {failure && (
        <p class="failure">
          The last run has failed: <LongText text={failure} />
        </p>
      )}
    </>
  );
}

/** Returns the error of a thread's last run, or "" if that run has not failed. */
async function loadFailure(namespace: string | undefined, root: string, signal: AbortSignal): Promise<string> {
  const load = async (name: string) => Object(await fetchJSON(path("state", name), { query: { namespace }, signal }));
  const { status, ended } = await load(root);
  const id = Array.isArray(ended) ? word(ended.at(-1)?.run_id) : "";
  if (status !== "error" || !id) return "";
  const { error } = Object((await load(`${root.replace("/threads/", "/runs/")}/${id}`)).outcome);
  return isFields(error) ? `${word(error.error)}: ${word(error.message)}` : "";
}

/** Lists the agents that store a thread, when the user asks for them. */
export function Members(props: Props) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="members" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Internal agents</summary>
      {isOpen && <MemberList {...props} />}
    </details>
  );
}

function MemberList(props: Props) {
  const { data, error } = useLoad((signal) => loadMembers(props, signal), []);
  if (!data) return <Pending error={error} />;
  const names = data.length > 0 ? data : [props.name];
  return (
    <ul>
      {names.slice(0, maxListed).map((name) => (
        <li key={name}>
          <AgentLink name={name} />
        </li>
      ))}
      {names.length > maxListed && <li>and {digits(names.length - maxListed)} more</li>}
    </ul>
  );
}

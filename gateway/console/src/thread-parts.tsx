// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lists the agents that an action reaches if a conversation is stored in several agents.

import { fetchJSON, path } from "./api";
import { AgentLink } from "./components";
import { count } from "./format";
import { useLoad } from "./hooks";

const maxShown = 6;

interface ThreadAgent {
  agent: string;
  deleted: boolean;
  rolled_back_together: boolean;
}

interface Props {
  namespace: string | undefined;
  /** The agents that are rolled back. */
  agents: readonly string[];
  /** The prefix that a rollback to a time covers. */
  prefix?: string;
}

/** Names the agents of the same conversations that a rollback leaves unchanged. */
export function RestOfThreads({ namespace, agents, prefix }: Props) {
  const isCovered = (name: string) => prefix !== undefined && `${name}/`.startsWith(`${prefix}/`);
  const rest = useLoad(
    async (signal) => {
      const names = new Set<string>();
      for (const agent of prefix === "" ? [] : agents) {
        for (const part of await liveParts(namespace, agent, signal)) {
          if (!part.rolled_back_together && !isCovered(part.agent)) names.add(part.agent);
        }
      }
      return [...names];
    },
    [agents.join("\n")],
  ).data;
  return <Note text="This rolls back only a part of a conversation. Its other agents do not change:" names={rest ?? []} />;
}

/** Names the other agents of a conversation that a delete includes, and those that it leaves. */
export function DeletedWith({ namespace, agent }: { namespace: string | undefined; agent: string }) {
  const parts = useLoad((signal) => liveParts(namespace, agent, signal), [agent]).data ?? [];
  // The server removes a deleted thread's timers itself.
  const others = parts.filter((part) => part.agent !== agent && !part.agent.startsWith("server/due/"));
  const isRecord = agent.startsWith("server/threads/");
  const included = others.filter((part) => isRecord || part.rolled_back_together).map((part) => part.agent);
  const left = others.map((part) => part.agent).filter((name) => !included.includes(name));
  return (
    <>
      <Note text={isRecord ? "This deletes the whole conversation, with these agents:" : "This also deletes:"} names={included} />
      <Note text="This deletes only a part of a conversation. Its other agents remain:" names={left} />
    </>
  );
}

async function liveParts(namespace: string | undefined, agent: string, signal: AbortSignal): Promise<ThreadAgent[]> {
  const thread = await fetchJSON<{ agents: ThreadAgent[] }>(path("threads", agent), { query: { namespace }, signal });
  return thread.agents.filter((part) => !part.deleted);
}

function Note({ text, names }: { text: string; names: readonly string[] }) {
  if (names.length === 0) return null;
  return (
    <div role="note">
      <p>{text}</p>
      <ul class="plan">
        {names.slice(0, maxShown).map((name) => (
          <li key={name}>
            <AgentLink name={name} />
          </li>
        ))}
        {names.length > maxShown && <li>and {count(names.length - maxShown, "further agent")}</li>}
      </ul>
    </div>
  );
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Warns that an action reaches only a part of a conversation that is stored in several agents.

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
        const thread = await fetchJSON<{ agents: ThreadAgent[] }>(path("threads", agent), { query: { namespace }, signal });
        for (const part of thread.agents) {
          if (!part.deleted && !part.rolled_back_together && !isCovered(part.agent)) names.add(part.agent);
        }
      }
      return [...names];
    },
    [agents.join("\n")],
  ).data;
  if (!rest?.length) return null;
  return (
    <div role="note">
      <p>This rolls back only a part of a conversation. Its other agents do not change:</p>
      <ul class="plan">
        {rest.slice(0, maxShown).map((name) => (
          <li key={name}>
            <AgentLink name={name} />
          </li>
        ))}
        {rest.length > maxShown && <li>and {count(rest.length - maxShown, "further agent")}</li>}
      </ul>
    </div>
  );
}

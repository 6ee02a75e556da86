// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The table of conversations and runs.

import { useEffect, useState } from "preact/hooks";
import { type Item, programs } from "./activity";
import { Ago, Name } from "./components";
import { useLoad } from "./hooks";
import { href } from "./route";
import { idIn, knownSummary, loadSummary, type Summary } from "./summary";
import { headline } from "./waiting";

/** Shows one row for each item. */
export function ActivityTable({ namespace, items }: { namespace: string | undefined; items: readonly Item[] }) {
  return (
    <table class="activity">
      <thead>
        <tr>
          <th scope="col">Conversation or run</th>
          <th scope="col">Graph or program</th>
          <th scope="col">Status</th>
          <th scope="col">User</th>
          <th scope="col">Last activity</th>
        </tr>
      </thead>
      <tbody>
        {items.map((item) => (
          <Row key={item.version.agent} namespace={namespace} item={item} />
        ))}
      </tbody>
    </table>
  );
}

/** Loads an item's summary, and loads it again after each save until it has a title. */
export function useSummary(namespace: string | undefined, item: Pick<Item, "kind" | "version" | "checkpoints">): Summary {
  const { version } = item.checkpoints ?? item.version;
  const [shown, setShown] = useState(item);
  const { data } = useLoad((signal) => loadSummary(namespace, shown, signal), [shown]);
  useEffect(() => {
    if (!data?.title) setShown(item);
  }, [version, item.checkpoints === undefined]);
  return data ?? knownSummary(item);
}

function Row({ namespace, item }: { namespace: string | undefined; item: Item }) {
  const { title, graph, user } = useSummary(namespace, item);
  const { agent, labels } = item.checkpoints ?? item.version;
  const id = item.kind === "durable" ? agent.slice("runs/".length) : idIn(agent);
  const asked = (item.kind === "durable" ? labels.question : labels["hawser.asks"]) ?? "";
  const question = item.status === "running" ? "" : headline(asked); // the label outlasts the answer
  const heading = item.kind === "langgraph-server" && !item.checkpoints ? "No messages" : title;
  const needsAttention = item.status === "failed" || item.status === "crashed";
  return (
    <tr>
      <th scope="row">
        <a href={href("item", agent)}>
          <Name>{heading || id || agent}</Name>
        </a>
        <div class="muted">
          <Name>{[heading && id, question].filter(Boolean).join(" · ")}</Name>
        </div>
      </th>
      <td>{graph ? <Name>{graph}</Name> : <span class="muted">{programs.get(item.kind) ?? item.kind}</span>}</td>
      <td class={needsAttention ? "needed" : ""}>{item.status}</td>
      <td>{user && <Name>{user}</Name>}</td>
      <td>
        <Ago at={item.active_at} />
      </td>
    </tr>
  );
}

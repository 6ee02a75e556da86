// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows the queues of due agents and durable runs.

import { fetchJSON } from "./api";
import { Name } from "./components";
import { digits, duration } from "./format";
import { useLoad } from "./hooks";
import { href } from "./route";

const maxShown = 20;

interface Queue {
  prefix: string;
  topic: string;
  due: number;
  running: number;
  limited: number;
  sleeping: number;
  oldest_wait_ms: number;
}

/** Lists the queues of a namespace, with the oldest wait first. It shows nothing if there is no queue. */
export function Queues({ namespace }: { namespace: string | undefined }) {
  const { data } = useLoad(
    (signal) => fetchJSON<{ queues: Queue[] }>("queues", { query: { namespace }, signal }),
    [namespace],
    5000,
  );
  const queues = (data?.queues ?? []).toSorted((a, b) => b.oldest_wait_ms - a.oldest_wait_ms);
  if (queues.length === 0) return null;
  return (
    <section aria-labelledby="queues">
      <h2 id="queues">Queues</h2>
      <table class="nodes">
        <thead>
          <tr>
            <th scope="col">Queue</th>
            <th scope="col">Due</th>
            <th scope="col">Oldest wait</th>
            <th scope="col">Running</th>
            <th scope="col">Sleeping</th>
          </tr>
        </thead>
        <tbody>
          {queues.slice(0, maxShown).map((queue) => (
            <tr key={`${queue.prefix} ${queue.topic}`}>
              <th scope="row">
                <a href={href("agents", queue.prefix)}>
                  <Name>{nameOf(queue)}</Name>
                </a>
              </th>
              <td>
                {digits(queue.due)}
                {queue.limited > 0 && `, and ${digits(queue.limited)} at a limit`}
              </td>
              <td>{queue.due > 0 ? duration(queue.oldest_wait_ms) : ""}</td>
              <td>{digits(queue.running)}</td>
              <td>{digits(queue.sleeping)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {queues.length > maxShown && (
        <p class="aside">
          <code>hawser queue list</code> shows all {digits(queues.length)} queues.
        </p>
      )}
    </section>
  );
}

/**
 * Returns the display name of a queue. For durable runs, the topic is a format version such as
 * "v1:" followed by the workflow's name, and the format version is omitted.
 */
function nameOf({ prefix, topic }: Queue): string {
  return topic ? `${prefix}: ${topic.replace(/^v\d+:/, "")}` : prefix;
}

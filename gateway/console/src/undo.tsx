// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Rolls all agents below a prefix back to a point in time.

import { useState } from "preact/hooks";
import { Action } from "./actions";
import { type Agent, fetchJSON, isAllowed, Problem, path, type Version } from "./api";
import { checkpointType } from "./checkpoint";
import { AgentLink, Failure, Name } from "./components";
import { capitalize, command, count, formatTime, targetArgs, zone } from "./format";
import { useLoad } from "./hooks";
import { RollbackReport } from "./report";
import type { Place } from "./route";
import { DeletedWith, RestOfThreads } from "./thread-parts";
import { versionAt } from "./versions";

const maxAgents = 250; // the same limit as for a cut
const concurrency = 4; // concurrent requests; a browser has six connections

/** An agent that has changed since the chosen time, with its version at that time. */
interface Step {
  agent: string;
  /** The version at the chosen time, or undefined if the agent was created later or `isGone` is set. */
  was: Version | undefined;
  /** Whether the version of that time may have been removed. */
  isGone?: boolean;
  later: number;
}

interface Plan {
  at: number;
  steps: Step[];
}

/** Offers to roll back a group of agents, if the user's role allows it. */
export function Undo({ place, done }: { place: Place; done: () => void }) {
  const namespace = place.query.ns;
  const [time, setTime] = useState("");
  const [status, setStatus] = useState("");
  const [newer, setNewer] = useState<readonly Step[]>([]);
  const [isReported, setReported] = useState(false);
  const allowed = useLoad(async (signal) => {
    const [rollback, remove] = await Promise.all(
      ["rollback", "delete"].map((action) => isAllowed(action, signal, namespace, place.name)),
    );
    return { rollback, remove };
  }, []).data;
  const at = Date.parse(time);
  const planned = useLoad(async (signal) => (at ? plan(namespace, place.name, at, signal) : undefined), [time]);
  if (!allowed?.rollback) return null;

  const steps = planned.data?.at === at ? planned.data.steps : undefined; // ignore a rollback plan that was loaded for a different time
  const ready = steps?.filter(({ was }) => was?.state === "live") ?? [];
  const run = async () => {
    const refused = await each(ready, ({ agent, was }) =>
      fetchJSON(path("rollback", agent), { method: "POST", query: { namespace }, body: { version: was?.version, force: true } }),
    );
    done();
    planned.reload();
    setNewer(steps?.filter(({ was, isGone }) => !was && !isGone) ?? []);
    if (refused.length > 0) throw new Error(refused.join("\n"));
    setStatus(
      `${capitalize(count(ready.length, "agent"))} ${ready.length === 1 ? "was" : "were"} rolled back to ${formatTime(at)}.`,
    );
    setTime("");
  };
  return (
    <div class="undo">
      <Action
        title="Roll back to a time"
        isReady={ready.length > 0 && isReported}
        lines={ready.map(({ agent, was }) =>
          command("hawser", "state", "rollback", "--force", ...targetArgs(namespace, agent, String(was?.version))),
        )}
        run={run}
      >
        <label>
          <span>
            Roll back <Name>{place.name}</Name> to this local time ({zone(at || Date.now())})
          </span>
          <input type="datetime-local" step="1" required value={time} onInput={(event) => setTime(event.currentTarget.value)} />
        </label>
        {at > 0 && !steps && !planned.error && <p role="status">Searching for changes since that time.</p>}
        <Failure error={planned.error} />
        {steps && <Preview steps={steps} />}
        {ready.length > 0 && (
          <RollbackReport
            namespace={namespace}
            agents={ready.map(({ agent, was }) => ({ agent, version: was?.version ?? 0 }))}
            onShown={setReported}
          />
        )}
        {steps && <RestOfThreads namespace={namespace} agents={ready.map(({ agent }) => agent)} prefix={place.name} />}
      </Action>
      <p role="status">{status}</p>
      {newer.length > 0 && (
        <div class="young">
          <p>
            {newer.length === 1 ? "One agent was created later, and remains:" : "These agents were created later, and remain:"}
          </p>
          <ul>
            {newer.map((step) => (
              <li key={step.agent}>
                <AgentLink name={step.agent} />{" "}
                {allowed.remove && (
                  <Delete
                    namespace={namespace}
                    step={step}
                    done={() => {
                      setNewer((before) => before.filter(({ agent }) => agent !== step.agent));
                      done();
                    }}
                  />
                )}
              </li>
            ))}
          </ul>
        </div>
      )}
    </div>
  );
}

/**
 * Deletes an agent that was created after the chosen time, unless it has saved since the plan was
 * made.
 */
function Delete({ namespace, step: { agent, later }, done }: { namespace: string | undefined; step: Step; done: () => void }) {
  const run = async () => {
    await fetchJSON(path("agents", agent), { method: "DELETE", query: { namespace }, headers: { "If-Match": `"${later}"` } });
    done();
  };
  const line = command("hawser", "agent", "delete", "--expect-version", String(later), ...targetArgs(namespace, agent));
  return (
    <Action title="Delete" lines={[line]} run={run}>
      <p>
        <Name>{agent}</Name> will be deleted with {later === 1 ? "its only version" : `all ${later} of its versions`}. You can
        restore it with this command for 7 days, unless the disk space is needed sooner:{" "}
        <code>{command("hawser", "agent", "undelete", ...targetArgs(namespace, agent))}</code>
      </p>
      <DeletedWith namespace={namespace} agent={agent} />
    </Action>
  );
}

function Preview({ steps }: { steps: readonly Step[] }) {
  if (steps.length === 0) return <p role="status">Nothing has changed since then.</p>;
  return (
    <>
      <p role="status">
        Each agent gets a new version with the state that it had at that time. Its history is kept, and effects in external
        systems are not undone. Owners lose their claims, and the next owners continue from the new versions.
      </p>
      <ul class="plan">
        {steps.map((step) => (
          <li key={step.agent}>
            <Name>{step.agent}</Name> <span class="muted">{describeStep(step)}</span>
          </li>
        ))}
      </ul>
    </>
  );
}

function describeStep({ was, isGone, later }: Step): string {
  if (isGone) return "unchanged: its versions around that time were removed";
  if (!was) return "was created later, and remains";
  if (was.state !== "live") return `unchanged: version ${was.version} is ${was.state}`;
  return `to version ${was.version}, undoing ${later}`;
}

/** Returns the agents whose state has changed since a time, with their versions at that time. */
async function plan(namespace: string | undefined, prefix: string, at: number, signal: AbortSignal): Promise<Plan> {
  const changed: Agent[] = [];
  let page = "";
  do {
    const query = { namespace, prefix, page, limit: 1000 };
    const answer = await fetchJSON<{ agents: Agent[]; next: string }>("agents", { query, signal });
    changed.push(...answer.agents.filter(({ version }) => version && Date.parse(version.created_at) > at));
    if (changed.length > maxAgents)
      throw new Error(`More than ${maxAgents} agents have changed since then. Use a longer prefix to select fewer agents.`);
    page = answer.next;
  } while (page);
  const steps: Step[] = [];
  const failed = await each(changed, async ({ agent, version }) => {
    const head = version?.version ?? 0;
    try {
      const was = await versionAt(namespace, agent, at, signal);
      if (was.sha256 !== version?.sha256) steps.push({ agent, was, later: head - was.version });
    } catch (error) {
      if (!(error instanceof Problem && ["not_found", "version_gone"].includes(error.code))) throw error;
      steps.push({ agent, was: undefined, isGone: error.code === "version_gone", later: head });
    }
  });
  if (failed.length > 0) throw new Error(failed.join("\n"));
  // The node rolls back and deletes the subgraphs of a LangGraph thread together with the thread.
  const graphs = new Set(changed.filter(({ version }) => version?.content_type === checkpointType).map(({ agent }) => agent));
  const planned = new Set(steps.map(({ agent }) => agent).filter((agent) => graphs.has(agent)));
  const separate = steps.filter(
    ({ agent }) => !(graphs.has(agent) && planned.has(agent.replace(/\/[^/]*$/, "")) && agent.includes("/")),
  );
  return { at, steps: separate.sort((a, b) => a.agent.localeCompare(b.agent)) };
}

/** Runs `act` for all items with limited concurrency, and returns the error messages. */
async function each<T extends { agent: string }>(items: readonly T[], act: (item: T) => Promise<unknown>): Promise<string[]> {
  const failed: string[] = [];
  const left = [...items];
  const work = async () => {
    for (let item = left.shift(); item; item = left.shift()) {
      await act(item).catch((error: Error) => failed.push(`${item?.agent}: ${error.message}`));
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  return failed;
}

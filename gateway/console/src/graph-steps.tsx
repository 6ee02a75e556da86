// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The steps of a LangGraph thread, with their tool calls and subgraphs.

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { isAllowed, type Version } from "./api";
import { threadId } from "./checkpoint";
import { AgentLink, Commands, Failure, Name, Pending } from "./components";
import { isFields, word } from "./decode";
import { digits, duration, shorten } from "./format";
import { ForkStep } from "./graph-fork";
import {
  type GraphHistory,
  type GraphStep,
  type HistoryQuery,
  loadHistory,
  loadSubgraphs,
  type SnapshotCache,
  type Subgraph,
  subgraphsOf,
} from "./graph-history";
import { type Snapshot, type Task, type ToolCall, tokensOf } from "./graph-tasks";
import { useLoad } from "./hooks";
import { parentOf } from "./kinds";
import { href } from "./route";
import { Value } from "./value";

const listed = 30; // steps that are loaded at first
const maxListed = 1000;
const maxItems = 50; // tasks of a step, and messages or calls of a task, that are shown at first
const lineLength = 300; // max characters of an error in a collapsed row
const pollInterval = 3000; // ms between loads; the saves of subgraphs and of a fork's original cause no event on this screen

/** The data that all steps of one thread share. */
interface Scope {
  namespace: string | undefined;
  subgraphs: readonly Subgraph[];
  /** The time of the selected version, or undefined if it is the newest version. */
  until: string | undefined;
  /** The versions before the steps that contain this graph, or undefined if the user cannot fork. */
  points: readonly Version[] | undefined;
}

/** Loads a graph's steps, and reloads them while `isLive` is true or when `query.upTo` changes. */
function useHistory(query: Omit<HistoryQuery, "limit">, isLive: boolean, withSubgraphs = false) {
  const [limit, setLimit] = useState(listed);
  const cache = useRef<SnapshotCache>(new Map()).current;
  const current = useRef(query);
  current.current = query;
  const loaded = useLoad(
    async (signal) => {
      const history = await loadHistory({ ...current.current, limit }, cache, signal);
      const { namespace, agent } = current.current;
      const subgraphs = withSubgraphs ? await loadSubgraphs(namespace, history.newest?.ns ? parentOf(agent) : agent, signal) : [];
      return { ...history, subgraphs };
    },
    [limit, isLive],
    isLive ? pollInterval : 0,
  );
  // A new save does not abort the running load, or a very busy thread would never be shown.
  const isMounted = useRef(false);
  useEffect(() => {
    if (isMounted.current) loaded.reload();
    isMounted.current = true;
  }, [query.upTo, query.until, query.to]);
  return { ...loaded, more: limit < maxListed ? () => setLimit(Math.min(maxListed, 3 * limit)) : undefined };
}

interface Props {
  namespace: string | undefined;
  version: Version;
  isNewest: boolean;
}

/** Shows the steps that led to a version. For a fork, it shows the original's steps beside them. */
export function ThreadSteps({ namespace, version, isNewest }: Props) {
  const { agent } = version;
  const { data, error, more } = useHistory({ namespace, agent, upTo: version.version }, isNewest, true);
  const canFork = useLoad((signal) => isAllowed("fork", signal, namespace, agent), []).data;
  if (!data) return <Pending error={error} />;
  const isSubgraph = Boolean(data.newest?.ns);
  const until = isNewest ? undefined : version.created_at;
  const scope = { namespace, subgraphs: data.subgraphs, until, points: canFork && !isSubgraph ? [] : undefined };
  const list = <StepList scope={scope} history={data} more={more} />;
  return (
    <>
      <Failure error={error} />
      {isSubgraph && (
        <p>
          This is a subgraph of <AgentLink name={parentOf(agent)} />.
        </p>
      )}
      {data.fork && !isSubgraph ? (
        <div class="beside">
          <section aria-label="This fork">
            <h3>This fork</h3>
            {list}
            {data.newest?.id === data.fork.checkpoint && <HowToRun agent={agent} history={data} />}
          </section>
          <Original fork={data.fork} />
        </div>
      ) : (
        list
      )}
    </>
  );
}

/** Shows the call that runs a new fork. */
function HowToRun({ agent, history: { newest } }: { agent: string; history: GraphHistory }) {
  const id = useLoad(() => threadId(agent, newest?.thread ?? ""), []).data;
  if (id === undefined || !newest) return null;
  // Without the checkpoint's id, LangGraph would reuse the stored results instead of running the step again.
  const isReplay = newest.tasks.some(({ state }) => state === "done");
  return (
    <>
      <p>The fork has not finished a step yet. Run it from your program:</p>
      <Commands lines={[callOf(id, newest, isReplay)]} />
    </>
  );
}

function callOf(thread: string, { id, isPython, served }: Snapshot, isReplay: boolean): string {
  const quote = JSON.stringify;
  if (served) {
    const checkpoint = isReplay ? `, checkpoint_id=${quote(id)}` : "";
    return `client.runs.wait(${quote(thread)}, ${quote(served.assistant)}${checkpoint}, if_not_exists="create")`;
  }
  const config = quote({ configurable: { thread_id: thread, ...(isReplay && { checkpoint_id: id }) } });
  return isPython ? `graph.invoke(None, ${config})` : `await graph.invoke(null, ${config})`;
}

/** Shows the steps that a fork's original has taken since the fork's checkpoint. */
function Original({ fork: { origin, checkpoint } }: { fork: NonNullable<GraphHistory["fork"]> }) {
  const { namespace, agent } = origin;
  const { data, error, more } = useHistory({ namespace, agent, from: checkpoint }, true, true);
  return (
    <section aria-label="The original">
      <h3>
        The original,{" "}
        <a href={href("agent", agent, { ns: namespace === "default" ? undefined : namespace })}>
          <Name>{agent}</Name>
        </a>
      </h3>
      {data?.steps.length === 0 && !data.isMalformed ? (
        <p class="muted">The original has no steps after the point of this fork.</p>
      ) : data ? (
        <StepList
          scope={{ namespace, subgraphs: data.subgraphs, until: undefined, points: undefined }}
          history={data}
          more={more}
        />
      ) : (
        <Pending error={error} />
      )}
    </section>
  );
}

function StepList({ scope, history, more }: { scope: Scope; history: GraphHistory; more: (() => void) | undefined }) {
  const { steps, hasMore, isMalformed } = history;
  const [input, output] = tokensOf(steps.flatMap((step) => step.tasks));
  return (
    <div class="graph">
      {isMalformed && <p>A checkpoint cannot be decoded, so the steps up to it are missing. “State” shows its bytes.</p>}
      {steps.length === 0 && !isMalformed && <p class="muted">There are no steps.</p>}
      {hasMore && more && (
        <button type="button" onClick={more}>
          Earlier steps
        </button>
      )}
      {hasMore && !more && <p class="muted">Select an earlier version to see earlier steps.</p>}
      <ol>
        {steps.map((step) => (
          <Step key={step.before.id} scope={scope} step={step} />
        ))}
      </ol>
      {input + output > 0 && (
        <p class="muted">
          These steps used {digits(input)} input and {digits(output)} output tokens
          {steps.some((step) => subgraphsOf(step, scope.subgraphs).flat().length > 0) && ". Open a subgraph to see its tokens"}.
        </p>
      )}
    </div>
  );
}

function Step({ scope, step }: { scope: Scope; step: GraphStep }) {
  const subgraphs = subgraphsOf(step, scope.subgraphs);
  const inner = { ...scope, points: scope.points && [...scope.points, step.first] };
  return (
    <li>
      <span class="muted number">{Number.isFinite(step.number) && step.number}</span>
      <div>
        <Limited items={step.tasks}>
          {(task, i) => <TaskRow key={i} scope={inner} step={step} task={task} subgraphs={subgraphs[i] ?? []} />}
        </Limited>
        <Limited items={subgraphs.at(-1) ?? []}>
          {(subgraph) => (
            <Disclosure
              key={subgraph.agent}
              summary={<Name>{`Subgraph of ${subgraph.ns.findLast((name) => name.includes(":"))?.split(":")[0]}`}</Name>}
            >
              <Nested scope={inner} step={step} subgraph={subgraph} />
            </Disclosure>
          )}
        </Limited>
      </div>
    </li>
  );
}

function TaskRow({
  scope,
  step,
  task,
  subgraphs,
}: {
  scope: Scope;
  step: GraphStep;
  task: Task;
  subgraphs: readonly Subgraph[];
}) {
  const { state, error, calls, requested, questions, answer } = task;
  const [input, output] = tokensOf([task]);
  const tokens = input + output;
  const hasPaused = state === "done" && step.before.tasks.some((one) => one.questions.length > 0);
  const notes = [
    calls.length > 0 && `${state === "done" ? "ran" : "in"} ${calls.map(nameOf).join(", ")}`,
    requested.length > 0 && `calls ${requested.map(nameOf).join(", ")}`,
    task.changed.length > 0 && `changed ${task.changed.join(", ")}`,
    subgraphs.length > 0 && "has a subgraph",
  ];
  const note = notes.filter(Boolean).join(" · ");
  const figures = [
    tokens > 0 && `${digits(tokens)} tokens`,
    step.duration >= 0 && task === step.tasks[0] && `${elapsed(step.duration)}${hasPaused ? " with the wait" : ""}`,
  ];
  const summary = (
    <>
      <span>
        <b>
          <Name>{task.node === "__start__" ? "Input" : task.node || "Task"}</Name>
        </b>{" "}
        {state !== "done" && <span class={state === "unfinished" ? "" : "needed"}>{state} </span>}
        <Name>{shorten(note, lineLength)}</Name>
      </span>
      <span class="figures">{figures.filter(Boolean).join(" · ")}</span>
      {error && (
        <span class="error">
          <Name>{shorten(error, lineLength)}</Name>
        </span>
      )}
    </>
  );
  const [thread, ...below] = scope.points ?? [];
  const nested = (
    <Limited items={subgraphs}>
      {(subgraph) => <Nested key={subgraph.agent} scope={scope} step={step} subgraph={subgraph} />}
    </Limited>
  );
  const values: [string, unknown][] = [
    ...(note.length > lineLength ? [["summary", note] as [string, unknown]] : []),
    ...(error.length > lineLength ? [["error", error] as [string, unknown]] : []),
    ...questions.map((question): [string, unknown] => ["question", question]),
    ...(answer === undefined ? [] : [["answer", answer] as [string, unknown]]),
    ...task.values,
  ];
  return (
    <Disclosure summary={summary}>
      <Limited items={task.turns}>
        {({ who, pieces }, i) => (
          <p key={i} class="said">
            <span class="muted">
              <Name>{who}</Name>:
            </span>{" "}
            <Value value={pieces.map(({ text }) => text).join("\n")} />
          </p>
        )}
      </Limited>
      <Limited items={[...requested, ...calls]}>
        {(call, i) => (
          <Call key={i} call={call}>
            {calls.length === 1 && call === calls[0] && nested}
          </Call>
        )}
      </Limited>
      {calls.length !== 1 && nested}
      <FieldList entries={values} />
      {tokens > 0 && (
        <p class="muted">
          {digits(input)} input and {digits(output)} output tokens
        </p>
      )}
      <div class="actions">
        {thread && <ForkStep namespace={scope.namespace} served={step.before.served} points={[thread, ...below]} />}
        <a
          href={href("agent", step.first.agent, {
            at: String(step.first.version),
            show: "state",
            ns: scope.namespace === "default" ? undefined : scope.namespace,
          })}
        >
          State before this step
        </a>
      </div>
    </Disclosure>
  );
}

/** Returns the name of a called tool. For the tool "task" of Deep Agents, it adds the name of the subagent. */
function nameOf({ name, args }: ToolCall): string {
  const subagent = word(Object(args).subagent_type);
  return subagent ? `${name} (${subagent})` : name;
}

/** Shows a tool call. `children` appear between its arguments and its result. */
function Call({ call: { name, args, result }, children }: { call: ToolCall; children: ComponentChildren }) {
  return (
    <div class="call">
      <h4>
        <Name>{name || "Tool"}</Name>
      </h4>
      <FieldList entries={isFields(args) ? Object.entries(args) : args === undefined ? [] : [["arguments", args]]} />
      {children}
      <FieldList entries={result === undefined ? [] : [["result", result]]} />
    </div>
  );
}

function FieldList({ entries }: { entries: readonly [string, unknown][] }) {
  if (entries.length === 0) return null;
  return (
    <dl class="fields">
      <Limited items={entries}>
        {([name, value], i) => (
          <div key={i}>
            <dt>
              <Name>{name}</Name>
            </dt>
            <dd>
              <Value value={value} />
            </dd>
          </div>
        )}
      </Limited>
    </dl>
  );
}

/** Shows the steps that a subgraph took during a step of its parent. */
function Nested({ scope, step, subgraph }: { scope: Scope; step: GraphStep; subgraph: Subgraph }) {
  const { namespace, until } = scope;
  const isShared = !subgraph.ns.some((segment) => segment.includes(":")); // the subgraph keeps one history for all its calls
  const range = isShared ? { from: step.before.id, to: step.next } : {};
  const { data, error, more } = useHistory({ namespace, agent: subgraph.agent, until, ...range }, !until && !step.next);
  return <div class="nested">{data ? <StepList scope={scope} history={data} more={more} /> : <Pending error={error} />}</div>;
}

/** A collapsed row, whose content is rendered only while it is open. */
function Disclosure({ summary, children }: { summary: ComponentChildren; children: ComponentChildren }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="task" open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{summary}</summary>
      {isOpen && <div>{children}</div>}
    </details>
  );
}

/** Renders the first items of a list, with a button for more. */
function Limited<T>({ items, children }: { items: readonly T[]; children: (item: T, index: number) => ComponentChildren }) {
  const [limit, setLimit] = useState(maxItems);
  return (
    <>
      {items.slice(0, limit).map(children)}
      {items.length > limit && (
        <button type="button" onClick={() => setLimit(limit + 4 * maxItems)}>
          {digits(items.length - limit)} more
        </button>
      )}
    </>
  );
}

/** Returns a duration with the precision that short steps need: "12 ms", "1.4 s", "3 min". */
function elapsed(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  return ms < 10_000 ? `${(ms / 1000).toFixed(1)} s` : duration(ms);
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The questions of a LangGraph thread, and the form that answers them.

import { useState } from "preact/hooks";
import { type Agent, fetchJSON, path } from "./api";
import { type Action, actionsOf } from "./approval";
import { type Interrupt, loadThread, type Thread } from "./checkpoint";
import { Commands, Name, Pending } from "./components";
import { Fields, SubmitOperation, TextField } from "./forms";
import { useLoad } from "./hooks";
import { Value } from "./value";
import { answerThread, type Operation, resumption, type Waiting } from "./waiting";

interface Props {
  namespace: string | undefined;
  one: Waiting;
  /** Called after the user has answered the thread. */
  done: (operation: Operation) => void;
}

/** Shows a thread's questions, with a form for the answer if the console can submit it. */
export function ThreadForm({ namespace, one, done }: Props) {
  const found = useLoad(
    async (signal) => {
      const { version } = await fetchJSON<Agent>(path("agents", one.agent), { query: { namespace }, signal });
      return { thread: await loadThread(namespace, one.agent, signal), isServed: "served" in (version?.labels ?? {}) };
    },
    [namespace, one.agent, one.number],
  );
  if (!found.data) return <Pending error={found.error} />;
  const { thread, isServed } = found.data;
  if (!thread) return <p>This question can be answered only through the program that asked it.</p>;
  if (isServed) return <ServedQuestions thread={thread} />;
  if (!thread.interrupts) {
    return (
      <div class="operation">
        <p>The thread is encrypted. Only its program can show the question and resume with an answer:</p>
        <Commands lines={[resumption(thread, "ANSWER")]} />
      </div>
    );
  }
  const [first, ...others] = thread.interrupts;
  if (!first) return <p>There are no open questions.</p>;
  if (others.length > 0) return <MultipleQuestions thread={thread} interrupts={thread.interrupts} />;
  const actions = actionsOf(first.value);
  const props = { one, thread, value: first.value, done };
  return actions ? <Approval key={first.id} {...props} actions={actions} /> : <Question key={first.id} {...props} />;
}

/**
 * Shows a thread with several questions. LangGraph accepts their answers only together, and only
 * from the program.
 */
function MultipleQuestions({ thread, interrupts }: { thread: Thread; interrupts: readonly Interrupt[] }) {
  return (
    <div class="operation">
      <Questions interrupts={interrupts} />
      <p>These questions must be answered together. Only the thread's program can resume with the answers:</p>
      <Commands lines={[resumption(thread, placeholders(interrupts))]} />
    </div>
  );
}

/** Shows the questions of the LangGraph server's thread. The node rejects an answer, because it would start no run. */
function ServedQuestions({ thread: { id, interrupts = [] } }: { thread: Thread }) {
  const call = `client.runs.wait(${JSON.stringify(id)}, ASSISTANT_ID, command={"resume": ${placeholders(interrupts)}})`;
  return (
    <div class="operation">
      <Questions interrupts={interrupts} />
      <p>This thread belongs to a LangGraph server. Answer in your frontend, on the server's page, or with LangGraph's client:</p>
      <Commands lines={[call]} />
    </div>
  );
}

function Questions({ interrupts }: { interrupts: readonly Interrupt[] }) {
  return (
    <ul>
      {interrupts.map(({ id, value }) => (
        <li key={id}>
          <Value value={value} isWhole />
        </li>
      ))}
    </ul>
  );
}

/** Returns the code of a resume value, with a placeholder for each answer. */
function placeholders(interrupts: readonly Interrupt[]): string {
  return interrupts.length > 1 ? `{${interrupts.map(({ id }) => `${JSON.stringify(id)}: ANSWER`).join(", ")}}` : "ANSWER";
}

interface FormProps {
  one: Waiting;
  thread: Thread;
  value: unknown;
  done: (operation: Operation) => void;
}

function Question({ one, thread, value, done }: FormProps) {
  const [text, setText] = useState("");
  const [isJSON, setJSON] = useState(false);
  const answer = isJSON ? parse(text) : text;
  return (
    <Fields>
      {value !== one.text && <Value value={value} isWhole />}
      <TextField label="Your answer" value={text} set={setText} />
      <label>
        <input type="checkbox" checked={isJSON} onChange={() => setJSON(!isJSON)} /> The answer is JSON
      </label>
      <SubmitOperation
        operation={answerThread(one, thread, answer)}
        isReady={answer !== undefined && answer !== null && answer !== ""}
        done={done}
      />
    </Fields>
  );
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

const decisions: Record<string, string> = {
  approve: "Approve",
  reject: "Reject",
  respond: "Respond instead of the tool",
};

function Approval({ one, thread, actions, done }: FormProps & { actions: readonly Action[] }) {
  const [made, setMade] = useState<{ type: string; message?: string }[]>(actions.map(() => ({ type: "" })));
  const set = (i: number, decision: { type: string; message?: string }) =>
    setMade(made.map((old, j) => (i === j ? decision : old)));
  const isReady = made.every(({ type, message }) => type && (type !== "respond" || message));
  return (
    <Fields>
      {actions.map(({ name, args, decisions: allowed }, i) => (
        <fieldset key={i}>
          <legend>
            <Name>{name}</Name>
          </legend>
          <dl class="fields">
            {Object.entries(args).map(([arg, given]) => (
              <div key={arg}>
                <dt>
                  <Name>{arg}</Name>
                </dt>
                <dd>
                  <Value value={given} isWhole />
                </dd>
              </div>
            ))}
          </dl>
          {Object.keys(decisions)
            .filter((type) => allowed.includes(type))
            .map((type) => (
              <label key={type}>
                <input
                  type="radio"
                  name={`${one.agent} ${i}`}
                  checked={made[i]?.type === type}
                  onChange={() => set(i, { type })}
                />{" "}
                {decisions[type]}
              </label>
            ))}
          {made[i]?.type && made[i]?.type !== "approve" && (
            <TextField
              label={made[i]?.type === "reject" ? "Reason, sent to the agent" : "Response"}
              value={made[i]?.message ?? ""}
              set={(message) => set(i, { type: made[i]?.type ?? "", ...(message && { message }) })}
            />
          )}
        </fieldset>
      ))}
      {isReady && <SubmitOperation operation={answerThread(one, thread, { decisions: made })} isReady done={done} />}
    </Fields>
  );
}

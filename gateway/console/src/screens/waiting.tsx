// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The items that wait for a person, and the forms that resolve them.

import { type ComponentChildren, Fragment } from "preact";
import { useRef, useState } from "preact/hooks";
import { fetchJSON, path } from "../api";
import { AgentLink, Commands, Elapsed, ErrorBoundary, Failure, LoadNotice, Name, Pending, useCanReadAll } from "../components";
import { countItems, digits } from "../format";
import { Fields, SubmitOperation, TextField } from "../forms";
import { useEvents, useLoad } from "../hooks";
import { contentOf, loadMessage } from "../payload";
import type { Place } from "../route";
import { ThreadForm } from "../thread";
import { Value } from "../value";
import {
  acknowledge,
  answerMessage,
  answerRun,
  dismiss,
  headline,
  idOf,
  isRun,
  type Waiting as One,
  type Operation,
  type Outcome,
  release,
  resolveEffect,
  useWaiting,
} from "../waiting";

const listed = 100;
const opened = 10; // questions that are expanded initially; each loads its run's state
const kinds = ["EFFECT_RESOLVED", "RUNTIME_RECOVERY", "TXN_RESOLVED"];

/** The "Waiting for you" screen. */
export function Waiting({ place }: { place: Place }) {
  const namespace = place.query.ns;
  const [limit, setLimit] = useState(listed);
  const waiting = useWaiting(namespace, place.name, 5000);
  useEvents({ namespace, prefix: place.name, kinds }, waiting.reload, waiting.reload);
  const { all, scannedTo, isTruncated } = waiting.known ?? {};
  const isComplete = scannedTo === undefined;
  const canReadAll = useCanReadAll(namespace, place.name);
  const top = useRef<HTMLHeadingElement>(null);
  const [settled, setSettled] = useState<{ agent: string; operation: Operation }>();
  const done = (one: One) => (operation: Operation) => {
    setSettled({ agent: one.agent, operation });
    waiting.drop(one);
    top.current?.focus(); // move the focus, because the focused form is about to be removed
    waiting.reload();
  };
  return (
    <>
      <h1 ref={top} class="sentence" tabIndex={-1}>
        {all && (isComplete || all.length > 0) ? (
          <em class={all.length > 0 ? "needed" : ""}>
            {all.length === 0
              ? "Nothing is waiting for you."
              : `${countItems(all.length, isComplete)} ${all.length === 1 ? "is" : "are"} waiting for you.`}
          </em>
        ) : (
          "Waiting for you"
        )}
      </h1>
      <div role="status">{settled && <Confirmation {...settled} />}</div>
      {all ? <LoadNotice error={waiting.error} canReadAll={canReadAll} /> : <Pending error={waiting.error} />}
      {!isComplete && (
        <p class="aside muted">
          {isTruncated ? "The search stopped at" : "The search is still running. It has reached"}{" "}
          <Name>{scannedTo || "the first agents"}</Name>, in name order.{" "}
          {isTruncated && "Resolve these items, or add a prefix to the URL, to see the others."}
        </p>
      )}
      {isComplete && all?.length === 0 && (
        <p class="empty">
          This page lists questions from agents, effects with an unknown outcome, unacknowledged transactions, quarantined agents,
          crashed threads, and agents whose steps fail or wait for a full inbox.
        </p>
      )}
      <ul class="needs">
        {all?.slice(0, limit).map((one, i) => (
          <Item
            key={idOf(one)}
            namespace={namespace}
            one={one}
            done={done(one)}
            isOpened={one.kind === "question" && i < opened}
          />
        ))}
      </ul>
      {all && all.length > limit && (
        <button type="button" onClick={() => setLimit(limit + listed)}>
          {digits(all.length - limit)} more
        </button>
      )}
    </>
  );
}

/** Confirms an operation, whose item has left the list, and shows any remaining steps. */
function Confirmation({ agent, operation }: { agent: string; operation: Operation }) {
  return (
    <div class="settled">
      <p>
        <Name>{operation.past}</Name> <AgentLink name={agent} />. {operation.next}
      </p>
      {operation.next && <Commands lines={operation.commands} />}
    </div>
  );
}

interface ItemProps {
  namespace: string | undefined;
  one: One;
  /** Called when the item is resolved. */
  done: (operation: Operation) => void;
}

const parts: Record<
  One["kind"],
  { cause: (one: One) => ComponentChildren; summary: string; action: string; Form: (props: ItemProps) => ComponentChildren }
> = {
  question: {
    cause: ({ agent, text }) => (
      <>
        <AgentLink name={agent} /> asks
        {text && (
          <>
            : <Name>{headline(text)}</Name>
          </>
        )}
      </>
    ),
    summary: "Answer",
    action: "save",
    Form: (props) => (isRun(props.one.agent) ? <RunForm {...props} /> : <ThreadForm {...props} />),
  },
  message: {
    cause: ({ agent, instance, text }) => (
      <>
        <AgentLink name={instance ?? ""} /> asks <AgentLink name={agent} />: <Name>{text || "binary data"}</Name>
      </>
    ),
    summary: "Answer",
    action: "save",
    Form: MessageForm,
  },
  effect: {
    cause: ({ agent, id, text }) => (
      <>
        It is unknown whether <AgentLink name={agent} /> did <Name>{id ?? ""}</Name>
        {text && (
          <>
            : <Name>{text}</Name>
          </>
        )}
      </>
    ),
    summary: "Record the outcome",
    action: "resolve-effect",
    Form: EffectForm,
  },
  transaction: {
    cause: ({ agent, id, text }) => (
      <>
        <AgentLink name={agent} /> has no owner to act on transaction <Name>{id ?? ""}</Name>, which is {text?.replace(/,.*/, "")}
      </>
    ),
    summary: "Acknowledge",
    action: "resolve",
    Form: TransactionForm,
  },
  quarantine: {
    cause: ({ agent }) => (
      <>
        <AgentLink name={agent} /> is in quarantine: no process runs it
      </>
    ),
    summary: "Release",
    action: "save",
    Form: QuarantineForm,
  },
  crash: {
    cause: ({ agent, number, text }) => (
      <>
        <AgentLink name={agent} /> {number ? "has crashed" : "makes no progress"}: {text}
      </>
    ),
    summary: "Resume or dismiss",
    action: "rollback",
    Form: CrashForm,
  },
  inbox: {
    cause: ({ agent, id = "" }) => (
      <>
        <AgentLink name={agent} /> waits for <AgentLink name={id} />, whose inbox is full
      </>
    ),
    summary: "What to do",
    action: "save",
    Form: () => <p>Get the recipient running. The step is repeated when the inbox has room, or when the recipient is deleted.</p>,
  },
};

function Item({ isOpened, ...props }: ItemProps & { isOpened: boolean }) {
  const { one, namespace } = props;
  const [isOpen, setOpen] = useState(isOpened);
  const { cause, summary, action, Form } = parts[one.kind];
  const form = (
    <Allowed namespace={namespace} agent={one.agent} action={action}>
      <Form {...props} />
    </Allowed>
  );
  return (
    <li>
      <h3>{cause(one)}</h3>
      <p class="muted">
        For <Elapsed since={one.since} />
        {one.instance && one.kind !== "message" && (
          <>
            , by <Name>{one.instance}</Name>
          </>
        )}
      </p>
      <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>{summary}</summary>
        {isOpen && (
          <ErrorBoundary>{one.kind === "message" ? <AfterQuestion {...props}>{form}</AfterQuestion> : form}</ErrorBoundary>
        )}
      </details>
    </li>
  );
}

/** Shows the whole question in a message, and only then the form. The list has only its first line. */
function AfterQuestion({ namespace, one, children }: ItemProps & { children: ComponentChildren }) {
  const { data, error } = useLoad((signal) => loadMessage(namespace, one.agent, one.number ?? 0, signal), []);
  if (!data) return <Pending error={error} />;
  const withdrawn = data.labels?.["hawser.withdrawn"];
  if (withdrawn) return <p>The question was withdrawn, because {withdrawn}.</p>;
  const content = contentOf(data);
  return (
    <>
      {content !== one.text && JSON.stringify(content) !== one.text && (
        <div class="question">
          <Value value={content} isWhole />
        </div>
      )}
      {children}
    </>
  );
}

interface Permission {
  allowed: boolean;
  needed: string;
  enforced: boolean;
}

/** Shows a form if the user's role allows its action, and otherwise names the missing role. */
function Allowed(props: { namespace: string | undefined; agent: string; action: string; children: ComponentChildren }) {
  const { namespace, agent, action } = props;
  const permission = useLoad(
    (signal) => fetchJSON<Permission>("access/explain", { query: { namespace, name: agent, action }, signal }),
    [],
  );
  if (!permission.data) return <Pending error={permission.error} />;
  if (permission.data.enforced && !permission.data.allowed) {
    return (
      <p>
        This action requires the role {permission.data.needed} for <Name>{agent}</Name>, which you do not have.
      </p>
    );
  }
  return <Fragment>{props.children}</Fragment>;
}

interface Run {
  questions?: Record<string, { choices?: unknown[]; answer?: unknown }>;
}

function RunForm({ namespace, one, done }: ItemProps) {
  const run = useLoad((signal) => fetchJSON<Run>(path("state", one.agent), { query: { namespace }, signal }), [one.number]);
  const open = Object.entries(run.data?.questions ?? {}).filter(([, asked]) => !("answer" in asked));
  if (!run.data) return <Pending error={run.error} />;
  if (open.length === 0) return <p>There are no open questions.</p>;
  return (
    <>
      {open.map(([question, asked]) => (
        <Question
          key={question}
          namespace={namespace}
          agent={one.agent}
          question={question}
          choices={asked.choices ?? []}
          done={done}
        />
      ))}
    </>
  );
}

interface QuestionProps {
  namespace: string | undefined;
  agent: string;
  question: string;
  choices: readonly unknown[];
  done: (operation: Operation) => void;
}

function Question({ namespace, agent, question, choices, done }: QuestionProps) {
  const [answer, setAnswer] = useState<unknown>(choices.length > 0 ? undefined : "");
  return (
    <Fields>
      <fieldset>
        <legend>
          <Name>{question}</Name>
        </legend>
        {choices.map((choice) => (
          <label key={JSON.stringify(choice)}>
            <input type="radio" name={`${agent} ${question}`} checked={choice === answer} onChange={() => setAnswer(choice)} />{" "}
            <Name>{typeof choice === "string" ? choice : JSON.stringify(choice)}</Name>
          </label>
        ))}
        {choices.length === 0 && <TextField label="Your answer" value={String(answer)} set={setAnswer} />}
      </fieldset>
      {answer !== undefined && (
        <SubmitOperation operation={answerRun(namespace, agent, question, answer)} isReady={answer !== ""} done={done} />
      )}
    </Fields>
  );
}

function MessageForm({ namespace, one, done }: ItemProps) {
  const [answer, setAnswer] = useState("");
  return (
    <Fields>
      <label>
        Your answer
        <textarea rows={3} value={answer} onInput={(event) => setAnswer(event.currentTarget.value)} />
      </label>
      <SubmitOperation operation={answerMessage(namespace, one, answer)} isReady={answer !== ""} done={done} />
    </Fields>
  );
}

const outcomes: Record<Outcome, string> = {
  done: "It happened",
  failed: "It did not happen, and must not be retried",
  retry: "It did not happen, and the agent may retry",
};

function EffectForm({ namespace, one, done }: ItemProps) {
  const [outcome, setOutcome] = useState<Outcome>();
  const [reason, setReason] = useState("");
  const [result, setResult] = useState("");
  return (
    <Fields>
      {one.key && (
        <p>
          Look up the call in the external system by its idempotency key, <code>{one.key}</code>.
        </p>
      )}
      <fieldset>
        <legend>What was the outcome?</legend>
        {(Object.keys(outcomes) as Outcome[]).map((each) => (
          <label key={each}>
            <input type="radio" name={idOf(one)} checked={each === outcome} onChange={() => setOutcome(each)} /> {outcomes[each]}
          </label>
        ))}
      </fieldset>
      {outcome === "done" && <TextField label="Result, if the agent needs one" value={result} set={setResult} />}
      {outcome && <TextField label="How you verified the outcome" value={reason} set={setReason} />}
      {outcome && (
        <SubmitOperation
          operation={resolveEffect(namespace, one, outcome, reason, result)}
          isReady={reason.trim() !== ""}
          done={done}
        />
      )}
    </Fields>
  );
}

/**
 * The recovery record of an agent, which describes the last failure of its command and the
 * supervisor's decision.
 */
interface RecoveryRecord {
  reason?: string;
  last?: { by?: string; failure?: string; evidence?: string[] };
}

function TransactionForm({ namespace, one, done }: ItemProps) {
  const [reason, setReason] = useState("");
  return (
    <Fields>
      <p>
        The agent's next owner acknowledges the transaction automatically. If the agent will never run again, first do the
        external work that <Name>{one.agent}</Name> had to do, and then acknowledge the transaction here.
      </p>
      <TextField label="How the agent's part was handled" value={reason} set={setReason} />
      <SubmitOperation operation={acknowledge(namespace, one, reason)} isReady={reason.trim() !== ""} done={done} />
    </Fields>
  );
}

function CrashForm({ namespace, one, done }: ItemProps) {
  if (!one.number) {
    return (
      <p>
        Fix the cause, and start the agent's program again if it has ended. The program's log has the whole error. If a message
        causes the failure, drop that message with <code>hawser message drop</code>.
      </p>
    );
  }
  return (
    <Fields>
      <p>
        A program that calls <code>saver.resume(graph)</code> resumes crashed threads. If the thread keeps crashing, fix the
        cause, and invoke the graph on the thread without input.
      </p>
      <SubmitOperation operation={dismiss(namespace, one)} isReady={true} done={done} />
    </Fields>
  );
}

function QuarantineForm({ namespace, one, done }: ItemProps) {
  const [reason, setReason] = useState("");
  const record = useLoad(
    (signal) => fetchJSON<RecoveryRecord>(path("state", `recovery/${one.agent}`), { query: { namespace }, signal }),
    [one.since],
  );
  const evidence = [record.data?.reason, ...(record.data?.last?.evidence ?? [])].filter(Boolean).join("; ");
  return (
    <Fields>
      <Failure error={record.error} />
      {evidence && (
        <p>
          Reason: <Name>{evidence}</Name>
        </p>
      )}
      <TextField label="Reason for the release" value={reason} set={setReason} />
      <SubmitOperation operation={release(namespace, one, reason)} isReady={reason.trim() !== ""} done={done} />
    </Fields>
  );
}

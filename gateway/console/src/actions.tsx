// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The actions on a version. Each action first shows what it will do, and the equivalent command.

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { fetchJSON, forkAgent, type Holding, isAllowed, path, type Version } from "./api";
import { Commands, Failure, Name } from "./components";
import { command, count, targetArgs } from "./format";
import { useLoad } from "./hooks";
import { RollbackReport } from "./report";
import { change, go, href, type Place } from "./route";
import { RestOfThreads } from "./thread-parts";

interface Props {
  place: Place;
  version: Version;
  /** The number of the newest version. */
  head: number;
  /** The number that the next version gets. */
  next: number;
  claim: Holding | undefined;
}

/** Shows the actions that the user's role allows. The node still authorizes each request. */
export function Actions({ place, version, head, next, claim }: Props) {
  const namespace = place.query.ns;
  const name = version.agent;
  const allowed = useLoad(async (signal) => {
    const offered = ["rollback", "fork", "pin", "handover"];
    const rights = await Promise.all(offered.map((action) => isAllowed(action, signal, namespace, name)));
    return new Set(offered.filter((_, i) => rights[i]));
  }, []).data;
  const [target, setTarget] = useState("");
  const [instance, setInstance] = useState("");
  const [isReported, setReported] = useState(false);
  if (!allowed || version.state !== "live") return null;

  const owner = claim?.holders[0]?.instance;
  const waiting = claim?.waiters.map((waiter) => waiter.instance) ?? [];
  const to = instance || waiting[0] || "";
  const later = head - version.version;
  const number = String(version.version);
  return (
    <div class="actions">
      {allowed.has("rollback") && later > 0 && (
        <Action
          title="Roll back to this version"
          isReady={isReported}
          lines={[command("hawser", "state", "rollback", ...(owner ? ["--force"] : []), ...targetArgs(namespace, name, number))]}
          run={async () => {
            const body = { version: version.version, force: Boolean(owner) };
            await fetchJSON(path("rollback", name), {
              method: "POST",
              query: { namespace },
              headers: { "If-Match": `"${head}"` },
              body,
            });
            go(change(place, { at: undefined, from: undefined, end: undefined }));
          }}
        >
          <p>
            The agent gets a new version {next} with the state of version {number}. The history keeps the{" "}
            {count(later, "later version")}. Effects in external systems are not undone.
          </p>
          <RollbackReport namespace={namespace} agents={[{ agent: name, version: version.version }]} onShown={setReported} />
          <RestOfThreads namespace={namespace} agents={[name]} />
          {owner && (
            <p>
              <Name>{owner}</Name> owns the agent. Its claim ends, and the next owner continues from the new version.
            </p>
          )}
        </Action>
      )}
      {allowed.has("fork") && (
        <Action
          title="Fork"
          isReady={target !== ""}
          lines={[command("hawser", "agent", "fork", ...targetArgs(namespace, `${name}@${number}`, target || "NAME"))]}
          run={async () => {
            await forkAgent(namespace, version, target);
            go(href("agent", target));
          }}
        >
          <p>A new agent starts with the state of version {number}. This agent does not change.</p>
          <label>
            Name of the new agent{" "}
            <input required value={target} onInput={(event) => setTarget(event.currentTarget.value)} autocomplete="off" />
          </label>
        </Action>
      )}
      {allowed.has("pin") && (
        <Action
          title={version.pinned ? "Unpin" : "Pin"}
          lines={[
            command("hawser", "state", "pin", ...(version.pinned ? ["--remove"] : []), ...targetArgs(namespace, name, number)),
          ]}
          run={async () => {
            await fetchJSON(path("pin", name), {
              method: "POST",
              query: { namespace },
              body: { version: version.version, pinned: !version.pinned },
            });
            version.pinned = !version.pinned;
          }}
        >
          <p>
            Retention will {version.pinned ? "be able to" : "never"} remove version {number}.
          </p>
        </Action>
      )}
      {allowed.has("handover") && owner && waiting.length > 0 && (
        <Action
          title="Hand over"
          lines={[command("hawser", "agent", "handover", ...targetArgs(namespace, name, to))]}
          run={() =>
            fetchJSON(path("handover", name), { method: "POST", query: { namespace }, body: { to, reason: "by the console" } })
          }
        >
          <p>
            <Name>{owner}</Name> can no longer write. The new owner gets the agent as soon as the current owner has stopped.
          </p>
          <label>
            New owner{" "}
            <select value={to} onChange={(event) => setInstance(event.currentTarget.value)}>
              {waiting.map((each) => (
                <option key={each}>{each}</option>
              ))}
            </select>
          </label>
        </Action>
      )}
    </div>
  );
}

interface ActionProps {
  title: string;
  /** The command lines that perform the same action in a terminal. */
  lines: readonly string[];
  isReady?: boolean;
  run: () => Promise<unknown>;
  /** A description of the action's consequences. */
  children: ComponentChildren;
}

/** A button that opens a confirmation dialog for an action. */
export function Action({ title, lines, isReady = true, run, children }: ActionProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isOpen, setOpen] = useState(false);
  const [isRunning, setRunning] = useState(false);
  const [error, setError] = useState<Error>();
  useEffect(() => {
    if (isOpen) dialog.current?.showModal();
  }, [isOpen]);
  const submit = async (event: Event) => {
    event.preventDefault();
    setRunning(true);
    try {
      await run();
      dialog.current?.close(); // closing the dialog restores the focus
    } catch (cause) {
      setError(cause as Error);
    }
    setRunning(false);
  };
  const open = () => {
    setError(undefined);
    setOpen(true);
  };
  return (
    <>
      <button type="button" onClick={open}>
        {title}
      </button>
      {isOpen && (
        <dialog ref={dialog} onClose={() => setOpen(false)} aria-label={title}>
          <form onSubmit={submit}>
            <h2>{title}</h2>
            {children}
            {lines.length > 0 && <Commands lines={lines} />}
            <Failure error={error} />
            <p class="choice">
              <button type="submit" class="do" disabled={!isReady || isRunning}>
                {title}
              </button>
              <button type="button" onClick={() => dialog.current?.close()}>
                Cancel
              </button>
            </p>
          </form>
        </dialog>
      )}
    </>
  );
}

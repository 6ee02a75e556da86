// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shared parts of the forms that resolve a waiting item.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { fetchJSON } from "./api";
import { Commands, Failure } from "./components";
import { here } from "./route";
import type { Operation } from "./waiting";

/** Shows an operation's consequences, and a button that performs it. */
export function SubmitOperation({
  operation,
  isReady,
  done,
}: {
  operation: Operation;
  isReady: boolean;
  done: (operation: Operation) => void;
}) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<Error>();
  const run = async () => {
    if (!operation.call) return;
    setBusy(true);
    setError(undefined);
    try {
      await fetchJSON(operation.call.route, {
        method: operation.call.method,
        body: operation.call.body,
        headers: operation.call.headers ?? {},
        query: { namespace: here().query.ns },
      });
      done(operation);
    } catch (cause) {
      setError(cause as Error);
    }
    setBusy(false);
  };
  return (
    <>
      <p>{operation.follows}</p>
      {operation.commands.length > 0 && <Commands lines={operation.commands} />}
      {operation.call && (
        <p>
          <button type="submit" class="do" disabled={!isReady || isBusy} onClick={run}>
            {operation.title}
          </button>
        </p>
      )}
      <Failure error={error} />
    </>
  );
}

/** A form that does not submit when the user presses Enter. */
export function Fields({ children }: { children: ComponentChildren }) {
  return (
    <form class="operation" onSubmit={(event) => event.preventDefault()}>
      {children}
    </form>
  );
}

/** A labelled text input. */
export function TextField({ label, value, set }: { label: string; value: string; set: (value: string) => void }) {
  return (
    <label>
      {label}
      <input value={value} onInput={(event) => set(event.currentTarget.value)} autocomplete="off" />
    </label>
  );
}

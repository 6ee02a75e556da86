// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shared parts of the forms that resolve a waiting item.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { ask } from "./api";
import { Commands, Failure } from "./parts";
import { here } from "./route";
import type { Deed } from "./waiting";

/** Shows an operation's consequences, and a button that performs it. */
export function Do({ deed, isReady, done }: { deed: Deed; isReady: boolean; done: (deed: Deed) => void }) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<Error>();
  const run = async () => {
    if (!deed.call) return;
    setBusy(true);
    setError(undefined);
    try {
      await ask(deed.call.route, { method: deed.call.method, body: deed.call.body, query: { namespace: here().query.ns } });
      done(deed);
    } catch (cause) {
      setError(cause as Error);
    }
    setBusy(false);
  };
  return (
    <>
      <p>{deed.follows}</p>
      {deed.commands.length > 0 && <Commands lines={deed.commands} />}
      {deed.call && (
        <p>
          <button type="submit" class="do" disabled={!isReady || isBusy} onClick={run}>
            {deed.title}
          </button>
        </p>
      )}
      <Failure error={error} />
    </>
  );
}

/** A form whose Enter key submits nothing by itself. */
export function Fields({ children }: { children: ComponentChildren }) {
  return (
    <form class="deed" onSubmit={(event) => event.preventDefault()}>
      {children}
    </form>
  );
}

/** A labelled text input. */
export function Line({ label, value, set }: { label: string; value: string; set: (value: string) => void }) {
  return (
    <label>
      {label}
      <input value={value} onInput={(event) => set(event.currentTarget.value)} autocomplete="off" />
    </label>
  );
}

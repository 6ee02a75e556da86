// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The page uses `useChat` with its default transport, and imports nothing from Hawser.

import { useChat } from "@ai-sdk/react";
import { getToolName, isToolUIPart, lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from "ai";
import { useState } from "react";
import { createRoot } from "react-dom/client";

const id = new URLSearchParams(location.search).get("chat") ?? "demo";
const api = `/api/chat/${encodeURIComponent(id)}`;
const saved: UIMessage[] = await (await fetch(api)).json();

function Chat() {
  const [omitted, setOmitted] = useState(saved.filter(({ metadata }) => Object(metadata).hawser?.omitted).map(({ id }) => id));
  const { messages, status, error, sendMessage, regenerate, addToolApprovalResponse } = useChat({
    id,
    messages: saved,
    resume: true,
    onData: ({ type, data }) => type === "data-hawser-omitted" && setOmitted(Object(data).messageIds),
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  });

  function show(part: UIMessage["parts"][number], key: number, isNewest: boolean) {
    if (part.type === "text") return <p key={key}>{part.text}</p>;
    if (!isToolUIPart(part)) return null;
    const call = `${getToolName(part)} ${JSON.stringify(part.input ?? {})}`;
    if (part.state !== "approval-requested") return <p key={key}>{`${call}: ${part.state}`}</p>;
    if (!isNewest) return <p key={key}>{`${call}: output-denied`}</p>; // a later message denies the call
    const respond = (approved: boolean) => () => addToolApprovalResponse({ id: part.approval.id, approved });
    return (
      <p key={key}>
        {call}{" "}
        <button type="button" onClick={respond(true)}>
          Approve
        </button>{" "}
        <button type="button" onClick={respond(false)}>
          Deny
        </button>
      </p>
    );
  }

  return (
    <>
      {messages.map((message) => (
        <article key={message.id} className={message.role}>
          {message.parts.map((part, key) => show(part, key, message === messages.at(-1)))}
          {omitted.includes(message.id) && <small>The model does not get this message.</small>}
        </article>
      ))}
      {error && <p role="alert">{error.message}</p>}
      {error && !messages.at(-1)?.parts.some(isToolUIPart) && (
        <button type="button" onClick={() => regenerate()}>
          Retry
        </button>
      )}
      <form data-status={status} action={(form) => void sendMessage({ text: String(form.get("text")) })}>
        <input name="text" aria-label="Message" placeholder="refund order 17" autoComplete="off" required />
        <button type="submit">Send</button>
        <button type="button" onClick={() => fetch(`${api}/stop`, { method: "POST" })}>
          Stop
        </button>
      </form>
    </>
  );
}

createRoot(document.querySelector("main") as HTMLElement).render(<Chat />);

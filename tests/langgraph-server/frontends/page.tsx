// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A chat on each of the two hooks. Its query parameters and its controls have the names that agent-chat-ui uses.

import { useStream as useRunStream } from "@langchain/langgraph-sdk/react";
import { useStream as useThreadStream } from "@langchain/react";
import { useState } from "react";
import { createRoot } from "react-dom/client";
import { approval, input, textOf } from "./messages.js";

function useOptions() {
  const query = new URLSearchParams(location.search);
  const [threadId, setThreadId] = useState(query.get("threadId"));
  const onThreadId = (id: string) => {
    query.set("threadId", id);
    history.replaceState(null, "", `?${query}`);
    setThreadId(id);
  };
  return { apiUrl: String(query.get("apiUrl")), assistantId: "chat", threadId, onThreadId };
}

interface Stream {
  messages: { id?: string; content: unknown }[];
  interrupt?: { value?: unknown };
  error: unknown;
  isLoading: boolean;
  submit(values: ReturnType<typeof input>): unknown;
  stop(): unknown;
}

function Chat({ stream, approve }: { stream: Stream; approve: () => unknown }) {
  const [text, setText] = useState("");
  return (
    <main>
      {stream.messages.map((message) => (
        <p key={message.id}>{textOf(message)}</p>
      ))}
      {stream.error ? <p>{String(stream.error)}</p> : null}
      {stream.interrupt && (
        <button type="button" aria-label="Approve" onClick={approve}>
          {JSON.stringify(stream.interrupt.value)}
        </button>
      )}
      <input placeholder="Type your message" onChange={(event) => setText(event.target.value)} />
      <button type="button" onClick={() => (stream.isLoading ? stream.stop() : stream.submit(input(text)))}>
        {stream.isLoading ? "Cancel" : "Send"}
      </button>
    </main>
  );
}

function RunChat() {
  const stream = useRunStream({ ...useOptions(), reconnectOnMount: true });
  return <Chat stream={stream} approve={() => stream.submit(null, { command: { resume: approval } })} />;
}

function ThreadChat() {
  const stream = useThreadStream(useOptions());
  return <Chat stream={stream} approve={() => stream.respond(approval)} />;
}

createRoot(document.body).render(location.pathname === "/react" ? <ThreadChat /> : <RunChat />);

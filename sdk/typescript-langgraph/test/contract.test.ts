// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { Annotation, START, StateGraph } from "@langchain/langgraph";
import { checkContract, marker } from "../../typescript/dist/test/contract.js";
import { HawserSaver } from "../src/index.js";

const State = Annotation.Root({ note: Annotation<string> });

for (const prefix of ["langgraph", "acme/eu"]) {
  test(`the commands cover all data of langgraph below ${prefix}`, () =>
    checkContract("langgraph", async (hawser) => {
      const saver = new HawserSaver({ hawser, prefix });
      const inner = new StateGraph(State)
        .addNode("node", (state) => state)
        .addEdge(START, "node")
        .compile({ checkpointer: true });
      const outer = new StateGraph(State).addNode("node", inner).addEdge(START, "node").compile({ checkpointer: saver });
      await outer.invoke({ note: marker }, { configurable: { thread_id: "t" } });
      const read = () =>
        Promise.all(["", "node"].map((checkpoint_ns) => saver.get({ configurable: { thread_id: "t", checkpoint_ns } })));
      return { name: `${prefix}/t`, status: "done", read, delete: () => saver.deleteThread("t") };
    }));
}

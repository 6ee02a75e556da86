// A LangGraph agent that survives kill -9. Start it twice: one works, the other one waits and takes over.
import { HawserSaver } from "@hawserdb/langgraph";
import { AIMessage, HumanMessage } from "@langchain/core/messages";
import { END, MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";

const questions = ["What is a rope?", "What is a knot?", "What is an anchor?"];
const pause = Number(process.argv[2] ?? 3000); // ms

const graph = new StateGraph(MessagesAnnotation)
  .addNode("ask", ({ messages }) => ({ messages: [new HumanMessage(questions[messages.length / 2] ?? "")] }))
  .addNode("answer", async ({ messages }) => {
    const question = messages.at(-1)?.text;
    console.log("answering", question); // simulates the latency of a chat model
    await new Promise((resolve) => setTimeout(resolve, pause));
    return { messages: [new AIMessage(`You asked: ${question}`)] };
  })
  .addEdge(START, "ask")
  .addEdge("ask", "answer")
  .addConditionalEdges("answer", ({ messages }) => (messages.length === 2 * questions.length ? END : "ask"));

const saver = new HawserSaver(); // $HAWSER_URL, or the node on this machine
const agent = graph.compile({ checkpointer: saver });
const config = { configurable: { thread_id: "interview" } };

// A second worker waits in this call while the first one owns the thread.
const { messages } = await saver.own("interview", async (signal) => {
  const isUnfinished = (await agent.getState(config)).tasks.length > 0;
  return agent.invoke(isUnfinished ? null : { messages: [] }, { ...config, signal, durability: "sync" });
});
console.log(messages.length, "messages, the last one:", messages.at(-1)?.text);

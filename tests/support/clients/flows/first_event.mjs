// The first event of a stream, as the npm package eventsource yields it.
import { EventSource } from "eventsource";

const stream = new EventSource(process.argv[2]);
const first = await new Promise((resolve, reject) => {
  stream.onmessage = () => reject(new Error("an event without a name"));
  stream.addEventListener("seats", resolve);
  stream.onerror = reject;
});
stream.close();
console.log(JSON.stringify({ event: first.type, data: JSON.parse(first.data) }));

// What all scripts of the event page use: its elements, messages, and connections that end with the page.
const form = document.getElementById("form");
const said = document.getElementById("said");

// How long to leave the server alone: as it says, longer with each error, and not all pages at once.
const pause = (seconds, errors) => 1000 * Math.max(seconds || 0, Math.min(2 ** errors, 20)) * (1 + Math.random() / 2);

// A page that the browser keeps for the back button would keep its connection too, and there are only six.
const sources = new Set();
function listen(address) {
  const source = new EventSource(address);
  sources.add(source);
  return source;
}
window.addEventListener("pagehide", () => {
  for (const source of sources) source.close();
  sources.clear();
});
window.addEventListener("pageshow", (event) => {
  if (event.persisted) watchSeats();
});

// A browser tries again after a lost connection, but never after a stream that was refused.
function onRefusal(source, then) {
  source.addEventListener("error", () => {
    if (source.readyState === EventSource.CLOSED) then();
  });
}

function say(kind, ...lines) {
  said.className = `notice ${kind}`;
  said.replaceChildren(...lines.filter(Boolean).map((line) => Object.assign(document.createElement("div"), { textContent: line })));
  said.scrollIntoView({ block: "nearest" });
}

function busy(is) {
  for (const button of form.elements) if (button.type === "submit" && button.name !== "redraw") button.disabled = is;
}

// The dialog to try an operation of the API: sends what its form says, and shows what comes back.
const form = document.getElementById("request");
const shown = document.getElementById("answer");
const { key } = form.elements;
let running = null;

function requestOf(form) {
  let path = form.dataset.path;
  const query = new URLSearchParams();
  const headers = {};
  for (const input of form.elements) {
    const [where, name] = input.name.split(":");
    if (where === "path") path = path.replace(`{${name}}`, encodeURIComponent(input.value.trim()));
    else if (where === "query" && input.value !== "") query.append(name, input.value);
    else if (where === "header" && input.value !== "") headers[name] = input.value;
  }
  if (key.value.trim()) headers.Authorization = `Bearer ${key.value.trim()}`;
  const options = { method: form.dataset.method, headers };
  if (form.elements.body) {
    headers["Content-Type"] = form.elements.type.value;
    options.body = form.elements.body.value;
  }
  return [String(query) ? `${path}?${query}` : path, options];
}

function pretty(text, type) {
  if (!/json/.test(type || "") || /ndjson/.test(type)) return text;
  try {
    return JSON.stringify(JSON.parse(text), null, 2);
  } catch {
    return text;
  }
}

async function follow(answer, show) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    text = (text + value).slice(-20000);
    show(text);
  }
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  running?.abort();
  running = new AbortController();
  const [path, options] = requestOf(form);
  shown.hidden = false;
  shown.textContent = `${options.method} ${path} …`;
  try {
    const answer = await fetch(path, { ...options, signal: running.signal });
    const head = [`${answer.status} ${answer.statusText}`];
    for (const [name, value] of answer.headers) head.push(`${name}: ${value}`);
    const show = (body) => shown.textContent = `${head.join("\n")}\n\n${body}`;
    if ("streams" in form.dataset && answer.ok) await follow(answer, show);
    else show(pretty(await answer.text(), answer.headers.get("Content-Type")));
  } catch (error) {
    if (error.name !== "AbortError") shown.textContent = String(error);
  }
});
form.closest("dialog")?.addEventListener("close", () => running?.abort(), { once: true });
form.elements.type?.addEventListener("change", ({ target }) => {
  form.elements.body.value = target.selectedOptions[0].dataset.example;
});

// The next dialog of this page gets the same key.
key.value = globalThis.apiKey ?? "";
key.addEventListener("input", () => globalThis.apiKey = key.value);

// The page of a registration: shows it anew when it changes. Without this file one reloads by hand.
// It also copies and shares links and account numbers.
const page = document.querySelector("article[data-stream]");

function anew() {
  location.replace(page.dataset.page);
}

// An open confirmation is somebody's: what they are about to do is not taken from under their hands.
function busy() {
  return Boolean(page.querySelector("details[open]"));
}

// Whether the last mail got out: who waits for one should know, and where everything is if it did not.
function tell(notices) {
  const line = document.getElementById("mail");
  const last = notices.find((each) => each.channel === "email" && each.status !== "suppressed");
  if (!line || !last || last.status === "unsent") return;
  const failed = ["refused", "dead", "expired"].includes(last.status);
  document.getElementById("mail-returned").hidden = !failed;
  if (failed) {
    line.hidden = true;
    return;
  }
  const text = last.status === "accepted" ? line.dataset.sent : line.dataset.underWay;
  const how = { dateStyle: "long", timeStyle: "short", timeZone: line.dataset.zone };
  line.textContent = text.replace("{time}", new Date(last.created_at).toLocaleString(document.body.dataset.locale, how));
  line.hidden = false;
}

let source = null;

function watch() {
  if (!page || !("EventSource" in window)) return;
  let shown = null;
  source = new EventSource(page.dataset.stream);
  source.addEventListener("registration", (event) => {
    const changed = shown === null ? String(JSON.parse(event.data).registration.version) !== page.dataset.version : event.data !== shown;
    if (changed && !busy()) anew();
    if (!changed) shown = event.data;
  });
  source.addEventListener("notices", (event) => tell(JSON.parse(event.data).items));
  source.addEventListener("gone", () => {
    source.close();
    anew();
  });
  source.addEventListener("error", () => {
    // A browser tries again after a lost connection, but never after a stream that was refused.
    if (source.readyState === EventSource.CLOSED) setTimeout(watch, 10_000 * (1 + Math.random() / 2));
  });
}

function copies() {
  for (const button of document.querySelectorAll("[data-copy]")) {
    if (!navigator.clipboard) return; // only where the connection is secure
    button.hidden = false;
    const text = button.textContent;
    button.addEventListener("click", async () => {
      await navigator.clipboard.writeText(button.dataset.copy);
      button.textContent = button.dataset.copied;
      setTimeout(() => (button.textContent = text), 2_000);
    });
  }
}

function shares() {
  const button = document.getElementById("share");
  if (!button || !navigator.share) return;
  button.hidden = false;
  const { title, text } = button.dataset;
  button.addEventListener("click", () => navigator.share({ title, text }).catch(() => {})); // they changed their mind
}

// The tickets stay on this phone, so that they can be shown without a network.
async function keep() {
  if (!page || !("serviceWorker" in navigator)) return;
  const cache = await caches.open("veltrix-tickets");
  for (const request of await cache.keys()) {
    const until = (await cache.match(request, { ignoreVary: true })).headers.get("x-keep-until");
    if (until && Number(until) < Date.now()) await cache.delete(request);
  }
  const { keep: wanted, worker } = page.dataset;
  if (!wanted) return void (await cache.delete(`${location.pathname}/tickets`, { ignoreSearch: true }));
  await navigator.serviceWorker.register(worker);
  await navigator.serviceWorker.ready;
  const answer = await fetch(wanted);
  if (!answer.ok || answer.redirected) return;
  const drawn = new DOMParser().parseFromString(await answer.clone().text(), "text/html");
  const files = drawn.querySelectorAll("link[rel=stylesheet], link[rel=icon], script[src], img");
  await cache.addAll([...files].map((each) => each.getAttribute("href") ?? each.getAttribute("src")));
  await cache.delete(wanted, { ignoreSearch: true }); // in another language
  await cache.put(wanted, answer);
  const line = document.getElementById("kept");
  if (line) line.hidden = false;
  page.dataset.kept = "yes";
}

// A page that the browser keeps for the back button would keep its connection too, and there are only six.
window.addEventListener("pagehide", () => source?.close());
// What a form changes would load this page anew, and stop the browser on its way to the next one.
window.addEventListener("submit", () => source?.close());
window.addEventListener("pageshow", (event) => {
  if (event.persisted) watch();
});
watch();
copies();
shares();
keep().catch(() => {}); // some browsers keep nothing in private windows

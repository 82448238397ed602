// The page of an order: reloads it when something pending changes, and keeps its tickets for offline use.
const page = document.querySelector("article[data-page]");
const RETRY_MS = 1_500;
const PAYMENT_CHECK_MS = 1_500;
const PAYMENT_CHECKS_MAX = 40;
const SAFARI_KEEPS_MS = 7 * 86_400_000; // after the last visit; all browsers on iOS use its engine
let source = null;

function reload() {
  location.replace(page.dataset.page);
}

// Reloading would take a dialog or a half-filled form from under the reader's hands.
function isBusy() {
  return Boolean(document.querySelector("dialog[open], main input:focus"));
}

// Reports that the latest mail bounced. If only that mail was pending, the stream ends with it.
function showMailStatus(notices) {
  const latest = notices.find((notice) => notice.channel === "email" && notice.status !== "suppressed");
  const warning = document.getElementById("mail-returned");
  if (!latest || !warning) return;
  const hasFailed = ["refused", "dead", "expired"].includes(latest.status);
  if (hasFailed) warning.hidden = false;
  if ("live" in page.dataset || !(hasFailed || ["accepted", "unsent"].includes(latest.status))) return;
  source.close();
  delete page.dataset.stream;
}

function watch() {
  source?.close();
  if (!page.dataset.stream) return;
  let shown = null;
  source = new EventSource(page.dataset.stream);
  source.addEventListener("registration", (event) => {
    const version = String(JSON.parse(event.data).registration.version);
    const changed = shown === null ? version !== page.dataset.version : event.data !== shown;
    if (changed && !isBusy()) reload();
    if (!changed) shown = event.data;
  });
  source.addEventListener("notices", (event) => showMailStatus(JSON.parse(event.data).items));
  source.addEventListener("gone", () => {
    source.close();
    reload();
  });
  source.addEventListener("error", () => {
    // A browser tries again after a lost connection, but never after a stream that was refused.
    if (source.readyState === EventSource.CLOSED) setTimeout(watch, RETRY_MS * (1 + Math.random() / 2));
  });
}

// Has the server ask the provider again: an outage may have lost its webhook. The stream brings the result.
async function checkPayment() {
  for (let checks = 0; checks < PAYMENT_CHECKS_MAX;) {
    await new Promise((resolve) => setTimeout(resolve, PAYMENT_CHECK_MS));
    const answer = await fetch(page.dataset.path, { redirect: "manual" }).catch(() => null);
    if (answer && answer.status !== 503) checks += 1; // an outage uses up no checks
  }
}

// This page as it is now, without its passing message. It has names, so it is kept only until the event ends.
function copyOfPage() {
  const copy = document.documentElement.cloneNode(true);
  copy.querySelector(".toast")?.remove();
  const headers = {
    "content-type": "text/html; charset=utf-8",
    "content-security-policy":
      "default-src 'self'; img-src 'self' data:; base-uri 'none'; frame-ancestors 'none'",
    "referrer-policy": "no-referrer",
    "x-keep-until": page.dataset.keepUntil,
  };
  return new Response(`<!DOCTYPE html>${copy.outerHTML}`, { headers });
}

// The latest page with tickets stays on this phone, so that they can be shown without a network.
// Its files come from the browser's cache.
async function keep() {
  if (!("serviceWorker" in navigator)) return;
  const [wanted, copy] = [page.dataset.keep, copyOfPage()];
  const cache = await caches.open("veltrix-tickets");
  for (const request of await cache.keys()) {
    const until = (await cache.match(request, { ignoreVary: true })).headers.get("x-keep-until");
    if (until && Number(until) < Date.now()) await cache.delete(request);
  }
  if (!wanted) return void (await cache.delete(`${location.pathname}/tickets`, { ignoreSearch: true }));
  await navigator.serviceWorker.register(page.dataset.worker);
  await navigator.serviceWorker.ready;
  const files = document.querySelectorAll("link[rel=stylesheet], script[src], img");
  await cache.addAll(new Set([...files].map((file) => file.href ?? file.src)));
  await cache.put(wanted, copy);
  // Copies in other languages go last, so that leaving the page at any moment leaves a copy.
  for (const request of await cache.keys(wanted, { ignoreSearch: true })) {
    if (request.url !== new URL(wanted, location).href) await cache.delete(request);
  }
  const line = document.getElementById("kept");
  const isFarOff = Number(page.dataset.keepUntil) - Date.now() > SAFARI_KEEPS_MS;
  if (line) line.hidden = isFarOff && navigator.vendor.startsWith("Apple");
  page.dataset.kept = "yes";
}

// A page that the browser keeps for the back button would keep its connection too, and there are only six.
addEventListener("pagehide", () => source?.close());
// What a form changes would reload this page, and stop the browser on its way to the next one.
addEventListener("submit", () => source?.close());
addEventListener("pageshow", (event) => {
  if (event.persisted) watch();
});
// A change that came while a dialog was open shows now.
document.addEventListener("close", watch, { capture: true });
// If only a mail is pending, the page asks when the reader comes back from looking for it.
if ("live" in page.dataset) watch();
else addEventListener("blur", () => addEventListener("focus", watch, { once: true }), { once: true });
if (page.dataset.path) checkPayment();
keep().catch(() => {}); // some browsers keep nothing in private windows

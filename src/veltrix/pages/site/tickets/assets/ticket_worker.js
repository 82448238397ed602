// Answers with the tickets that this phone keeps when there is no network, or a very slow one.
"use strict";

const KEPT = "veltrix-tickets";
const PATIENCE_MS = 4000;
const PAGE = /^(.*\/r\/[^/]+)(\/tickets)?$/;

self.addEventListener("install", () => self.skipWaiting());
self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));
self.addEventListener("fetch", (event) => {
  const { request } = event;
  const { origin, pathname } = new URL(request.url);
  if (request.method !== "GET" || origin !== location.origin) return;
  const page = request.mode === "navigate" && PAGE.exec(pathname);
  if (page) event.respondWith(open(request, `${page[1]}/tickets`));
  else if (request.destination) event.respondWith(file(request));
});

// A page from the server, or else the kept one of the same registration.
async function open(request, tickets) {
  const cache = await caches.open(KEPT);
  const kept = await cache.match(tickets, { ignoreSearch: true, ignoreVary: true });
  // Whoever asks for everything, or has just changed something, waits for it.
  const waits = !kept || /[?&](all|done)=/.test(request.url);
  try {
    const fresh = await fetch(request, waits ? {} : { signal: AbortSignal.timeout(PATIENCE_MS) });
    // The link leads to nothing any more: the ticket has another holder, or the person was erased.
    if ([403, 404, 410].includes(fresh.status)) await cache.delete(tickets, { ignoreSearch: true });
    if (waits && fresh.headers.has("veltrix-waiting")) return fresh;
    // A proxy's page that asks to wait may have the status 200.
    const isDown = fresh.status >= 500 || (!waits && fresh.headers.has("retry-after"));
    return isDown && kept ? kept : fresh;
  } catch {
    return kept ?? Response.error();
  }
}

// Styles, scripts and pictures. Their addresses change with their content.
async function file(request) {
  const kept = await (await caches.open(KEPT)).match(request, { ignoreVary: true });
  return kept ?? fetch(request);
}

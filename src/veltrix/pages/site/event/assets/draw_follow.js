// Reloads a page when its draw closes, moves or ends. Entrants wait in crowds, so they get no stream:
// visible pages poll the proof, which proxies cache, once for the time and then from closing on.

const POLL_MS = 4000;
const shown = document.getElementById("draw-follow").dataset;
let closesMs = 0; // by this device's clock, which may be wrong

async function hasMovedOn() {
  const response = await fetch(shown.path);
  const aheadMs = Date.now() - Date.parse(response.headers.get("date")) || 0;
  closesMs = Date.parse(shown.closesAt) + aheadMs;
  const { phase, closes_at } = await response.json();
  return phase && ((phase === "drawing" ? "closed" : phase) !== shown.phase || closes_at !== shown.closesAt);
}

const isIdle = () => !document.hidden && !document.querySelector("dialog[open]");

async function follow() {
  const isDue = Date.now() >= closesMs && isIdle();
  if (isDue && (await hasMovedOn().catch(() => false)) && isIdle()) location.reload();
  else followLater();
}

const followLater = () => setTimeout(follow, POLL_MS * (1 + Math.random()));
followLater();

// Counts down to the opening of a sale by the server's clock. Only pages before an opening load this file.
//
// The page cannot say the time, as it may come from a cache. Nor can `Date` and `Age`: they have whole seconds,
// in which a sale may be over. So a tab asks for the time once, and again only if its own clock may have lost it.
const [SECOND, MINUTE, HOUR, DAY] = [1_000, 60_000, 3_600_000, 86_400_000];
const PATIENCE = 3 * SECOND;
const { locale } = document.body.dataset;
let ahead = 0; // of the server's clock over this device's
let validUntil = -Infinity; // by `performance.now()`
let origin = NaN; // changes when the device sleeps, or its clock is set
let doubts = 0;

const currentOrigin = () => Date.now() - performance.now();

// The server's time is at least this. Behind a proxy that answers in its place, there are only the headers.
async function timeIn(answer) {
  const exact = answer.ok ? (await answer.json()).now_ms : NaN;
  return (exact || Date.parse(answer.headers.get("Date"))) + SECOND * Number(answer.headers.get("Age"));
}

async function askForTime(url) {
  const askedAt = Date.now();
  origin = currentOrigin();
  const answer = await fetch(url, { signal: AbortSignal.timeout?.(PATIENCE) }).catch(() => null);
  const serverAt = answer ? await timeIn(answer).catch(() => NaN) : NaN;
  const took = Date.now() - askedAt;
  // A clock that fits the answer stays, so that a slow connection is no disadvantage.
  const least = serverAt - Date.now();
  const most = least + took + (answer?.ok ? 0 : SECOND);
  if (ahead < least || ahead > most) ahead = least;
  doubts = answer?.ok && took < SECOND / 2 ? 0 : doubts + 1;
  // A slow or missing answer is worth a few more attempts. A good one lasts until the clocks drift apart.
  const lasts = doubts > 0 && doubts < 4 ? 2 ** doubts * SECOND : 3 * HOUR;
  validUntil = performance.now() + lasts * (1 + Math.random() / 2);
}

function written(left) {
  if (left >= 2 * DAY) return new Intl.RelativeTimeFormat(locale).format(Math.round(left / DAY), "day");
  const shown = Math.ceil(left / SECOND) * SECOND;
  const hours = Math.floor(shown / HOUR);
  const rest = [Math.floor((shown % HOUR) / MINUTE), (shown % MINUTE) / SECOND];
  return [hours, ...rest.map((number) => String(number).padStart(2, "0"))].join(":");
}

// Timers stop in a hidden tab, so coming back ends the pause.
function pause(ms) {
  return new Promise((resolve) => {
    document.addEventListener("visibilitychange", end);
    const timer = setTimeout(end, ms);
    function end() {
      document.removeEventListener("visibilitychange", end);
      clearTimeout(timer);
      resolve();
    }
  });
}

// Resolves at `data-opens` of the form, which may change meanwhile.
export async function countDown(form) {
  const timeLeft = () => form.dataset.opens - ahead - Date.now();
  const url = `${form.dataset.root}time`;
  let asking = null;
  for (;;) {
    if (!(Math.abs(currentOrigin() - origin) < SECOND / 2)) await askForTime(url);
    else if (performance.now() > validUntil) asking ??= askForTime(url).then(() => (asking = null));
    const left = timeLeft();
    if (left <= 0) break;
    document.querySelector("[role=timer]")?.replaceChildren(written(left));
    await pause(left % SECOND || SECOND);
  }
  // The notice keeps its height, so that the button does not move from under a finger.
  const notice = document.getElementById("opens");
  if (!notice) return;
  notice.style.minHeight = `${notice.offsetHeight}px`;
  notice.setAttribute("role", "status");
  notice.className = "notice good";
  notice.replaceChildren(notice.dataset.open);
}

// For a form that stays although its event has changed.
export async function readOpening(form) {
  const text = await fetch(location.href).then((answer) => answer.text()).catch(() => "");
  const page = new DOMParser().parseFromString(text, "text/html");
  const current = page.querySelector("#form:has(#order)");
  if (!current) return;
  form.dataset.opens = current.dataset.opens;
  const notice = page.getElementById("opens");
  if (notice) document.getElementById("opens")?.replaceWith(notice);
}

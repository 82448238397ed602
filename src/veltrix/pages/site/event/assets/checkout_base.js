// What both steps of the checkout use. The files of a bundle share one scope (pages.py).
export const form = document.getElementById("form");
export const settings = JSON.parse(form.dataset.settings);
export const { root } = form.dataset; // the public URL may have a path
export const byId = (id) => document.getElementById(id);
export const written = (count) => count.toLocaleString(document.body.dataset.locale);
export const navigationType = performance.getEntriesByType("navigation")[0]?.type;
export const isRevisited = ["reload", "back_forward"].includes(navigationType);

// A text is a string, or has plural forms as in `formats/texts/plurals.py`.
export function fill(text, values) {
  if (typeof text !== "string") {
    const category = new Intl.PluralRules(document.documentElement.lang).select(values.count);
    return fill(text[category] ?? text.other, values);
  }
  return text.replace(/\{(\w+)\}/g, (_, name) => written(values[name]));
}

// Reads or writes a value that stays in this tab.
export function stored(name, value) {
  try {
    if (value === undefined) return JSON.parse(sessionStorage.getItem(`${settings.event} ${name}`));
    sessionStorage.setItem(`${settings.event} ${name}`, JSON.stringify(value));
  } catch {
    // Storage is blocked in some frames.
  }
}

// How long to leave the server alone: as it says, longer with each error, and not all pages at once.
export const pause = (seconds, errors) =>
  1000 * Math.max(seconds || 0, Math.min(2 ** errors, 20)) * (1 + Math.random() / 2);

export const RARELY = 20;

// Asks for the free seats now and then, while somebody looks. A proxy can answer that for all open tabs.
// Returns a function that sets the seconds between two looks.
export function watchSeats(show) {
  let [seconds, timer, newest] = [RARELY, 0, 0];
  function wait() {
    clearTimeout(timer);
    timer = setTimeout(look, pause(seconds, 0));
  }
  async function look() {
    if (document.hidden) return;
    wait();
    const latest = await fetch(`${root}seats/${settings.event}`).then((answer) => answer.json())
      .catch(() => null);
    if (!(latest?.as_of?.offset >= newest)) return;
    newest = latest.as_of.offset;
    show(latest);
  }
  document.addEventListener("visibilitychange", look);
  if (navigationType === "back_forward") look();
  else wait();
  return (wanted) => {
    if (wanted === seconds) return;
    seconds = wanted;
    wait();
  };
}

// Whether the server would show something else by now. `shows` is from `shown_state.py`.
export function isOutdated({ edition, waiting, pools }) {
  const free = pools.map(({ free }) => Math.min(free, form.dataset.counted ?? free));
  return !`${[edition, waiting, ...free]},`.startsWith(form.dataset.shows ?? "");
}

// Only pages before an opening name this script.
export const loadCountdown = () => import(form.dataset.countdown);
// Without it the form stays usable: the server refuses what comes too early.
export const opening = () => loadCountdown().then(({ countDown }) => countDown(form), () => {});

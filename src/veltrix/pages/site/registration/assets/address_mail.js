// Says what became of the mail to a new address as soon as that is known, and leaves the form as it is.
// Without this file one reloads by hand.
const shown = document.getElementById("sent");
const LONGEST_PAUSE_MS = 60_000;

async function latest() {
  try {
    const answer = await fetch(location.href);
    if (answer.status === 429 || answer.status >= 500) return shown;
    return new DOMParser().parseFromString(await answer.text(), "text/html").getElementById("sent");
  } catch {
    return shown; // no network at the moment
  }
}

async function look(pauseMs) {
  const now = await latest();
  if (!now) shown.remove(); // the address was confirmed, so this page's link is over
  else if ("underWay" in now.dataset) setTimeout(look, pauseMs, Math.min(pauseMs * 1.5, LONGEST_PAUSE_MS));
  else shown.replaceChildren(...now.childNodes);
}

setTimeout(look, 1_000, 1_000);

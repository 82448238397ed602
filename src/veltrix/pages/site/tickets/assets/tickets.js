// The page for the entrance. Without this file one swipes, scrolls and follows the arrows all the same.
const passes = document.querySelector(".passes");
const AWAKE_MS = 10 * 60_000; // who stands in line longer than that taps once

// The page may have been kept on the phone some days ago. Where it is another day than at the event, "today" would be
// wrong for the reader.
function sayToday(time) {
  const today = (timeZone) =>
    new Intl.DateTimeFormat("en-CA", { timeZone, year: "numeric", month: "2-digit", day: "2-digit" }).format(
      new Date(),
    );
  if ([time.dataset.zone, undefined].some((zone) => today(zone) !== time.dateTime)) return;
  const word = new Intl.RelativeTimeFormat(document.body.dataset.locale, { numeric: "auto" }).format(
    0,
    "day",
  );
  time.textContent = [word, time.dataset.clock].filter(Boolean).join(", ");
  time.classList.add("good");
}

function turnTo(ticket, behavior) {
  passes.scrollTo({ left: ticket.offsetLeft - passes.offsetLeft, behavior });
}

// An arrow is no new page: "back" leads away from the tickets at once.
passes.addEventListener("click", (event) => {
  const arrow = event.target.closest("a[href^='#']");
  if (!arrow) return;
  event.preventDefault();
  const ticket = document.querySelector(arrow.getAttribute("href"));
  turnTo(ticket, "smooth");
  const next = ticket.querySelector(`[aria-label="${CSS.escape(arrow.ariaLabel)}"]`) ??
    ticket.querySelector(".turn a");
  next.focus({ preventScroll: true });
});

// Who is in lets the next one of the group show their ticket.
function showNext() {
  const asked = location.hash && document.querySelector(`${location.hash}:not([data-used])`);
  const next = asked || passes.querySelector("section:not([data-used])");
  if (next) turnTo(next, "instant");
}

// Phones darken after a while, and the scanner would see nothing.
async function stayBright() {
  if (document.visibilityState !== "visible") return;
  const lock = await navigator.wakeLock?.request("screen").catch(() => null);
  if (lock) setTimeout(() => lock.release(), AWAKE_MS);
}

document.querySelectorAll("time[data-zone]").forEach(sayToday);
showNext();
stayBright();
document.addEventListener("visibilitychange", stayBright);

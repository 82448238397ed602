// The panel of an event's page for whoever waits in line. `place`: where they stand; `seats`: what is left for them.
// In between it goes on by itself, so that the server can tell thousands seldom.
const panel = document.getElementById("line");
const at = (name) => panel.querySelector(name);
const number = (value) => value.toLocaleString(document.body.dataset.locale);
let told = null;
let first = 0; // the place at the beginning, for the bar
let timer = 0;

function draw() {
  const passed = (performance.now() - told.at) / 1000;
  const wait = told.estimated_wait_s;
  const left = wait === null ? null : Math.max(0, wait - passed);
  const before = Math.round(told.place_in_line * (wait ? left / wait : 1));
  const { some, next } = at(".before").dataset;
  at(".place").textContent = before ? number(before) : "";
  at(".before").textContent = before ? fill(JSON.parse(some), { count: number(before) }) : next;
  at("progress").value = first ? 1 - before / first : 1;
  const { seconds, minutes, soon } = at(".time").dataset;
  const rounded = left > 20 ? 5 * Math.round(left / 5) : Math.round(left);
  at(".time").textContent = left === null ? "" : left > 100 ? fill(JSON.parse(minutes), { count: number(Math.round(left / 60)) })
    : rounded > 1 ? fill(JSON.parse(seconds), { count: rounded }) : soon;
}

function show({ detail }) {
  const begins = panel.hidden;
  told = { ...detail, at: performance.now() };
  first = begins ? told.place_in_line : Math.max(first, told.place_in_line);
  const { begin, keep, close } = at(".stay").dataset;
  at(".stay").textContent = told.writes_to ? fill(close, { email: told.writes_to }) : told.location ? keep : begin;
  panel.hidden = false;
  draw();
  if (!begins) return;
  panel.focus();
  panel.scrollIntoView({ block: "center" });
  timer = setInterval(draw, 500);
}

function showSeats({ detail }) {
  const place = at(".left");
  place.hidden = !detail;
  if (!detail) return;
  const { enough, short, none, waits, waitlist } = place.dataset;
  const left = fill(JSON.parse(detail.enough ? enough : short), { free: number(detail.free) });
  if (detail.free <= 0) place.textContent = detail.waitlist ? `${none} ${waits}` : none;
  else place.textContent = detail.enough || !detail.waitlist ? left : `${left} ${waitlist}`;
}

panel?.addEventListener("place", show);
panel?.addEventListener("seats", showSeats);
panel?.addEventListener("over", () => {
  clearInterval(timer);
  panel.hidden = true;
});

// Live numbers of free seats, and what somebody gets who registers now.
let seats = null; // the latest numbers of free seats
let turnedAway = 0; // the position after which seats must be free, for whoever got none
let waitsSince = -Infinity; // when the button began to lead to the waitlist

const written = (count) => count.toLocaleString(document.body.dataset.locale);

function watchSeats() {
  const list = document.getElementById("left");
  if (!list || !("EventSource" in window)) return;
  const source = listen(list.dataset.stream);
  onRefusal(source, () => setTimeout(watchSeats, pause(10, 0)));
  source.addEventListener("seats", (event) => showSeats(JSON.parse(event.data)));
}

function showSeats(latest) {
  const list = document.getElementById("left");
  seats = latest;
  const freeOf = Object.fromEntries(seats.pools.map((pool) => [pool.key, pool.free]));
  const queues = "strict" in list.dataset && seats.waiting > 0;
  const room = Number(list.dataset.room);
  const none = seats.waiting < room ? list.dataset.waitlist : list.dataset.none;
  let any = false;
  let next = false;
  for (const item of list.querySelectorAll("[data-pools]")) {
    const free = queues ? 0 : Math.min(...item.dataset.pools.split(" ").map((pool) => freeOf[pool] ?? 0));
    const isAddon = "addon" in item.dataset; // each has a waitlist of its own
    const gone = isAddon && room ? list.dataset.waitlist : none;
    const left = item.querySelector(".left"); // cards have none
    if (left) left.textContent = free > 0 ? fill(JSON.parse(list.dataset.left), { free: written(free) }) : gone;
    any = any || (free > 0 && !isAddon);
    next = next || (free <= 0 && "leads" in item.dataset);
  }
  const gone = document.getElementById("gone");
  const again = document.getElementById("again");
  const follows = document.getElementById("next");
  if (follows) follows.hidden = !next;
  if (gone) gone.hidden = next || "waits" in form.dataset || offer() !== "waitlist";
  if (again) again.hidden = !any && none === list.dataset.none;
  document.getElementById("waiting").textContent = seats.waiting ? fill(JSON.parse(list.dataset.waiting), { count: written(seats.waiting) }) : "";
  if (!form) return;
  nameButton();
  if (lastPlace) panel.dispatchEvent(new CustomEvent("seats", { detail: outlook(lastPlace.wanted) }));
  offerAgain();
}

// Who got nothing is told as soon as there is something again.
function offerAgain() {
  if (!turnedAway || seats.as_of.next_offset <= turnedAway || !["seat", "waitlist"].includes(offer())) return;
  turnedAway = 0;
  say("good", said.dataset[offer()]);
}

// The stream tells only changes: what was taken and given back at once may have passed unseen.
async function lookAgain() {
  if (!turnedAway || !seats || seats.as_of.next_offset > turnedAway) return;
  const answer = await fetch(document.getElementById("left").dataset.stream.replace(/\/stream$/, ""));
  if (!answer.ok) return;
  seats = await answer.json();
  offerAgain();
}

// How many seats of each pool the chosen tickets take.
function poolsOf(tickets) {
  const taken = {};
  for (const ticket of tickets) {
    for (const pool of kindOf(ticket)?.takes.split(" ") || []) taken[pool] = (taken[pool] || 0) + 1;
  }
  return taken;
}

// Whether a chosen ticket is no longer there at the price that the page shows.
function stepRanOut() {
  if (!seats) return false;
  const chosen = seatsNow().map(ticketOf);
  const free = Object.fromEntries(seats.pools.map((pool) => [pool.key, pool.free]));
  return acrossSteps(chosen, free).some((step, index) => step !== chosen[index]);
}

// What somebody gets who registers now: a seat, a place on the waitlist, or nothing. Empty if that is not known.
function offer() {
  const { dataset } = document.getElementById("left");
  const taken = poolsOf(seatsNow().map(ticketOf));
  if (!seats || !Object.keys(taken).length || stepRanOut()) return "";
  const free = seats.pools.every(({ key, free }) => free >= (taken[key] || 0));
  if (free && !("strict" in dataset && seats.waiting)) return "seat";
  return seats.waiting < Number(dataset.room) ? "waitlist" : "none";
}

// What is left for somebody in line, and whether those before them want all of it. Null if nobody can tell.
function outlook(wanted) {
  const taken = poolsOf(seatsNow().map(ticketOf));
  const pools = (seats?.pools || []).filter(({ key }) => key in taken);
  if (!pools.length || (!wanted && pools.every(({ free }) => free > 0))) return null;
  const before = {};
  for (const [ticket, count] of Object.entries(wanted || {})) {
    for (const pool of Object.keys(poolsOf([ticket]))) before[pool] = (before[pool] || 0) + count;
  }
  return {
    free: Math.min(...pools.map(({ free }) => free)),
    enough: wanted && pools.every(({ key, free }) => free >= taken[key] + (before[key] || 0)),
    waitlist: Number(document.getElementById("left").dataset.room) > seats.waiting,
  };
}

// The button says what it does: it may lead to the waitlist by now.
function nameButton(sum = null) {
  const button = form.querySelector("[data-paid]");
  if (!button) return;
  if (sum !== null) button.dataset.sum = sum;
  const waits = offer() === "waitlist";
  form.elements.namedItem("gets").value = waits ? "waitlist" : "seat"; // or the server asks once more
  const { dataset } = button;
  const name = waits ? dataset.waits : Number(dataset.sum) ? dataset.paid : dataset.free;
  if (button.textContent === name) return;
  if (waits) waitsSince = performance.now();
  button.textContent = name;
}

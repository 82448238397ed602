// Sends the order and waits in line for its decision. Whatever needs explaining is left to the server's page.
const RETRIES = 8;
const OFTEN = 3; // seconds between looks at the free seats, for whoever waits in line
const language = document.documentElement.lang;
const [said, orderButton] = [byId("said"), byId("order")];
let seats = null; // the latest numbers of free seats
let lastPlace = null; // in line
let turnedAwayAt = 0; // the log position of a refusal for lack of seats
let waitsSince = -Infinity; // when the button began to lead to the waitlist
let retries = 0;
let query = ""; // what the button and the total promised when the order was sent

// Free seats

// The seats that so many tickets of each category take, by pool.
function seatsOf(counts) {
  const taken = {};
  for (const [ticket, count] of counts) {
    for (const pool of settings.pools[ticket] ?? []) taken[pool] = (taken[pool] ?? 0) + count;
  }
  return taken;
}

function ownSeats() {
  const values = [...new FormData(form)];
  const counts = values.filter(([name]) => name.startsWith("n.")).map((
    [name, count],
  ) => [name.slice(2), Number(count)]);
  return seatsOf(
    counts.length ? counts : values.filter(([name]) => name.endsWith(".category")).map(([, key]) => [key, 1]),
  );
}

// Only the server knows the free seats of hidden tickets.
const hasHiddenPool = () =>
  Object.keys(ownSeats()).some((pool) => !seats.pools.some(({ key }) => key === pool));

// What an order would get now: "seat", "waitlist", "none", or a later price "step". Empty if that is unknown.
function offer() {
  if (!seats || hasHiddenPool()) return "";
  const own = ownSeats();
  const short = seats.pools.filter(({ key, free }) => free < (own[key] ?? 0));
  if (short.some(({ key }) => settings.stepPools.includes(key))) return "step";
  if (!short.length && !(settings.strict && seats.waiting)) return "seat";
  return seats.waiting < settings.waitlist ? "waitlist" : "none";
}

// The button says what it does: it may lead to the waitlist by now.
export function nameButton() {
  if (settings.texts.apply || settings.timed) return;
  const waited = field("gets").value === "waitlist";
  const promise = field(`gets.${field("s0.category")?.value}`) ?? field("gets");
  const waits = (offer() || promise.value) === "waitlist";
  if (waits !== waited) waitsSince = waits ? performance.now() : -Infinity;
  field("gets").value = waits ? "waitlist" : "seat";
  byId("waits")?.toggleAttribute("hidden", !waits);
  orderButton.textContent =
    settings.texts[waits ? "wait" : Number(field("total").value) ? "buy" : "register"];
}

function updateOutlook() {
  const [own, ahead] = [ownSeats(), seatsOf(Object.entries(lastPlace?.wanted ?? {}))];
  const pools = seats?.pools.filter(({ key }) => key in own) ?? [];
  const free = Math.min(...pools.map((pool) => pool.free));
  if (!lastPlace || !pools.length || hasHiddenPool() || (!lastPlace.wanted && free > 0)) return;
  const enough = pools.every((pool) => pool.free >= own[pool.key] + (ahead[pool.key] ?? 0));
  showOutlook({ free, enough, waitlist: seats.waiting < settings.waitlist });
}

function takeSeats(latest) {
  if (hasReservation()) return; // the buyer's own seats count as taken
  if (latest.as_of.offset < seats?.as_of.offset) return; // a cached poll can be older than an order's response
  seats = latest;
  nameButton();
  updateOutlook();
  // Whoever got nothing is told as soon as there is something again.
  if (!turnedAwayAt || seats.as_of.offset <= turnedAwayAt || !["seat", "waitlist"].includes(offer())) {
    return;
  }
  turnedAwayAt = 0;
  say("good", settings.texts[offer()]);
}

// Decisions

function say(tone, text) {
  Object.assign(said, { className: `notice ${tone}`, textContent: text, hidden: !text });
}

function setSending(isSending) {
  orderButton.ariaBusy = isSending ? "true" : null;
}

function leaveLine() {
  lastPlace = null;
  lookEvery(RARELY);
  stored("sent", null);
  hideLine();
}

// The server shows the form again with the reason, or orders if there is none any more.
function submitAsPage() {
  if (form.dataset.frame) Object.assign(form, { action: form.dataset.frame, target: "_self" });
  form.submit();
}

function refused(problem) {
  leaveLine();
  const kind = problem.type.split(":").at(-1);
  if (problem.errors?.length || ["precondition_failed", "key_reused"].includes(kind)) return submitAsPage();
  // A decision is bound to its key. The next key is the server's, so that going back still orders once.
  if (problem.decision) {
    const [first, number = 1] = field("key").value.split("~");
    field("key").value = `${first}~${Number(number) + 1}`;
  }
  keepDetails();
  const isFull = ["full", "waitlist_full"].includes(kind);
  const needsNewForm = /^(form_version_outdated|price_refused|category_not_on_sale|access_code_.*)$/;
  if (needsNewForm.test(kind) || kind === "membership_required") return submitAsPage();
  if (isFull && settings.stepPools.some((pool) => pool in ownSeats())) return submitAsPage();
  if (isFull) {
    turnedAwayAt = problem.decision.offset;
  }
  setSending(false);
  say("bad", `${problem.title}. ${problem.detail}`);
  said.focus();
}

// The button promised a seat, but the order would join the waitlist.
function askBeforeWaitlist(latest) {
  takeSeats(latest);
  if (offer() !== "waitlist") return submitAsPage();
  setSending(false);
  say("warn", settings.texts.waitsNow);
  said.focus();
}

// In a frame, what follows opens in a new tab. If the browser does not allow that, there is a link.
function arrived({ link, registration }) {
  stored("sent", null);
  const paysOnline = registration.status === "held" && registration.payment?.method === "online";
  const url = paysOnline
    ? `${root}r/${link}/checkout?lang=${language}`
    : `${root}r/${link}?lang=${language}&done=register`;
  if (!form.dataset.frame) return location.assign(url);
  leaveLine();
  [byId("page").hidden, byId("arrived").hidden] = [true, false];
  byId("arrived").querySelector("a").href = url;
  byId("arrived").focus();
  open(url, "_blank", "noopener");
}

// Unlike overload, an outage ends no sooner if pages back off.
const isOutage = ({ type }) => /:(unavailable|outcome_unknown)$/.test(type);

function decided(decision, retryAfter = 0) {
  if (decision.registration) arrived(decision);
  else if (decision.status === 429 || decision.status >= 500) {
    sendAgain(retryAfter, [429, 503].includes(decision.status), isOutage(decision));
  } else refused(decision);
}

// The line

function tell(place) {
  lastPlace = place;
  lookEvery(OFTEN);
  showPlace(place);
  updateOutlook();
  if (place.location) stored("sent", { location: place.location, writes_to: place.writes_to }); // for a reload
}

// Asks without a stream until there is a decision.
async function pollDecision(known) {
  for (let errors = 0;; errors += 1) {
    let seconds = 0;
    try {
      const answer = await fetch(known.location, {
        headers: { "Accept-Language": language, Prefer: "wait=10" },
      });
      seconds = Number(answer.headers.get("Retry-After"));
      if (answer.headers.has("Veltrix-Waiting")) errors = 0;
      const body = await answer.json();
      if (isOutage(body)) errors = 0;
      if (answer.status === 202) {
        errors = 0;
        tell({ ...known, ...body });
      } else if (body.registration || body.decision || body.type.endsWith(":unknown_decision")) {
        return decided(body);
      }
    } catch {
      // No connection, or a proxy's own page.
    }
    await new Promise((resolve) => setTimeout(resolve, pause(seconds, errors)));
  }
}

// A browser reconnects after a lost connection, but never after a refusal. A page that it keeps for the
// back button would keep its connection too, and there are only six.
function listen(url, onRefusal) {
  const source = new EventSource(url);
  source.onerror = () => source.readyState === EventSource.CLOSED && onRefusal();
  addEventListener("pagehide", () => source.close());
  return source;
}

// After a minute in line, a reload or a lost connection: by the address of the decision.
function standInLine(known) {
  tell(known);
  const source = listen(`${known.location}/stream`, () => pollDecision(known));
  source.addEventListener("place", (event) => tell({ ...known, ...JSON.parse(event.data) }));
  source.addEventListener("decision", (event) => {
    source.close();
    decided(JSON.parse(event.data));
  });
}

// The answer to somebody who waits is a stream: where they stand, and at last the decision.
async function watchLine(answer) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let text = "";;) {
    const { done, value } = await reader.read();
    if (done) throw new Error("The connection ended.");
    const events = (text + value).split("\n\n");
    text = events.pop();
    for (const event of events) {
      const { name, data } = /^event: (?<name>\w+)$[^]*^data: (?<data>.*)$/m.exec(event)?.groups ?? {};
      if (name === "place") tell(JSON.parse(data));
      else if (name === "undecided") return standInLine(JSON.parse(data));
      else if (name === "decision") return decided(JSON.parse(data));
    }
  }
}

// With the same key: whatever became of the first attempt, it counts once. A server that is only busy is
// never given up on.
function sendAgain(seconds, isBusy = false, isSoon = false) {
  leaveLine();
  retries = isSoon ? 0 : retries + 1;
  if (retries > RETRIES && !isBusy) {
    setSending(false);
    return say("bad", settings.texts.gaveUp);
  }
  say("plain", settings.texts[isBusy && !isSoon ? "busy" : "retrying"]);
  setTimeout(send, pause(seconds, retries));
}

async function send() {
  try {
    const answer = await fetch(`${root}line/${settings.event}?${query}`, {
      method: "POST",
      headers: {
        "Idempotency-Key": field("key").value,
        "If-Match": `"${settings.version}"`,
        "Accept-Language": language,
        Prefer: "wait=60",
      },
      body: formBody({ language, locale: settings.locale }),
    });
    if (answer.headers.has("Veltrix-Waiting")) return sendAgain(1, true, true);
    if (answer.headers.get("Content-Type").startsWith("text/event-stream")) return await watchLine(answer);
    const body = await answer.json();
    if (answer.status === 200) askBeforeWaitlist(body);
    else if (answer.status === 202) standInLine(body);
    else decided(body, Number(answer.headers.get("Retry-After")));
  } catch {
    if (lastPlace?.location) standInLine(lastPlace);
    else sendAgain(0);
  }
}

// Start

form.addEventListener("submit", (event) => {
  if (event.submitter?.name === "redraw") return;
  event.preventDefault();
  if (field("new_code")?.value.trim()) return submitAsPage();
  if (orderButton.disabled || orderButton.ariaBusy) return;
  // They may have meant the button that was there a moment ago.
  if (performance.now() - waitsSince < 1_500) return byId("waits").focus();
  keepDetails(true);
  stored("ordered", proofOfOrder());
  setSending(true);
  say("", "");
  // The server knows whether this address was registered here a moment ago, and asks before it does so again.
  const mayRepeat = hasOrdered() && !field("again");
  if (settings.timed) return submitAsPage(); // it also knows which time slots are free
  // It also asks an invited guest for the names of companions.
  if (mayRepeat || field("invitation") || hasReservation() || offer() === "step") return submitAsPage();
  [turnedAwayAt, retries] = [0, 0];
  query = new URLSearchParams({ gets: field("gets").value, total: field("total").value });
  send();
});
for (const type of ["input", "summary"]) form.addEventListener(type, nameButton);
form.addEventListener("reservation", () => {
  if (!hasReservation()) return;
  [seats, field("gets").value, waitsSince] = [null, "seat", -Infinity];
  nameButton();
});

// Back from the payment: the form is as it was sent. Unchanged, it leads to the same order.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  setSending(false);
  leaveLine();
});

// Whoever is early fills in the form, and sends it once registration is open.
if (form.dataset.opens !== "0") {
  orderButton.disabled = true;
  opening().then(() => (orderButton.disabled = false));
}
// A form that was begun stays: the server says what has changed before it takes the order.
const lookEvery = watchSeats((latest) => {
  const isBegun = field("name")?.value || form.contains(document.activeElement) || orderButton.ariaBusy;
  if (isOutdated(latest) && !isBegun && !hasReservation()) return location.reload();
  if (isOutdated(latest) && orderButton.disabled) {
    loadCountdown().then(({ readOpening }) => readOpening(form));
  }
  takeSeats(latest);
});
if (navigationType === "reload" && stored("sent")) {
  setSending(true);
  standInLine(stored("sent"));
}

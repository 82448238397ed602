// Sends the form, and waits in line until it is decided.
const panel = document.getElementById("line");
const RETRIES = 8;
let retries = 0;
let promised = ""; // by the button that was pressed: "seat" or "waitlist"
let lastPlace = null; // in line, while the form waits

// The key after a refusal, as the server makes it: always the same, so that who goes back still registers once.
function nextKey(key) {
  const [first, number] = key.split("~");
  return `${first}~${Number(number || 1) + 1}`;
}

const isLost = (problem) => problem.type === "urn:veltrix:problem:unknown_decision";

function refused(problem) {
  busy(false);
  leaveLine();
  stored(`${STORE} sent`, null);
  if (["full", "waitlist_full"].includes(problem.refusal)) {
    turnedAway = problem.decision.offset;
    setTimeout(lookAgain, pause(3, 0));
  }
  // The page says what is different now, or that this very form was sent before.
  if (problem.status === 412 || problem.type === "urn:veltrix:problem:key_reused") {
    redraw();
    return;
  }
  // A decision is bound to its key: the next attempt is another request. Who lost sight of the first keeps its key.
  if (problem.decision || (problem.status < 500 && !isLost(problem))) {
    const key = form.elements.namedItem("key");
    key.value = nextKey(key.value);
  }
  if (["form_version_outdated", "price_refused", "category_not_on_sale"].includes(problem.refusal)) {
    redraw(); // comes back as the present form, with all that was filled in
    return;
  }
  const marked = problem.errors ? showFaults(problem.errors) : false;
  say("bad", problem.title, marked ? form.dataset.check : problem.detail);
  if (!marked) said.focus();
}

// In a frame, the registration opens in a new tab. Where the browser does not allow that, the link is there.
function arrived(registered) {
  stored(`${STORE} sent`, null);
  const page = `${form.dataset.registered}${registered.link}?lang=${form.dataset.language}&done=register`;
  if (!form.dataset.frame) {
    location.assign(page);
    return;
  }
  const link = { href: page, target: "_blank", rel: "noopener", className: "button", textContent: form.dataset.open };
  form.replaceWith(said);
  say("good", form.dataset.arrived);
  said.append(Object.assign(document.createElement("a"), link));
  window.open(page, "_blank", "noopener");
}

// Has the server draw the form again, with all that was filled in.
function redraw() {
  if (form.dataset.frame) Object.assign(form, { action: form.dataset.frame, target: "_self" });
  form.submit();
}

// Asks without a stream until there is a decision, and tells the place in line meanwhile.
async function decisionOf(undecided, tell) {
  for (let errors = 0; ; errors += 1) {
    let seconds = 0;
    try {
      const answer = await fetch(undecided.location, {
        headers: { "Accept-Language": form.dataset.language, Prefer: "wait=10" },
      });
      seconds = Number(answer.headers.get("Retry-After"));
      const body = await answer.json();
      if (answer.status === 202) {
        errors = 0;
        tell(body);
      } else if (body.registration || body.decision || isLost(body)) return body;
    } catch {
      // no connection, or a proxy's own page: asked again like any other error
    }
    await new Promise((resolve) => setTimeout(resolve, pause(seconds, errors)));
  }
}

// What the panel shows while the form waits: see line.js.
function tell(place) {
  form.hidden = true;
  said.className = "notice hidden";
  panel.dispatchEvent(new CustomEvent("place", { detail: place }));
  panel.dispatchEvent(new CustomEvent("seats", { detail: outlook(place.wanted) }));
  lastPlace = place;
  const { location, writes_to } = place;
  if (location) stored(`${STORE} sent`, { location, writes_to }); // whoever reloads the page stays in line
}

function leaveLine() {
  lastPlace = null;
  form.hidden = false;
  panel.dispatchEvent(new CustomEvent("over"));
}

function decided(decision) {
  if (decision.registration) arrived(decision);
  else if (decision.status === 429 || decision.status >= 500) again(0);
  else refused(decision);
}

// After a minute in line, a reload or a lost connection: by the address of the decision.
function standInLine(known) {
  const place = (news) => tell({ ...known, ...news });
  if ("place_in_line" in known) tell(known);
  const source = listen(`${known.location}/stream`);
  source.addEventListener("place", (event) => place(JSON.parse(event.data)));
  source.addEventListener("decision", (event) => {
    source.close();
    decided(JSON.parse(event.data));
  });
  onRefusal(source, async () => decided(await decisionOf(known, place)));
}

// The answer to somebody who waits is a stream: where they stand, and at last the decision.
async function watchLine(answer) {
  const reader = answer.body.getReader();
  const decoder = new TextDecoder();
  for (let text = ""; ; ) {
    const { done, value } = await reader.read();
    if (done) throw new Error("the connection ended");
    const events = (text + decoder.decode(value, { stream: true })).split("\n\n");
    text = events.pop();
    for (const event of events) {
      const { name, data } = /^event: (?<name>\w+)$[^]*^data: (?<data>.*)$/m.exec(event)?.groups || {};
      if (name === "place") tell(JSON.parse(data));
      else if (name === "undecided") return standInLine(JSON.parse(data));
      else if (name === "decision") return decided(JSON.parse(data));
    }
  }
}

function again(seconds) {
  retries += 1;
  leaveLine();
  if (retries > RETRIES) {
    busy(false);
    stored(`${STORE} sent`, null);
    retries = 0;
    say("bad", form.dataset.gaveUp);
    return;
  }
  say("", form.dataset.retrying);
  setTimeout(send, pause(seconds, retries));
}

// The page had missed that the seats are gone. Nothing is booked, and the button says now what it does.
function askToWait(latest) {
  busy(false);
  showSeats(latest);
  if (stepRanOut()) {
    redraw();
    return;
  }
  form.elements.namedItem("gets").value = "waitlist";
  showWhyWaiting();
}

function showWhyWaiting() {
  said.className = "notice hidden";
  const notice = document.getElementById(document.getElementById("next").hidden ? "gone" : "next");
  Object.assign(notice, { hidden: false, tabIndex: -1 }).focus();
}

async function send() {
  let answer;
  try {
    answer = await fetch(`${form.dataset.api}?gets=${promised}&total=${form.elements.namedItem("total").value}`, {
      method: "POST",
      headers: {
        "Content-Type": "application/json",
        "Idempotency-Key": form.elements.namedItem("key").value,
        "If-Match": `"${form.dataset.version}"`,
        "Accept-Language": form.dataset.language,
        Prefer: "wait=60",
      },
      body: JSON.stringify(bodyOf()),
    });
    if (answer.headers.get("Content-Type").startsWith("text/event-stream")) {
      await watchLine(answer);
      return;
    }
    const body = await answer.json();
    if (answer.status === 201) arrived(body);
    else if (answer.status === 200) askToWait(body);
    else if (answer.status === 202) standInLine(body);
    else if (answer.status === 429 || answer.status >= 500) again(Number(answer.headers.get("Retry-After")));
    else refused(body);
  } catch {
    if (lastPlace?.location) standInLine(lastPlace);
    else again(0); // the same key: whatever became of the first attempt, it counts once
  }
}

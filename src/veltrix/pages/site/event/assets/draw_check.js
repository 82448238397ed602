// The page "Check the draw". It has every text already: this script only chooses which are shown.

const check = document.getElementById("check");
const progress = check.querySelector("progress");

// Shows those elements below `root` whose `data-when` has this state, and hides the others.
function show(root, state) {
  for (const element of root.querySelectorAll("[data-when]")) {
    element.hidden = !element.dataset.when.split(" ").includes(state);
  }
}

function showVerdict(verdict) {
  for (const part of document.querySelectorAll("[data-verdict]")) show(part, verdict);
  check.dataset.state = verdict;
}

// Fills the placeholders of the page's texts. Several pools have a number each.
function fillIn(values) {
  const format = (number) => number.toLocaleString(document.body.dataset.locale);
  for (const text of check.querySelectorAll("[data-text]")) {
    text.textContent = text.dataset.text.replace(
      /\{(\w+)\}/g,
      (_, name) => [values[name] ?? 0].flat().map(format).join(" / "),
    );
  }
}

// A step without a state could not be checked, and is not shown.
function showResult({ failures, weaknesses, listed, seed, place, outcome, counts, seats, outside }) {
  const told = check.dataset;
  const found = (...names) => names.some((name) => failures.includes(name) || weaknesses.includes(name));
  const stateOf = (hasFailed, isWeaker) => (hasFailed ? "failed" : isWeaker ? "weaker" : "passed");
  const states = {
    secret: stateOf(found("commitment")),
    list: stateOf(found("list") || (told.entry && !listed), found("late")),
    beacon: stateOf(
      found("round", "signature"),
      found("no_beacon", "given_up", "test_beacon", "published_late"),
    ),
    place: place && stateOf(told.place && Number(told.place) !== place),
    winners: seed && stateOf(found("winners") || (told.outcome && told.outcome !== outcome)),
    changes: !failures.length && stateOf(false, found("intervened")),
    removals: !failures.length && stateOf(false, found("intervened_early")),
    withdrawals: found("winner_withdrawn") && "weaker",
  };
  for (const step of check.querySelectorAll("[data-step]")) {
    step.hidden = !states[step.dataset.step];
    show(step, states[step.dataset.step]);
  }
  fillIn({ ...counts, place, seats, outside });
  document.getElementById("steps").hidden = false;
  showVerdict(stateOf(Object.values(states).includes("failed"), weaknesses.length));
}

async function download(path) {
  const response = await fetch(path);
  if (!response.ok) throw new Error(`${path} answered ${response.status}`);
  return new Uint8Array(await response.arrayBuffer());
}

async function repeatDraw() {
  showVerdict("running");
  try {
    const { path, proof, entry } = check.dataset;
    const resultsUrl = document.getElementById("results")?.href;
    const [list, results] = await Promise.all([download(path), resultsUrl && download(resultsUrl)]);
    const onProgress = (share) => (progress.value = share);
    showResult(await verifyDraw(JSON.parse(proof), list, entry, results, onProgress));
  } catch {
    showVerdict("unreachable");
  }
}

// Browsers offer WebCrypto only over HTTPS. The list is large, so only an entry's own page loads it unasked.
if (globalThis.crypto?.subtle) {
  document.getElementById("repeat").addEventListener("click", repeatDraw);
  if (check.dataset.entry) repeatDraw();
  else showVerdict("ready");
}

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

function showResult({ failures, weaknesses, listed, place }) {
  const { entry, place: announced } = check.dataset;
  const stateOf = (hasFailed, isWeaker) => (hasFailed ? "failed" : isWeaker ? "weaker" : "passed");
  const states = {
    secret: stateOf(failures.includes("commitment")),
    list: stateOf(failures.includes("list") || (entry && !listed), weaknesses.includes("late")),
    beacon: stateOf(
      failures.includes("round") || failures.includes("signature"),
      weaknesses.some((weakness) => weakness !== "late"),
    ),
    place: stateOf(entry && (place === null || (announced && Number(announced) !== place))),
  };
  for (const step of check.querySelectorAll("[data-step]")) show(step, states[step.dataset.step]);
  for (const text of check.querySelectorAll("[data-text]")) {
    text.textContent = text.dataset.text.replace(
      "{place}",
      place?.toLocaleString(document.body.dataset.locale),
    );
    text.closest("li").hidden = place === null;
  }
  document.getElementById("steps").hidden = false;
  showVerdict(stateOf(Object.values(states).includes("failed"), weaknesses.length));
}

async function repeatDraw() {
  showVerdict("running");
  try {
    const response = await fetch(check.dataset.path);
    if (!response.ok) return showVerdict("unreachable");
    const file = new Uint8Array(await response.arrayBuffer());
    const proof = JSON.parse(check.dataset.proof);
    showResult(await verifyDraw(proof, file, check.dataset.entry, (share) => (progress.value = share)));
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

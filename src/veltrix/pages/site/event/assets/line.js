// What somebody sees who waits in line. It counts down between updates, so that the server can send few.
const panel = byId("line");
const lineTexts = JSON.parse(panel.dataset.texts);
let told = null;
let firstPlace = 0;
let countdown = 0;

function drawPlace() {
  const wait = told.estimated_wait_s ?? null;
  const left = Math.max(0, wait - (performance.now() - told.at) / 1000);
  const count = Math.round((told.place_in_line ?? 0) * (wait ? left / wait : 1));
  byId("place").textContent = count ? written(count) : "";
  byId("before").textContent = count ? fill(lineTexts.before, { count }) : lineTexts.next;
  panel.querySelector("progress").value = firstPlace ? 1 - count / firstPlace : 1;
  const seconds = left > 20 ? 5 * Math.round(left / 5) : Math.round(left);
  let time = seconds > 1 ? fill(lineTexts.seconds, { count: seconds }) : lineTexts.soon;
  if (left > 100) time = fill(lineTexts.minutes, { count: Math.round(left / 60) });
  byId("time").textContent = wait === null ? "" : time;
}

export function showPlace(place) {
  const begins = panel.hidden;
  told = { ...place, at: performance.now() };
  firstPlace = Math.max(begins ? 0 : firstPlace, place.place_in_line ?? 0);
  const stay = place.location ? lineTexts.keep : lineTexts.begin;
  byId("stay").textContent = place.writes_to ? fill(lineTexts.close, { email: place.writes_to }) : stay;
  drawPlace();
  if (!begins) return;
  [byId("page").hidden, panel.hidden] = [true, false];
  panel.focus();
  countdown = setInterval(drawPlace, 500);
}

// `free` tickets are left; `enough`: also after those who are ahead.
export function showOutlook({ free, enough, waitlist }) {
  const sentences = free <= 0 ? [lineTexts.none, waitlist && lineTexts.waits] : [
    fill(enough ? lineTexts.enough : lineTexts.short, { count: free }),
    !enough && waitlist && lineTexts.waitlist,
  ];
  byId("outlook").textContent = sentences.filter(Boolean).join(" ");
}

export function hideLine() {
  clearInterval(countdown);
  [byId("page").hidden, panel.hidden] = [false, true];
}

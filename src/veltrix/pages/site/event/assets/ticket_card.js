// The tickets on the event page: their limits and the running total. The page follows its event.
let rows, tickets;
let chosen = isRevisited && stored("tickets");
const countOf = ({ field }) =>
  field.type === "number" ? Number(field.value) || 0 : Number(field.checked || field.type === "hidden");
const sumOf = (some) => some.reduce((sum, row) => sum + countOf(row) * row.admits, 0);

const slotOf = ({ key }) => form.querySelector(`[data-types~="${key}"] :checked`);
const isSoldAt = ({ key }, slot) => slot?.dataset.only?.split(" ").includes(key) ?? true;

// If the chosen time needs another kind of ticket, and only one kind fits, the choice moves to that kind.
function followSlot(slot) {
  const ofSlot = tickets.filter((row) => slotOf(row) === slot);
  const fitting = ofSlot.filter((row) => isSoldAt(row, slot));
  const count = sumOf(ofSlot.filter((row) => !isSoldAt(row, slot)));
  if (fitting.length !== 1 || !(count || slot.dataset.only && !sumOf(tickets))) return;
  const [row] = fitting;
  if (row.field.type === "number") row.field.value = countOf(row) + Math.ceil((count || 1) / row.admits);
  else row.field.checked = true;
}

// How many tickets of a row fit into the chosen entry time, beside the other tickets.
function roomInSlot(row) {
  const slot = slotOf(row);
  if (!isSoldAt(row, slot)) return 0;
  const others = tickets.filter((other) => other !== row && slotOf(other) === slot && isSoldAt(other, slot));
  return slot ? Math.floor((slot.dataset.most - sumOf(others)) / row.admits) : Infinity;
}

// Other counters limit the `changed` one, and keep their values.
function update(changed) {
  for (const row of [changed, ...rows].filter((row) => row?.field.type === "number")) {
    const room = !row.admits
      ? row.most
      : tickets.includes(row)
      ? Math.floor((settings.most - sumOf(tickets)) / row.admits) + countOf(row)
      : sumOf(tickets.filter(({ key }) => !row.goesWith || row.goesWith.split(" ").includes(key)));
    row.field.max = Math.max(
      0,
      Math.min(row.most, roomInSlot(row), row === changed ? room : Math.max(room, countOf(row))),
    );
    if (countOf(row) > Number(row.field.max)) row.field.value = row.field.max;
    row.field.parentElement.dispatchEvent(new Event("input", { bubbles: true })); // for the kit's buttons
  }
  let total = 0;
  for (const row of rows) {
    for (let index = 0; index < countOf(row); index++) total += row.prices[index] ?? row.prices.at(-1);
  }
  // Browsers know other numbers of decimals than ISO 4217, so the page says them.
  const { currency, decimals } = settings;
  const isHouseStyle = !document.body.dataset.locale.includes("-u-"); // see formatting/locales.py
  byId("total")?.replaceChildren((total / 10 ** decimals).toLocaleString(document.body.dataset.locale, {
    style: "currency",
    currency,
    currencyDisplay: !isHouseStyle || ["EUR", "GBP"].includes(currency) ? "symbol" : "code",
    minimumFractionDigits: decimals,
    maximumFractionDigits: decimals,
  }));
}

form.addEventListener("input", ({ target }) => {
  const changed = rows.find(({ field }) => field === target);
  if (target.dataset.most) {
    followSlot(target);
    tickets.filter((row) => row.field.type === "number" && !isSoldAt(row, slotOf(row)))
      .forEach(({ field }) => field.value = 0);
    update();
  }
  if (!changed) return;
  // Each ticket has one add-on of a group, so the others give way.
  const rivals = rows.filter(({ group }) => group && group === changed.group);
  for (const rival of rivals.filter((row) => row !== changed)) {
    rival.field.value = Math.max(0, countOf(rival) - Math.max(0, sumOf(rivals) - sumOf(tickets)));
  }
  update(changed);
  chosen = Object.fromEntries(rows.map((row) => [row.key, countOf(row)]));
  stored("tickets", chosen);
});

let isEarly = false;

function start() {
  rows = [...form.querySelectorAll("[data-prices]")].map((row) => {
    const field = row.querySelector("input");
    const { key, prices, group, for: goesWith } = row.dataset;
    const [most, admits] = [field.max, row.dataset.admits ?? 1].map(Number);
    return { key, field, most, admits, prices: prices.split(" ").map(Number), goesWith, group };
  });
  tickets = rows.filter((row) => row.goesWith === undefined);
  for (const { key, field } of chosen ? rows.filter(({ key }) => key in chosen) : []) {
    if (field.type === "number") field.value = chosen[key];
    else field.checked = chosen[key] > 0;
  }
  update();
  // The details of a browser that makes its own key are the same for everybody, and can be cached.
  if (form.method === "get") {
    form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "js", value: "1" }));
  }
  if (!isEarly && form.dataset.opens !== "0") showOpening();
}

// Tickets that can be chosen already need no request. For the others, a cache may have the old page for a moment.
async function showOpening() {
  isEarly = true;
  await opening();
  const { opens } = form.dataset;
  for (let ms = 100; ms < 9_000 && form.dataset.opens === opens && "fetches" in form.dataset; ms *= 1.5) {
    await showCurrentPage();
    await new Promise((resolve) => setTimeout(resolve, ms));
  }
  isEarly = false;
  if (![opens, "0"].includes(form.dataset.opens)) showOpening();
}

// Keeps the choice, a typed code and the focus. If a cache has an old page, the next look asks again.
async function showCurrentPage() {
  const text = await fetch(location.href).then((answer) => answer.text()).catch(() => "");
  const page = new DOMParser().parseFromString(text, "text/html");
  const current = page.getElementById("form");
  if (!current || hasReservation()) return; // the buyer's own seats count as taken
  if (!current.matches(".tickets")) return location.reload();
  const focused = [...form.elements].indexOf(document.activeElement);
  if (byId("code-field")) page.getElementById("code-field")?.replaceWith(byId("code-field"));
  delete form.dataset.fetches;
  Object.assign(form.dataset, current.dataset);
  Object.assign(settings, JSON.parse(form.dataset.settings));
  for (const { value } of form.querySelectorAll(".slots :checked")) {
    current.querySelector(`.slots [value="${value}"]:enabled`)?.setAttribute("checked", "");
  }
  form.replaceChildren(...current.childNodes);
  current.replaceWith(form);
  byId("page").replaceWith(page.getElementById("page"));
  document.title = page.title;
  start();
  form.elements[focused]?.focus({ preventScroll: true });
}

start();
addEventListener("pageshow", () => update());
watchSeats((latest) => isOutdated(latest) && !hasReservation() && showCurrentPage());

// Whoever reloads in line lands here if the last tickets went meanwhile, perhaps to them.
const sent = navigationType === "reload" && stored("sent");
if (sent) {
  stored("sent", null);
  location.replace(`${root}d/${sent.location.split("/").at(-1)}?lang=${document.documentElement.lang}`);
}

// The tickets on the event page: their limits, the running total, and how many are left.
const rows = [...form.querySelectorAll("[data-prices]")].map((row) => {
  const field = row.querySelector("input");
  const { key, prices, for: goesWith } = row.dataset;
  return { key, field, most: Number(field.max), prices: prices.split(" ").map(Number), goesWith };
});
const tickets = rows.filter((row) => row.goesWith === undefined);
const countOf = ({ field }) =>
  field.type === "number" ? Number(field.value) || 0 : Number(field.checked || field.type === "hidden");
const sumOf = (some) => some.reduce((sum, row) => sum + countOf(row), 0);
let isDefault = settings.isDefault;

function update() {
  for (const row of rows.filter(({ field }) => field.type === "number")) {
    const room = tickets.includes(row)
      ? settings.most - sumOf(tickets) + countOf(row)
      : sumOf(tickets.filter(({ key }) => !row.goesWith || row.goesWith.split(" ").includes(key)));
    row.field.max = Math.max(0, Math.min(row.most, room));
    if (countOf(row) > Number(row.field.max)) row.field.value = row.field.max;
    row.field.parentElement.dispatchEvent(new Event("input", { bubbles: true })); // for the kit's buttons
  }
  let total = 0;
  for (const row of rows) {
    for (let index = 0; index < countOf(row); index++) total += row.prices[index] ?? row.prices.at(-1);
  }
  // Browsers know other numbers of decimals than ISO 4217, so the page says them.
  const { currency, decimals } = settings;
  byId("total")?.replaceChildren((total / 10 ** decimals).toLocaleString(document.body.dataset.locale, {
    style: "currency",
    currency,
    currencyDisplay: ["EUR", "GBP"].includes(currency) ? "symbol" : "code",
    minimumFractionDigits: decimals,
    maximumFractionDigits: decimals,
  }));
}

form.addEventListener("input", ({ target }) => {
  const changed = rows.find(({ field }) => field === target);
  if (!changed) return;
  // The ticket that the page suggested gives way to the first one that the visitor chooses.
  if (isDefault && target.type === "number" && tickets.includes(changed)) {
    for (const row of tickets) if (row !== changed) row.field.value = 0;
  }
  isDefault = false;
  update();
  stored("tickets", Object.fromEntries(rows.map((row) => [row.key, countOf(row)])));
});

// The details of a browser that makes its own key are the same for everybody, and can be cached.
if (form.method === "get") {
  form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "js", value: "1" }));
}

const before = isRevisited && stored("tickets");
for (const { key, field } of before ? rows.filter(({ key }) => key in before) : []) {
  if (field.type === "number") field.value = before[key];
  else field.checked = before[key] > 0;
  isDefault = false;
}
update();
addEventListener("pageshow", update);

function showSeats({ pools, waiting }) {
  if (hasReservation()) return; // the buyer's own seats count as taken
  const { few, strict, texts, waitlist } = settings;
  const freeIn = Object.fromEntries(pools.map(({ key, free }) => [key, strict && waiting ? 0 : free]));
  let isOpen = waiting < waitlist;
  for (const note of form.querySelectorAll("[data-pools]")) {
    const free = Math.min(...note.dataset.pools.split(" ").map((pool) => freeIn[pool] ?? 0));
    const isAddon = "for" in note.closest("li").dataset; // each has a waitlist of its own
    const gone = waitlist > (isAddon ? 0 : waiting) && !("leads" in note.dataset)
      ? texts.waitlist
      : texts.full;
    note.textContent = free <= 0 ? gone : free <= (few ?? free) ? fill(texts.left, { free }) : "";
    isOpen ||= free > 0 && !isAddon;
  }
  byId("again")?.toggleAttribute("hidden", !isOpen);
}

if (form.querySelector("[data-pools]") || byId("again")) watchSeats(showSeats);

// Whoever reloads in line lands here if the last tickets went meanwhile, perhaps to them.
const sent = navigationType === "reload" && stored("sent");
if (sent) {
  stored("sent", null);
  location.replace(`${root}d/${sent.location.split("/").at(-1)}?lang=${document.documentElement.lang}`);
}

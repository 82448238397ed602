// What is chosen, and what it costs.

// What somebody wants to pay for a ticket, if they choose it.
const ownPrice = (seat) => seat.querySelector("[data-own]:enabled");
const minorOf = (own) => readAmount(own.value, JSON.parse(own.dataset.own));
const typedPrice = (seat) => (ownPrice(seat)?.value.trim() ? ownPrice(seat) : null);
const hasUnreadPrice = () => seatsNow().map(typedPrice).some((own) => own && minorOf(own) === null);

// The price that somebody chose, and what is left of it with the code, as the server counts it.
function costOf(own) {
  const full = minorOf(own);
  const value = Number(own.dataset.value);
  const less = { percent: Math.floor((full * value + 5000) / 10000), amount: value, price: full - value };
  return { full, price: full - Math.min(full, Math.max(0, less[own.dataset.kind] || 0)) };
}

// What is chosen costs so much. A code may be good for only so many tickets; those that need it come first.
function sumOf(seats, left) {
  const priced = seats.map((seat) => {
    const addons = [...seat.querySelectorAll(".addons input[data-price]:checked:enabled:not([data-later])")];
    const own = typedPrice(seat);
    const ticket = kindOf(ticketOf(seat)) || { price: 0, full: 0 };
    return [own && minorOf(own) !== null ? { ...ticket, ...costOf(own) } : ticket, ...addons.map((each) => each.dataset)];
  });
  const reduced = priced.filter((each) => each.some((one) => "coded" in one));
  reduced.sort((one, other) => other.some((each) => "locked" in each) - one.some((each) => "locked" in each));
  const covered = new Set(reduced.slice(0, left));
  return priced.reduce((all, each) =>
    each.reduce((sum, one) => sum + Number(covered.has(each) ? one.price : one.full), all), 0);
}

// What is chosen, in one line.
function orderOf(seats) {
  const counts = new Map();
  for (const seat of seats) {
    const addons = [...seat.querySelectorAll(".addons input[data-price]:checked:enabled")];
    for (const each of [kindOf(ticketOf(seat)), ...addons.map((input) => input.dataset)]) {
      const title = each?.title;
      if (title) counts.set(title, (counts.get(title) || 0) + 1);
    }
  }
  return [...counts].map(([title, count]) => `${count} × ${title}`).join(", ");
}

// What is to be seen, and what it costs, after every choice.
function follow() {
  if (counts.length) fitSeats();
  const seats = seatsNow();
  const others = document.getElementById("others");
  if (others) others.hidden = false;
  seats.forEach(showFitting);
  if (others) others.hidden = seats.slice(1).every((seat) => seat.hidden);
  const total = document.getElementById("total");
  if (!total) {
    nameButton(0);
    return;
  }
  const { currency, left } = total.dataset;
  // Browsers know other numbers of decimals than ISO 4217, so the page says them.
  const decimals = Number(total.dataset.decimals);
  const format = new Intl.NumberFormat(document.body.dataset.locale, {
    style: "currency",
    currency,
    currencyDisplay: ["EUR", "GBP"].includes(currency) ? "symbol" : "code",
    minimumFractionDigits: decimals,
    maximumFractionDigits: decimals,
  });
  const sum = sumOf(seats, left === undefined ? undefined : Number(left));
  const shown = hasUnreadPrice() ? "…" : format.format(sum / 10 ** decimals);
  for (const each of [total, ...document.querySelectorAll(".sum")]) each.textContent = shown;
  document.getElementById("order").textContent = orderOf(seats);
  form.elements.namedItem("total").value = hasUnreadPrice() ? "" : sum; // the server charges no more
  nameButton(sum);
  const invoice = document.getElementById("wants-invoice");
  if (invoice) needAddress(invoice, sum);
  const payment = document.getElementById("payment");
  if (!payment) return;
  payment.hidden = !sum;
  for (const input of payment.querySelectorAll("input")) input.disabled = !sum;
}

// An invoice over more than this needs the buyer's address, which the server checks too.
function needAddress(invoice, sum) {
  const field = (name) => document.getElementById(`invoice.${name}`);
  invoice.hidden = !sum;
  const needed = document.getElementById("invoice").checked && sum > Number(invoice.dataset.above || Infinity);
  for (const name of ["street", "city"]) field(name).required = needed;
}

function followChoices() {
  const button = document.getElementById("show-total");
  if (button) button.hidden = true;
  document.addEventListener("change", (event) => {
    if (event.target.form === form && !counts.includes(event.target)) follow();
  });
  form.addEventListener("click", (event) => {
    const same = event.target.closest(".same");
    if (!same) return;
    event.preventDefault();
    copyFirst(same.closest(".seat"));
    keep();
  });
  follow();
}

// Sells tickets to people who come without one.
"use strict";

import { button, element, fill } from "./door_elements.js";

const SOLD_MAX = 5;

/** Let the buttons of the page work. `door` has what its script does for sales: it asks the server, and shows
 * what comes of it. */
export function setUpSales(part, texts, door) {
  // The last sales of this phone, by which they can still be undone. They have no names.
  const kept = `door-sales-${door.event}`;
  const sold = () => JSON.parse(sessionStorage.getItem(kept) ?? "[]");
  const keep = (sales) => sessionStorage.setItem(kept, JSON.stringify(sales.slice(-SOLD_MAX)));

  async function undo(sale, name) {
    const { result } = await door.ask("sales", { ...sale, undo: true }).catch(() => ({ result: "again" }));
    if (result !== "out") return door.show("no", texts.sale_not_undone, [name], () => undo(sale, name));
    keep(sold().filter((each) => each.sale.scan_id !== sale.scan_id));
    return door.show("look", texts.sale_undone, [name]);
  }

  function askBack({ sale, label }) {
    const yes = button(texts.sale_undo, () => {
      part("selling").close();
      undo(sale, label);
    });
    part("sale").replaceChildren(element("h2", label), yes);
    yes.focus();
  }

  async function offer() {
    const box = part("sale");
    box.replaceChildren(element("p", texts.loading));
    part("selling").showModal();
    let event;
    try {
      event = await door.renew();
    } catch {
      box.replaceChildren(element("p", texts.sale_offline));
      return;
    }
    // A ticket for another day would be sold, and turned away.
    const here = event.sale.filter((each) => door.admits(each.key));
    const offers = (here.length ? here : event.sale).map((each) => {
      const price = each.price_minor ? door.amount(each.price_minor, each.currency) : texts.free;
      const label = `${event.categories[each.key]} · ${price}`;
      const text = each.free > 0 ? label : fill(texts.full, { label });
      const made = button(text, () => confirm(each, event), "button plain");
      made.disabled = each.free <= 0;
      return made;
    });
    const last = sold().reverse().map((each) => button(each.label, () => askBack(each), "button plain"));
    box.replaceChildren(...offers, ...(last.length ? [element("p", texts.last_sales), ...last] : []));
    offers[0]?.focus();
  }

  function confirm(each, { cash, online, categories }) {
    const label = element("label", texts.name);
    const name = document.createElement("input");
    name.maxLength = 200;
    name.autocomplete = "off";
    label.append(name);
    const sale = { ...door.begin(each.key), count: 1 };
    const ways = [];
    const add = (text, paid) => {
      const sell = button("", async () => {
        for (const one of [...ways, less, more]) one.disabled = true;
        try {
          const answer = await door.ask("sales", { ...sale, paid, name: name.value.trim() });
          part("selling").close();
          if (answer.result !== "in") {
            door.refuse(answer.result, null, answer);
            return;
          }
          const label = `${door.clock(new Date().toISOString())} · ${sale.count} × ${categories[each.key]}`;
          keep([...sold(), { sale, label }]);
          const back = () => undo(sale, answer.ticket.name);
          if (answer.ticket.due_minor && online) door.payByPhone(answer.ticket, back);
          else door.welcome(Array(sale.count).fill(answer.ticket), back);
        } catch {
          sell.disabled = false; // the same sale again counts once
          sell.textContent = texts.again;
        }
      });
      sell.dataset.text = text;
      ways.push(sell);
    };
    const costs = each.seats.some((seat) => seat.price_minor);
    if (costs && cash) add(texts.paid, true);
    if (costs && online) add(texts.by_phone, false);
    if (!ways.length) add(texts.register, false);
    // People who come together are one sale.
    const count = element("strong", "");
    const change = (by) => {
      sale.count += by;
      count.textContent = sale.count;
      less.disabled = sale.count <= 1;
      more.disabled = sale.count >= each.seats.length;
      const seats = each.seats.slice(0, sale.count);
      sale.steps = seats.map((seat) => seat.key);
      const amount = door.amount(seats.reduce((sum, seat) => sum + seat.price_minor, 0), each.currency);
      for (const one of ways) one.textContent = fill(one.dataset.text, { amount });
    };
    const less = button("−", () => change(-1), "button plain");
    const more = button("+", () => change(1), "button plain");
    less.ariaLabel = texts.one_less;
    more.ariaLabel = texts.one_more;
    const row = element("div", "", "count-row");
    row.append(less, count, more);
    change(0);
    part("sale").replaceChildren(element("h2", categories[each.key]), row, label, ...ways);
    ways[0].focus();
  }

  part("sell").addEventListener("click", offer);
  part("cancel").addEventListener("click", () => part("selling").close());
}

// How many tickets of each kind, and what is asked about each of them.

const ticketOf = (seat) => (seat.querySelector("[name$='.category']") || form.elements.namedItem("s0.category")).value;
const kindOf = (ticket) => document.querySelector(`#left [data-ticket="${ticket}"]`)?.dataset;
const counts = [...document.querySelectorAll("#left [type=number]")];
const seatsNow = () => [...form.querySelectorAll("fieldset.seat")];
const spare = []; // what was typed for tickets that were taken away, in case they come back

function number(seat, index) {
  for (const each of seat.querySelectorAll("*")) {
    for (const name of ["id", "name", "for", "value", "aria-describedby"]) {
      const value = each.getAttribute(name);
      if (value && (name !== "value" || each.name === "redraw")) each.setAttribute(name, value.replace(/\bs(\d+|NEW)\./g, `s${index}.`));
    }
  }
}

// The price step of each ticket with so many free seats, as `seats_across_steps` has it on the server.
function acrossSteps(tickets, free) {
  const left = { ...free };
  return tickets.map((ticket) => {
    const steps = JSON.parse(kindOf(ticket)?.steps || "[]");
    const [step] = steps.find(([, pools]) => pools.every((pool) => left[pool] > 0)) || [ticket];
    for (const pool of kindOf(step)?.takes.split(" ") || []) left[pool] -= 1;
    return step;
  });
}

// As many seats as tickets are chosen. They keep what was typed, if need be with another ticket, as on the server.
function fitSeats() {
  const tickets = counts.flatMap((count) => Array(Number(count.value) || 0).fill(count.name.slice(2)));
  const left = acrossSteps(tickets, JSON.parse(document.getElementById("left").dataset.free));
  const seats = seatsNow().map((seat) => {
    const at = left.indexOf(ticketOf(seat));
    return { seat, ticket: at < 0 ? "" : left.splice(at, 1)[0] };
  });
  for (const each of seats) each.ticket ||= left.shift() || "";
  const last = seats.findLast((each) => each.ticket);
  if (!seats[0].ticket && last) [seats[0].ticket, last.ticket] = [last.ticket, ""];
  for (const { seat, ticket } of seats) {
    if (ticket || seat === seats[0].seat) seat.querySelector("[name$='.category']").value = ticket;
    else spare.push(seat) && seat.remove();
  }
  const others = document.getElementById("others");
  for (const ticket of left) {
    const seat = spare.pop() || document.getElementById("another").content.firstElementChild.cloneNode(true);
    others.append(seat);
    number(seat, seatsNow().length - 1);
    seat.querySelector("[name$='.category']").value = ticket;
  }
  seatsNow().forEach(number);
}

function setCount(count, value) {
  count.value = Math.min(Math.max(value, 0), Number(count.max));
  fitCounts(count);
}

// No more tickets at once than are allowed: the buttons say so, and what is typed is cut.
function fitCounts(changed) {
  const sum = () => counts.reduce((all, count) => all + (Number(count.value) || 0), 0);
  const most = Number(counts[0].max);
  if (changed && sum() > most) changed.value = Math.max(0, Number(changed.value) - sum() + most);
  for (const count of counts) {
    const [less, more] = count.parentElement.querySelectorAll("button");
    less.disabled = !Number(count.value);
    more.disabled = sum() >= most;
  }
  if (changed) follow();
}

function countTickets() {
  if (!counts.length || !form) return;
  for (const count of counts) {
    for (const button of count.parentElement.querySelectorAll("button")) {
      button.hidden = false;
      button.addEventListener("click", () => {
        setCount(count, Number(count.value) + Number(button.dataset.step));
        keep();
      });
    }
    count.addEventListener("change", () => setCount(count, Math.trunc(Number(count.value)) || 0));
  }
  fitCounts();
}

// The same answers and free add-ons as for the first ticket. What costs money is chosen for each of them.
function copyFirst(seat) {
  const index = seatsNow().indexOf(seat);
  for (const input of seat.querySelectorAll("input, select, textarea")) {
    const from = document.getElementById(input.id.replace(`s${index}.`, "s0."));
    if (!from || from === input || /\.(attendee|email|later)$|\.price\./.test(input.name)) continue;
    if (Number(input.dataset.full)) continue;
    if (["checkbox", "radio"].includes(input.type)) input.checked = from.checked;
    else if (input.type !== "hidden") input.value = from.value;
  }
  for (const details of seat.querySelectorAll("details")) details.open = true;
  follow();
}

// The add-ons that are chosen for a seat.
function addonsOf(seat) {
  const chosen = [...seat.querySelectorAll(".addons input:checked:enabled")];
  return chosen.map((input) => input.value).filter(Boolean).sort();
}

// What goes with the chosen ticket: its add-ons, and the questions of both.
function showFitting(seat) {
  const ticket = ticketOf(seat);
  for (const item of seat.querySelectorAll("[data-with]")) {
    const input = item.querySelector("input");
    item.hidden = !ticket || !item.dataset.with.split(" ").includes(ticket);
    input.disabled = item.hidden || "gone" in input.dataset;
  }
  for (const group of seat.querySelectorAll(".addons")) {
    const items = [...group.querySelectorAll(".check")].filter((item) => item.querySelector("input").value);
    group.hidden = items.every((item) => item.hidden);
    if (!group.querySelector("input:checked:enabled")) {
      const none = group.querySelector("input[value='']");
      if (none) none.checked = true;
    }
  }
  const chosen = [ticket, ...addonsOf(seat)];
  for (const question of seat.querySelectorAll("[data-asked]")) {
    question.hidden = !question.dataset.asked.split(" ").some((key) => chosen.includes(key));
    for (const input of question.querySelectorAll("input, select, textarea")) input.disabled = question.hidden;
  }
  const drawn = seat.querySelector("[name$='.drawn']");
  if (drawn) drawn.value = chosen.join(" ");
  const later = seat.querySelector("[name$='.later']");
  if (later) seat.querySelector(".theirs").hidden = later.checked;
  const title = kindOf(ticket)?.title || "";
  const index = seatsNow().indexOf(seat);
  seat.querySelector("legend").textContent = seatsNow().length > 1 ? `${fill(form.dataset.nth, { number: index + 1 })} · ${title}` : title;
  seat.hidden = false;
  seat.hidden = !ticket || [...seat.querySelectorAll("label")].every((label) => label.closest("[hidden]"));
}

// The check-in page: scans, search and cash. Without a network it decides with the list on this device, and
// tells the server later.
"use strict";

import { setUpCamera } from "./door_camera.js";
import { button, element, fill } from "./door_elements.js";
import { countedTitles, seatsLabel } from "./door_labels.js";
import { readScan, seatOf, slotsOn, TicketList } from "./door_list.js";
import { sound } from "./door_sound.js";
import { openStore } from "./door_store.js";
import { money } from "./money.js";
import { folded } from "./names.js";

const POLL_MS = 1000;
const SCAN_MS = 2500; // after this time a scan is decided here
const LIST_MS = 8000;
const AWAY_MS = 24 * 3600 * 1000;
const AT_ONCE = 50;
const GREEN_MS = 4000;
const SAVE_MS = 5000;
const ASK_AFTER_MS = 300; // of rest while somebody types
const GONE = [401, 403, 404, 410];

const page = document.querySelector("[data-door]");
let door = JSON.parse(page.dataset.door);
const { texts } = door;
const base = location.pathname.replace(/\/$/, "");
const part = (name) => page.querySelector(`[data-part="${name}"]`);
const input = part("input");
const result = part("result");

let store = null;
let stock = new TicketList(); // as the server has it
let list = stock; // what this page decides with: a copy while somebody practises
let hints = {}; // what tells people with the same name apart, by seat
let gone = {}; // names of people without a valid ticket whose registration was found
let paying = null; // the ticket whose guest pays by phone now
let chosen = null; // the check-in list; null without any
let online = true;
let waiting = 0;
let saved = 0;
let contact = Date.now();
let last = null; // what "Undo" does
let hide = 0;
let asking = 0;

const PRACTICE = `door-practice-${door.event}`;
const copied = () => new TicketList(structuredClone(stock.stored()));
const practising = () => list !== stock;
const amount = (minor, currency) =>
  money(minor, currency, door.decimals?.[currency] ?? 2, door.locale ?? door.language);
const written = (time, style) =>
  new Intl.DateTimeFormat(door.locale ?? door.language, { ...style, timeZone: door.time_zone }).format(
    new Date(time),
  );
const clock = (time) => (time ? written(time, { timeStyle: "short" }) : "");

// When somebody came in; with the day, unless that is today.
function cameIn(time, by = "") {
  const isToday = !time || written(time, {}) === written(Date.now(), {});
  const day = isToday ? "" : written(time, { weekday: "long", day: "numeric", month: "long" });
  const when = fill(isToday ? texts.used_at : texts.used_on, { day, time: clock(time) });
  return by ? fill(texts.used_by, { when, by }) : when;
}

// In the order in which they are made: what waits for the network is sent in that order.
let made = 0;
function newId() {
  made = Math.max(made + 1, Date.now());
  return `${door.device}/${made.toString(36)}${Math.random().toString(36).slice(2, 8)}`;
}

class Offline extends Error {}

// Go on without the server. Other errors are none of the network.
function alone(error) {
  if (!(error instanceof Offline)) throw error;
  if (!practising()) online = false;
}

// Ask the server; `Offline` if it does not answer in time.
async function ask(path, body, patience) {
  const options = { signal: AbortSignal.timeout(patience), headers: { accept: "application/json" } };
  if (body) {
    options.method = "POST";
    options.body = JSON.stringify(body);
    options.headers["content-type"] = "application/json";
    options.headers["x-door"] = door.csrf;
  }
  let answer;
  let told = { results: [], result: "unknown" };
  try {
    answer = await fetch(`${base}/${path}`, options);
    if (answer.ok) told = await answer.json();
  } catch {
    throw new Offline(); // also when an answer breaks off
  }
  if (GONE.includes(answer.status) && answer.headers.get("x-door") === "closed") {
    await close();
    throw new Offline();
  }
  if (answer.status >= 500 || answer.status === 429) throw new Offline();
  contact = Date.now();
  return told;
}

// -- what is shown ---------------------------------------------------------------------------------

// The whole screen says whether somebody may come in. The next scan replaces it.
// `owing`: a ticket that is still to be paid. `more`: other buttons than "Next" and those to pay.
function show(kind, title, lines, undo = null, owing = null, more = []) {
  clearTimeout(hide);
  last = undo;
  paying = null;
  const ways = [...more, ...(owing ? waysToPay(owing) : [])];
  part("money").replaceChildren(...ways);
  part("money").hidden = !ways.length;
  part("practising").hidden = !practising();
  result.className = `result ${kind}`;
  part("title").textContent = title;
  part("lines").replaceChildren(
    ...lines.filter(Boolean).map((line, index) => element("p", line, index ? "" : "guest")),
  );
  part("undo").hidden = !undo;
  part("next").textContent = texts.next;
  result.hidden = false;
  sound(kind);
  if (kind === "yes" && !more.length) hide = setTimeout(() => (result.hidden = true), GREEN_MS);
}

// Empty the field. Not when a result disappears by itself: a scanner may be typing the next code.
function clear() {
  input.value = "";
  part("found").replaceChildren();
  part("found").dataset.drawn = "";
  part("nobody").hidden = true;
}

function next() {
  clearTimeout(hide);
  result.hidden = true;
  paying = null;
  clear();
  input.focus({ preventScroll: true });
}

function draw() {
  const { inside, expected } = list.counts(chosen, isForRoom);
  part("count").textContent = list.complete ? fill(texts.count, { count: inside, expected }) : texts.loading;
  const state = online
    ? (waiting ? fill(texts.sending, { count: waiting }) : texts.online)
    : fill(texts.offline, { waiting });
  part("state").textContent = state;
  part("state").classList.toggle("away", !online);
}

// The slots with these keys, each with its row and times.
const slotsOf = (keys) =>
  keys.flatMap((key) => {
    const [name, number] = key.split("/");
    const row = door.rows?.[name];
    const position = number <= row?.numbering?.length ? row.numbering.indexOf(Number(number)) : number - 1;
    const starts = row?.starts_ms +
      (row?.offsets?.length ? row.offsets[position] * 60_000 : position * row?.length_ms);
    return row ? [{ ...row, starts, ends: starts + row.length_ms }] : [];
  });

const groupSize = (ticket) => door.group_sizes?.[ticket.category] ?? 1;
const isForRoom = (ticket) => !door.online_categories?.includes(ticket.category);
const typeTitle = (key) => door.categories[key] ?? key;
const slotTitles = (keys) => slotsOf(keys).map(({ title, starts }) => `${title} ${clock(starts)}`);

// An add-on with a slot is named after the slot, and only at a door for that slot.
function addonTitles(ticket) {
  const timed = slotsOf(ticket.addon_slots ?? []).flatMap((slot) => slot.categories);
  const untimed = (ticket.addons ?? []).filter((key) => !timed.includes(key));
  return [
    ...untimed.map(typeTitle),
    ...slotTitles(slotsOn(ticket, chosen).filter((key) => key !== ticket.slot)),
  ];
}

// "Table 3, seats 1–8 · Table for 8 + 2 × Dinner"
function described(...tickets) {
  const types = countedTitles(tickets, (ticket) => typeTitle(ticket.category), groupSize);
  const entries = slotTitles(
    tickets.flatMap((ticket) => slotsOn(ticket, chosen).filter((key) => key === ticket.slot)),
  );
  const bought = [...types, ...new Set(entries), ...countedTitles(tickets.flatMap(addonTitles))];
  return [seatsLabel(tickets, texts), bought.join(" + ")].filter(Boolean).join(" · ");
}

// A warning if none of the ticket's slots at this door is now.
function offTime(ticket) {
  const slots = slotsOf(slotsOn(ticket, chosen?.is_row ? chosen : null));
  const coming = slots.filter(({ ends }) => Date.now() < ends);
  if (!slots.length || coming.some(({ starts }) => starts - door.early_ms <= Date.now())) return "";
  return coming.length ? texts.early : texts.late;
}

// A warning if the tickets' types require answers that nobody gave.
function unanswered(tickets) {
  const keys = new Set(tickets.flatMap((ticket) => ticket.unanswered ?? []));
  const questions = [...keys].map((key) => door.questions?.[key]).filter(Boolean).join(", ");
  return questions && fill(texts.unanswered, { questions });
}

// What a ticket's registration owes, and for how many tickets that is.
function owed(ticket, minor = ticket.due_minor) {
  const count = list.together(ticket);
  return fill(count > 1 ? texts.due_all : texts.due, { amount: amount(minor, ticket.currency), count });
}

// Buttons for the rest of the ticket's group and of its order, as far as anybody is missing.
function admitRest(ticket) {
  const ofOrder = list.restOfOrder(ticket, chosen, new Date()).filter(isForRoom);
  const ofGroup = ofOrder.filter(({ group }) => group && group === ticket.group);
  const admit = (label, rest) => button(fill(label, { count: rest.length }), () => decideAll(rest, false));
  return [
    ...(ofGroup.length ? [admit(texts.rest_of_group, ofGroup)] : []),
    ...(ofOrder.length > ofGroup.length ? [admit(texts.rest_of_order, ofOrder)] : []),
  ];
}

function welcome(tickets, undo = () => decideAll(tickets, true), payment = "") {
  const due = Math.max(0, ...tickets.map((ticket) => ticket.due_minor ?? 0));
  const names = tickets.map((ticket) => ticket.name || texts.erased);
  const lines = [[...new Set(names)].join(", "), described(...tickets)];
  if (payment) lines.push(payment);
  if (due) lines.push(owed(tickets[0], due));
  const notForRoom = !tickets.every(isForRoom) && texts.online_ticket;
  const warnings = [notForRoom, due && texts.pay, tickets.map(offTime).find(Boolean), unanswered(tickets)];
  const [warning, ...more] = warnings.filter(Boolean);
  const owing = due ? tickets[0] : null;
  const title = warning ?? texts.welcome;
  show(warning ? "look" : "yes", title, [...lines, ...more], undo, owing, admitRest(tickets[0]));
}

function refuse(reason, ticket, more = {}) {
  // The ticket has its new holder's name, but the code is the giver's.
  if (reason === "transferred" && ticket?.passed_on) return refuse("passed_on");
  const text = texts.refused[reason] ?? texts.refused.unknown;
  const entry = ticket ? list.entries(ticket, chosen) : {};
  const used = reason === "used" && cameIn(more.time || entry.time, more.by);
  // A code with a wrong letter is nobody's, and the ticket of another event has a number of its own.
  const named = ticket?.name && !["unreadable", "other_event"].includes(reason)
    ? [ticket.name, described(ticket)]
    : [];
  const owing = reason === "unpaid" && ticket?.due_minor ? ticket : null;
  const due = owing && owed(ticket);
  const ways = used && ticket ? admitRest(ticket) : [];
  // In a series, the ticket may be right, and the phone still on an earlier date.
  const dates = part("dates");
  if (reason === "other_event" && dates) ways.push(button(dates.textContent, () => dates.click()));
  const kind = reason === "lost" ? "look" : "no"; // the ticket of a lost order is genuine
  show(kind, text.title, [...named, used || fill(text.text ?? "", more), due], null, owing, ways);
}

// -- scans -----------------------------------------------------------------------------------------

async function scanned(text) {
  const scan = readScan(text);
  if (!scan) return refuse("unreadable");
  if (scan.event && scan.event !== door.short) return decide({ ticket: scan.ticket, foreign: text }, null);
  const ticket = crypto.subtle && list.key ? await list.find(scan.ticket) : null;
  return decide({ ticket: scan.ticket }, ticket);
}

// The server's answers to scans. Whoever practises asks nobody.
async function tell(scans) {
  if (practising()) throw new Offline();
  return (await ask("scans", { scans }, SCAN_MS)).results;
}

// Check one ticket in: the server decides, or this device if there is no answer.
async function decide(what, ticket) {
  const scan = {
    scan_id: newId(),
    list: chosen?.key ?? null,
    scanned_at: new Date().toISOString(),
    undo: false,
  };
  const code = what.foreign ?? what.ticket;
  const sent = code ? { ...scan, ticket: code } : { ...scan, seat: ticket.seat, holder: ticket.holder };
  try {
    const [answer = { result: "unknown" }] = await tell([sent]);
    if (answer.result === "again") throw new Offline();
    online = true;
    const known = what.foreign ? null : list.tickets.get(ticket?.seat ?? seatOf(what.ticket));
    if (answer.result !== "in") return refuse(answer.result, known ?? ticket, answer);
    const fresh = { ...known, ...answer.ticket };
    list.note(fresh, chosen, new Date(), false);
    return welcome([fresh]);
  } catch (error) {
    alone(error);
    return decideHere(scan, what, ticket);
  } finally {
    draw();
  }
}

async function decideHere(scan, what, ticket) {
  if (what.foreign) return refuse("other_event");
  if (!ticket) return refuse("offline");
  const refusal = list.refusal(ticket, chosen, new Date());
  if (refusal) return refuse(refusal, ticket);
  await enqueue(scan, ticket);
  return welcome([ticket]);
}

async function enqueue(scan, ticket) {
  const { seat, holder, registration } = ticket;
  if (!scan.cash_minor) list.note(ticket, chosen, new Date(scan.scanned_at), scan.undo);
  if (practising()) return;
  await store?.enqueue({ ...scan, seat, holder, registration, offline: true });
  waiting += 1;
  await save();
}

// Check several tickets of a registration in, or take check-ins back. `payment` says what let them in, and
// `before` takes that back.
async function decideAll(tickets, undo, payment = "", before = null) {
  const scans = tickets.map((ticket) => ({
    scan_id: newId(),
    list: chosen?.key ?? null,
    scanned_at: new Date().toISOString(),
    undo,
    seat: ticket.seat,
    holder: ticket.holder,
  }));
  let results;
  try {
    results = await tell(scans);
  } catch (error) {
    alone(error);
    results = [];
  }
  const done = [];
  for (const [index, ticket] of tickets.entries()) {
    const answer = results[index];
    if (answer && !["in", "out", "again"].includes(answer.result)) {
      refuse(answer.result, ticket, answer);
      continue;
    }
    if (!answer || answer.result === "again") {
      const refusal = undo ? "" : list.refusal(ticket, chosen, new Date());
      if (refusal) {
        refuse(refusal, ticket);
        continue;
      }
      await enqueue(scans[index], ticket);
    } else {
      list.note(ticket, chosen, new Date(), undo);
    }
    done.push(ticket);
  }
  clear();
  if (undo && done.length) show("look", texts.undone, [done.map((ticket) => ticket.name).join(", ")]);
  else if (done.length) welcome(done, () => decideAll(done, true).then(before), payment);
  draw();
}

// -- money -----------------------------------------------------------------------------------------

function openBoxOffice(path = "") {
  if (!online) return show("no", texts.sale_offline, []);
  location.assign(`${base}/box-office${path}${chosen ? `?list=${encodeURIComponent(chosen.key)}` : ""}`);
}

// Buttons for the ways in which a guest can pay here.
function waysToPay(owing) {
  const ticket = { ...owing }; // as it was before the payment
  const due = amount(ticket.due_minor, ticket.currency);
  const ways = [];
  const all = ticket.dates_due_minor ?? 0;
  const whole = ticket.whole && all > ticket.due_minor; // a course is paid as a whole, as it was sold
  const look = whole ? "button plain" : "button";
  if (door.cash) {
    ways.push(
      button(fill(texts.cash, { amount: due }), () => takeCash(ticket, ticket.due_minor, false), look),
    );
  }
  if (door.cash && all > ticket.due_minor) {
    const text = fill(texts.cash_dates, { amount: amount(all, ticket.currency) });
    const pay = button(text, () => takeCash(ticket, all, false, true), whole ? "button" : "button plain");
    if (whole) ways.unshift(pay);
    else ways.push(pay);
  }
  if (door.terminal && online && !practising() && !paying) {
    ways.push(button(texts.by_card, () => openBoxOffice(`/sales/${ticket.registration}`), "button plain"));
  }
  const byPhone = door.online && online && !practising() && !paying;
  if (byPhone) ways.push(button(texts.by_phone, () => payByPhone(ticket), "button plain"));
  return ways;
}

// Record cash with one tap, or take that back. Without a network it is kept and sent later.
// `dates`: it is for all dates that the guest booked together.
async function takeCash(ticket, minor, undo, dates = false) {
  const { registration, currency, seat } = ticket;
  const scan = {
    scan_id: newId(),
    list: chosen?.key ?? null,
    scanned_at: new Date().toISOString(),
    undo,
    registration,
    cash_minor: minor,
    all_dates: dates,
  };
  const own = dates ? ticket.due_minor : minor;
  const [both, bothCash] = dates ? (undo ? [minor, 0] : [0, minor]) : [0, 0];
  for (const each of part("money").children) each.disabled = true;
  try {
    const [answer = { result: "unknown" }] = await tell([scan]);
    if (answer.result === "again") throw new Offline();
    if (!["paid", "unpaid"].includes(answer.result)) return refuse(answer.result, ticket);
    list.owe(registration, answer.ticket.due_minor, undo ? 0 : own, both, bothCash);
  } catch (error) {
    alone(error);
    list.owe(registration, undo ? own : 0, undo ? 0 : own, both, bothCash);
    await enqueue(scan, ticket);
  } finally {
    draw();
  }
  const now = list.tickets.get(seat) ?? ticket;
  if (undo) return show("look", texts.not_paid, [ticket.name, owed(now), presence(now)], null, now);
  const said = fill(texts.cash, { amount: amount(minor, currency) });
  return paid(ticket, said, () => takeCash(ticket, minor, true, dates));
}

// Cash can be taken back as long as no other payment came after it. A tap alone is not enough then.
function askBack(ticket, minor, dates) {
  const said = fill(dates ? texts.cash_dates : texts.cash, { amount: amount(minor, ticket.currency) });
  const yes = button(texts.take_back_yes, () => takeCash(ticket, minor, true, dates));
  const lines = [ticket.name, said, texts.take_back_text];
  show("look", texts.take_back_ask, lines, null, null, [yes]);
  part("next").textContent = texts.cancel;
}

// Whether somebody is in already, in words.
function presence(ticket) {
  const { times, time } = list.entries(ticket, chosen);
  return times > 0 ? cameIn(time) : texts.not_in;
}

// The guest scans a code with their phone. `follow` hears when it is paid.
function payByPhone(ticket) {
  show("look", texts.scan_to_pay, [ticket.name, owed(ticket)]);
  const code = document.createElement("img");
  code.src = `${base}/payers/${ticket.registration}`;
  code.alt = texts.by_phone;
  paying = ticket;
  part("money").replaceChildren(code, element("p", texts.scan_wait), ...waysToPay(ticket));
  part("money").hidden = false;
}

// Whoever waited at the door for their payment comes in at once. Others may have paid before they come in: that
// looks and sounds different from a welcome.
function paid(ticket, payment, undo) {
  const now = list.tickets.get(ticket.seat) ?? ticket;
  const lines = [now.name, payment];
  if (ticket.status === "unpaid" && now.status === "valid") return decideAll([now], false, payment, undo);
  if (list.entries(now, chosen).times > 0) return show("yes", texts.welcome, lines, undo);
  const comesAlong = (each) => each.seat === now.seat || !(each.separate || now.separate);
  const open = list.of([now.registration]).flat().filter(comesAlong)
    .filter((each) => !list.refusal(each, chosen, new Date()));
  const enter = open.length > 1 ? fill(texts.all, { count: open.length }) : texts.check;
  const ways = open.length ? [button(enter, () => decideAll(open, false))] : [];
  return show("paid", texts.is_paid, lines, undo, null, ways);
}

// -- search ----------------------------------------------------------------------------------------

function search() {
  const text = input.value.trim();
  gone = {};
  let found = text.length < 2 || readScan(text) ? [] : list.search(text);
  // Who bought a ticket here without a name is a guest in the event's language.
  if (!found.length && text.length > 2 && folded(texts.nameless).startsWith(folded(text))) {
    found = list.search(door.nameless);
  }
  clearTimeout(asking);
  if (!found.length && text.length > 2 && !readScan(text)) {
    asking = setTimeout(() => findAddress(text), ASK_AFTER_MS);
  }
  drawFound(text, withBuyers(text, found));
}

// Add the orders whose buyer has this name, although no ticket has.
function withBuyers(text, found) {
  const bought = text.length < 2 || readScan(text) ? [] : list.search(text, "buyer");
  return list.of([...found, ...bought].map(([ticket]) => ticket.registration));
}

// Addresses are not on this device, so the server looks for them.
async function findAddress(text) {
  try {
    const answer = await ask("find", { text }, LIST_MS);
    if (!answer.registrations.length || input.value.trim() !== text) return;
    gone = answer.gone ?? {};
    drawFound(text, withBuyers(text, list.of(answer.registrations)));
  } catch {
    // without a network, people are found by name
  }
}

// People with the same name are told apart by their addresses, which are not on this device either.
async function tellApart(text, found) {
  const owners = new Map();
  for (const tickets of found) {
    for (const { name = "", registration } of tickets) {
      owners.set(folded(name), (owners.get(folded(name)) ?? new Set()).add(registration));
    }
  }
  const same = new Set([...owners.values()].filter((each) => each.size > 1).flatMap((each) => [...each]));
  const unknown = found.filter(([{ registration, seat }]) => same.has(registration) && !(seat in hints));
  if (!unknown.length) return;
  try {
    const { seats } = await ask(
      "namesakes",
      { registrations: unknown.map(([each]) => each.registration) },
      LIST_MS,
    );
    hints = { ...hints, ...seats };
    if (seats && input.value.trim() === text) drawFound(text, found);
  } catch {
    // without a network, the other tickets of the registration help
  }
}

function drawFound(text, found) {
  // Drawn again only after a change: else a tap could miss its button.
  const now = new Date();
  const states = found.map((tickets) =>
    tickets.map((ticket) => [ticket.seat, list.refusal(ticket, chosen, now)])
  );
  const more = found.flat().map((ticket) => [hints[ticket.seat], ticket.due_minor, ticket.cash_minor]);
  // Somebody is found by a name that no ticket has: say what became of theirs.
  const notes = Object.values(gone).map((name) => fill(texts.no_ticket, { name }));
  const drawn = JSON.stringify([chosen?.key, states, more, notes]);
  if (drawn !== part("found").dataset.drawn) {
    part("found").replaceChildren(...notes.map((note) => element("li", note)), ...found.map(row));
    tellApart(text, found);
  }
  part("found").dataset.drawn = drawn;
  part("nobody").hidden = text.length < 2 || notes.length + found.length > 0 || Boolean(readScan(text)) ||
    /^(https?:|t1)/i.test(text);
}

function row(tickets) {
  const made = document.createElement("li");
  const open = tickets.filter((ticket) => !ticket.separate && !list.refusal(ticket, chosen, new Date()));
  const admitAll = button(fill(texts.all, { count: open.length }), () => decideAll(open, false));
  const { buyer } = tickets.find((ticket) => ticket.buyer) ?? {};
  if (buyer) made.append(element("p", fill(texts.bought_by, { name: buyer }), "quiet"));
  // Groups are named once. Their members may arrive one by one.
  const members = tickets.filter((ticket) => groupSize(ticket) > 1);
  if (members.length) made.append(element("strong", described(...members)));
  if (open.length > 1 && members.length) made.append(admitAll);
  for (const ticket of tickets) {
    const details = members.includes(ticket)
      ? [seatsLabel([ticket], texts), ...addonTitles(ticket)].filter(Boolean).join(" · ")
      : described(ticket);
    const line = element("div", "", "admission");
    const about = element("div", "");
    about.append(element("strong", ticket.name || texts.erased), element("span", details));
    if (hints[ticket.seat]) about.append(element("span", hints[ticket.seat]));
    const refusal = list.refusal(ticket, chosen, new Date());
    if (refusal === "used") {
      about.append(element("span", cameIn(list.entries(ticket, chosen).time)));
      line.append(about, button(texts.undo, () => decideAll([ticket], true), "button plain"));
    } else if (refusal) {
      about.append(element("span", texts.refused[refusal].title));
      line.append(about);
    } else {
      line.append(about, button(texts.check, () => decideAll([ticket], false)));
    }
    made.append(line);
  }
  if (open.length > 1 && !members.length) made.append(admitAll);
  const owing = tickets.find((ticket) => ticket.due_minor && ["valid", "unpaid"].includes(ticket.status));
  if (owing && (door.cash || door.terminal || door.online)) {
    const due = owed(owing);
    made.append(
      button(due, () => show("look", due, [owing.name, described(owing)], null, owing), "button plain"),
    );
  }
  const cash = tickets.find((ticket) => ticket.cash_minor);
  if (cash) {
    const all = cash.dates_cash_minor ?? 0;
    const ways = all ? [[texts.take_back_dates, all, true]] : [];
    for (const [text, minor, dates] of [...ways, [texts.take_back, cash.cash_minor, false]]) {
      const taken = fill(text, { amount: amount(minor, cash.currency) });
      made.append(button(taken, () => askBack({ ...cash }, minor, dates), "button plain"));
    }
  }
  return made;
}

// -- the list, and what waits for the network ------------------------------------------------------

async function save() {
  saved = Date.now();
  await store?.write("list", { ...stock.stored(), contact, until: door.until_ms });
}

async function follow() {
  const page = await ask(
    `tickets?${new URLSearchParams(stock.cursor ? { cursor: stock.cursor } : {})}`,
    null,
    LIST_MS,
  );
  if (!page.tickets) {
    stock.cursor = ""; // it is from another time of the server: read the list again
    return true;
  }
  const version = page.version;
  stock.put(page);
  if (practising() && !list.complete) list = copied();
  if (version !== door.version) {
    door = { ...door, ...(await ask("settings", null, LIST_MS)) };
    chooseList();
  }
  const now = paying && stock.tickets.get(paying.seat);
  if (now && !now.due_minor) paid(paying, texts.by_phone_done, null);
  if (page.tickets.length && part("found").children.length + !part("nobody").hidden) search();
  if (page.tickets.length || Date.now() - saved > SAVE_MS * 12) await save();
  return page.complete;
}

async function send() {
  while (waiting && store) {
    const scans = (await store.queued()).slice(0, AT_ONCE);
    if (!scans.length) waiting = 0;
    if (!scans.length) return;
    const { results } = await ask("scans", { scans }, LIST_MS * 2);
    for (const answer of results) if (answer.result !== "again") await store.done(answer.scan_id);
    waiting = (await store.queued()).length;
    if (!results.length || results.some((answer) => answer.result === "again")) return;
  }
}

async function live() {
  let complete = false;
  try {
    await send();
    complete = await follow();
    online = true;
  } catch (error) {
    if (!(error instanceof Offline)) console.error(error);
    online = false;
    complete = true;
  }
  if (!online && (Date.now() - contact > AWAY_MS || Date.now() > door.until_ms)) await close();
  if (page.dataset.closed) return;
  draw();
  setTimeout(live, complete ? POLL_MS : 0);
}

// The link ended, or nobody answered for a day: the names go, and what was not sent yet stays.
async function close() {
  page.dataset.closed = "yes";
  stock = list = new TicketList();
  hints = {};
  await store?.forget();
  await globalThis.caches?.delete("veltrix-door");
  part("open").hidden = true;
  part("state").hidden = true;
  part("closed").hidden = false;
  part("unsent").textContent = waiting ? fill(texts.unsent, { count: waiting }) : "";
}

// -- start -----------------------------------------------------------------------------------------

// Whoever practises may do so before the doors open.
function choose(key) {
  chosen = door.lists.find((each) => each.key === key) ?? (door.has_entrance ? null : door.lists[0] ?? null);
  if (chosen && practising()) chosen = { ...chosen, opens_at: null, closes_at: null };
}

// Try everything out: this page decides alone, with a copy of the list, and tells nobody.
function practise(begins) {
  list = begins ? copied() : stock;
  if (begins) sessionStorage.setItem(PRACTICE, "yes"); // a page that is loaded again must not begin in earnest
  else sessionStorage.removeItem(PRACTICE);
  choose(chosen?.key);
  part("practice").hidden = !begins;
  for (const name of ["practise", "sell"]) part(name).hidden = begins;
  next();
  draw();
}

function chooseList() {
  const select = part("list");
  // The date decides which day it is, not the last visit.
  const remembered = localStorage.getItem(`door-list-${door.event}`);
  const key = select.value || door.lists.find((entry) => entry.key === remembered && !entry.is_day)?.key ||
    "";
  select.replaceChildren(...door.lists.map((each) => new Option(each.title, each.key)));
  if (door.has_entrance && door.lists.length) select.prepend(new Option(texts.entrance, ""));
  // Yesterday's list admits nobody.
  const current = door.lists.filter(({ closes_at }) => !closes_at || new Date(closes_at) > new Date());
  choose((current.find((each) => each.key === key) ?? (door.has_entrance ? null : current[0]))?.key ?? key);
  select.value = chosen?.key ?? "";
  part("lists").hidden = !door.lists.length;
}

// Phones darken after a while; browsers allow this only while the page is in front.
async function stayAwake() {
  if (document.visibilityState === "visible") await navigator.wakeLock?.request("screen").catch(() => {});
}

async function keepPage() {
  if (!("serviceWorker" in navigator)) return;
  await navigator.serviceWorker.register(page.dataset.page);
  const cache = await caches.open("veltrix-door");
  const loaded = performance.getEntriesByType("resource").map((each) => each.name);
  const assets = loaded.filter((url) => url.startsWith(location.origin) && url.includes("assets/"));
  const camera = new URL(page.dataset.stream, location.href);
  await cache.addAll([...new Set([location.origin + location.pathname, camera.href, ...assets])]);
  // The largest file comes last, so that the page is kept even if the network ends during its download.
  await cache.add(document.querySelector("[data-decoder]").dataset.path);
  page.dataset.kept = "yes";
}

async function start() {
  if (globalThis.indexedDB) store = await openStore(`door-${door.event}`).catch(() => null);
  const stored = await store?.read("list");
  if (stored && Date.now() - stored.contact < AWAY_MS && Date.now() < stored.until) {
    stock = list = new TicketList(stored);
    contact = stored.contact;
  } else if (stored) {
    await store.forget();
  }
  waiting = (await store?.queued())?.length ?? 0;
  chooseList();
  if (sessionStorage.getItem(PRACTICE)) practise(true);
  draw();
  part("insecure").hidden = globalThis.isSecureContext;
  part("camera").hidden = !globalThis.isSecureContext;
  setUpCamera(part, page.dataset.stream, scanned);
  part("list").addEventListener("change", () => {
    choose(part("list").value);
    localStorage.setItem(`door-list-${door.event}`, chosen?.key ?? "");
    search();
    draw();
    input.focus();
  });
  part("form").addEventListener("submit", (event) => {
    event.preventDefault();
    const text = input.value.trim();
    const found = part("found").querySelector("button");
    const address = text.includes("@"); // the server may still be looking for it
    if (readScan(text) || !(found || address)) {
      input.value = "";
      if (text) scanned(text);
    }
  });
  input.addEventListener("input", search);
  search(); // the helper may have typed while the page loaded
  document.addEventListener("visibilitychange", stayAwake);
  stayAwake();
  part("undo").addEventListener("click", () => last());
  part("practise").addEventListener("click", () => practise(true));
  part("real").addEventListener("click", () => practise(false));
  part("next").addEventListener("click", next);
  part("sell").addEventListener("click", (event) => {
    event.preventDefault();
    openBoxOffice();
  });
  // Scanners type into whatever has the focus.
  document.addEventListener("keydown", (event) => {
    const letter = event.key.length === 1 && event.key !== " " && !event.ctrlKey && !event.metaKey &&
      !event.altKey;
    if (letter && !event.target.closest("input, select, dialog")) input.focus();
  });
  const ticket = decodeURIComponent(location.hash.slice(1));
  if (ticket) {
    history.replaceState(null, "", location.pathname);
    scanned(ticket);
  }
  await live();
  page.dataset.ready = "yes";
  await keepPage().catch(() => {});
}

start();

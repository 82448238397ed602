// The tickets that a door keeps, and what it decides with them while there is no network.
"use strict";

import { folded, searchWords, sounding } from "./names.js";

const LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
const CODE = /(?:^|[^A-Z0-9])T[ ._-]*1((?:[ ._-]*[A-Z0-8]){23})(?![A-Z0-9])/; // as in formatting/codes.py
const LOOKALIKES = { 0: "O", 1: "I", 8: "B" };
const CODE_START = /^T1[A-Z2-7]{7,}$/;
const LINK = /\/t\/([a-z2-7]{26})\/(t1[a-z2-7]{23})/i;
const SEAT_LETTERS = 7; // 35 bits, of which 32 are the seat's number
const HASH_CHARS = 24;
const FOUND_MAX = 30;

// The text in capitals, without invisible, full-width and typographic characters.
const plain = (text) =>
  text.normalize("NFKC").replace(/\p{Default_Ignorable_Code_Point}/gu, "")
    .replace(/[\p{Dash}\u2043]/gu, "-").replace(/\s+/g, " ").toUpperCase();

// The ticket code in a scanned or typed text, and its event if the code is a link; null for other texts.
export function readScan(text) {
  const link = LINK.exec(plain(text));
  if (link) return { ticket: link[2].toUpperCase(), event: link[1].toUpperCase() };
  const letters = CODE.exec(plain(text))?.[1].replace(/[ ._-]/g, "").replace(
    /[018]/g,
    (digit) => LOOKALIKES[digit],
  );
  return letters ? { ticket: `T1${letters}`, event: "" } : null;
}

// The number of the seat in a ticket code, or in its first part; -1 if the text is none.
export function seatIn(text) {
  const code = plain(text).replace(/^.*:|[^\p{L}\p{N}]/gu, "");
  return CODE_START.test(code) ? seatOf(code) : -1;
}

// The number of the seat in a ticket code.
export function seatOf(ticket) {
  let number = 0;
  for (const letter of ticket.slice(2, 2 + SEAT_LETTERS)) number = number * 32 + LETTERS.indexOf(letter);
  return Math.floor(number / 8);
}

// The ticket's slots that a list is for. A list without rows is only for the ticket's own slot.
export function slotsOn(ticket, list) {
  const own = ticket.slot ? [ticket.slot] : [];
  if (!list?.rows) return own;
  return [...own, ...(ticket.addon_slots ?? [])].filter((slot) => list.rows.includes(slot.split("/")[0]));
}

export class TicketList {
  constructor(stored = {}) {
    this.tickets = new Map((stored.tickets ?? []).map((ticket) => [ticket.seat, ticket]));
    this.cursor = stored.cursor ?? "";
    this.key = stored.key ?? "";
    this.complete = stored.complete ?? false;
  }

  // What is kept on the device: no codes, addresses or answers.
  stored() {
    const { cursor, key, complete } = this;
    return { cursor, key, complete, tickets: [...this.tickets.values()] };
  }

  // Take an answer of the server.
  put(page) {
    this.key = page.key;
    if (page.next_cursor === null) {
      this.tickets.clear();
      this.cursor = "";
      this.complete = false;
      return;
    }
    for (const ticket of page.tickets) this.tickets.set(ticket.seat, ticket);
    this.cursor = page.next_cursor;
    this.complete = this.complete || page.complete;
  }

  // The ticket of a code; null if this device does not know it. Of a ticket that was passed on, the old code
  // has another hash.
  async find(code) {
    const ticket = this.tickets.get(seatOf(code));
    if (!ticket || !ticket.code) return ticket ?? null;
    const raw = Uint8Array.from(this.key.match(/../g), (pair) => parseInt(pair, 16));
    const key = await crypto.subtle.importKey("raw", raw, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
    const digest = new Uint8Array(await crypto.subtle.sign("HMAC", key, new TextEncoder().encode(code)));
    const hash = [...digest].map((byte) => byte.toString(16).padStart(2, "0")).join("");
    return hash.slice(0, HASH_CHARS) === ticket.code ? ticket : { ...ticket, status: "transferred" };
  }

  // How often a ticket came in on a list, and when last. Without lists, `list` is null.
  entries(ticket, list) {
    if (!list) return { times: ticket.checked_in_at ? 1 : 0, time: ticket.checked_in_at };
    return (ticket.check_ins ?? []).find((each) => each.list === list.key) ?? { times: 0, time: "" };
  }

  admits(ticket, list) {
    const places = [ticket.category, ...(ticket.addons ?? [])];
    const hasEnded = list?.is_day && ticket.kept_days && !ticket.kept_days.includes(list.key);
    const isForWhole = !list?.whole || (!ticket.slot && !hasEnded && list.whole.includes(ticket.category));
    if (!isForWhole && !slotsOn(ticket, list).length) return false;
    return !list || !list.categories.length || list.categories.some((key) => places.includes(key));
  }

  // Why a ticket cannot come in, as the server would decide with the same knowledge; "" if it can.
  refusal(ticket, list, now) {
    if (ticket.status !== "valid") return ticket.status;
    if (!this.admits(ticket, list)) return "not_on_list";
    const time = now.toISOString();
    if (list && ((list.opens_at && time < list.opens_at) || (list.closes_at && time >= list.closes_at))) {
      return "list_not_open";
    }
    const most = list?.is_row ? slotsOn(ticket, list).length : list?.times ?? 1;
    return most && this.entries(ticket, list).times >= most ? "used" : "";
  }

  // Note a check-in or its undo before the server's list has it.
  note(ticket, list, now, undo) {
    const known = this.tickets.get(ticket.seat);
    if (!known) return;
    const before = this.entries(known, list);
    const time = now.toISOString();
    if (list) {
      const others = (known.check_ins ?? []).filter((each) => each.list !== list.key);
      const times = before.times + (undo ? -1 : 1);
      known.check_ins = times > 0 ? [...others, { list: list.key, times, time }] : others;
      known.checked_in_at = known.check_ins.length ? known.checked_in_at || time : "";
    } else {
      known.checked_in_at = undo ? "" : time;
    }
  }

  // Note what a registration still owes, and what it paid in cash last. Money confirms what was only held until
  // then. `dates`: what is owed for all dates that were booked together, and `datesCash` the cash for them.
  owe(registration, due, cash, dates = 0, datesCash = 0) {
    for (const ticket of this.tickets.values()) {
      if (ticket.registration !== registration) continue;
      ticket.due_minor = due;
      ticket.cash_minor = cash;
      ticket.dates_due_minor = dates;
      ticket.dates_cash_minor = datesCash;
      if (!due && ticket.status === "unpaid") ticket.status = "valid";
    }
  }

  // How many tickets the registration of this one has. This device may not know it yet.
  together({ registration }) {
    const has = (each) => each.registration === registration && ["valid", "unpaid"].includes(each.status);
    return [...this.tickets.values()].filter(has).length;
  }

  // The other tickets of a ticket's order that may come in, and have not yet. A ticket that was passed on
  // is its holder's alone.
  restOfOrder({ registration, seat, separate }, list, now) {
    if (separate) return [];
    const isMissing = (each) =>
      each.registration === registration && each.seat !== seat && !each.separate &&
      !this.entries(each, list).times && !this.refusal(each, list, now);
    return [...this.tickets.values()].filter(isMissing);
  }

  // How many came in on a list, of how many who may and are expected.
  counts(list, isExpected = () => true) {
    let inside = 0;
    let expected = 0;
    for (const ticket of this.tickets.values()) {
      if (ticket.status !== "valid" || !this.admits(ticket, list) || !isExpected(ticket)) continue;
      expected += 1;
      inside += this.entries(ticket, list).times > 0;
    }
    return { inside, expected };
  }

  // The tickets of these registrations, as a list for each.
  of(registrations) {
    const found = new Map(registrations.map((registration) => [registration, []]));
    for (const ticket of this.tickets.values()) {
      if (ticket.name !== undefined) found.get(ticket.registration)?.push(ticket);
    }
    return [...found.values()].filter((tickets) => tickets.length);
  }

  // Registrations with a ticket whose name has all these words, or whose code begins so, each as a list of
  // its tickets. `field` is "buyer" to search the buyers' names instead.
  search(text, field = "name") {
    const coded = this.tickets.get(seatIn(text));
    if (coded) return this.of([coded.registration]);
    const words = searchWords(text);
    if (!words.length) return [];
    const found = new Set();
    for (const ticket of this.tickets.values()) {
      const [name, sound] = [folded(ticket[field] ?? ""), sounding(ticket[field] ?? "")];
      if (!name || !words.every((word) => name.includes(word[0]) || sound.includes(word[1]))) continue;
      found.add(ticket.registration);
      if (found.size >= FOUND_MAX) break;
    }
    return this.of([...found]);
  }
}

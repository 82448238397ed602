// The same flow, with the types that openapi-typescript makes by default, through openapi-fetch.
import createClient from "openapi-fetch";
import type { components, paths } from "./generated.js";

declare const process: { argv: string[] };
const [baseUrl, key] = process.argv.slice(2);
const organizer = createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${key}` } });
const guest = createClient<paths>({ baseUrl });

/** What was answered, or an error that says why there is nothing. */
function found<T>(answer: { data?: T; error?: unknown }): T {
  if (answer.data === undefined) throw new Error(JSON.stringify(answer.error));
  return answer.data;
}

/** The answer of a request that was decided in time. */
function decided<T extends object>(answer: { data?: T; error?: unknown }): Exclude<T, { status: "undecided" }> {
  return found(answer) as Exclude<T, { status: "undecided" }>;
}

function expect(right: boolean, what: string): void {
  if (!right) throw new Error(`expected ${what}`);
}

const body: components["schemas"]["EventIn"] = {
  slug: "openapi-fetch",
  title: "Evening",
  time_zone: "Europe/Berlin",
  starts_at: "2031-10-04T19:00",
  ends_at: "2031-10-04T22:00",
  pools: [{ key: "room", capacity: 10 }],
  categories: [{ key: "regular" }],
  waitlist: { size: 5 },
};
const event = decided(await organizer.POST("/v1/events", { body }));
const params = { path: { event: event.id } };
const changed = decided(
  await organizer.PATCH("/v1/events/{event}", { params, body: { venue: "Town Hall", waitlist: null } }),
);
expect(changed.venue?.values.en === "Town Hall" && changed.waitlist === null, "the patch to be applied");
expect(decided(await organizer.POST("/v1/events/{event}/open", { params })).status === "open", "an open event");

const made = decided(
  await guest.POST("/v1/events/{event}/registrations", {
    params: { ...params, header: { "Idempotency-Key": crypto.randomUUID() } },
    body: { contact: { name: "Ada Lovelace", email: "ada@example.org" }, seats: [{ category: "regular" }] },
  }),
);
expect(made.registration.status === "confirmed", "a confirmed registration");
const page = found(await organizer.GET("/v1/events/{event}/registrations", { params }));
expect(page.items.map((each) => each.id).join() === made.registration.id, "one registration in the list");
const gone = decided(
  await guest.POST("/v1/registrations/{ref}/cancel", { params: { path: { ref: made.link } } }),
);
expect(gone.registration.status === "cancelled", "a cancelled registration");

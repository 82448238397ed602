// A buyer who comes back from the payment has an order already. The server tells only the tab that made it.
export const hasOrdered = () => document.cookie.includes(`registered_${settings.event}=`);
export const hasReservation = () => Boolean(byId("reservation"));
const isForEverybody = !hasReservation();

// What this form can prove, once it is sent.
export function proofOfOrder() {
  const { key, code, replaces } = form.elements;
  return { key: key?.value ?? "", code: code?.value ?? "", replaces: replaces?.value ?? "" };
}

async function showReservation() {
  const shown = proofOfOrder();
  const { key, code, replaces } = stored("ordered") ?? shown;
  const lang = document.documentElement.lang;
  const query = new URLSearchParams({ lang, code, replaces: replaces || shown.replaces });
  const answer = await fetch(`${root}reserved/${settings.event}?${query}`, {
    headers: { "Idempotency-Key": key },
  });
  if (!answer.ok) return;
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  byId("reservation")?.remove();
  const notice = page.getElementById("reservation");
  form.elements.replaces?.remove();
  const token = { type: "hidden", name: "replaces", value: notice?.dataset.token };
  if (notice) form.append(Object.assign(document.createElement("input"), token));
  if (notice) byId("page").querySelector(".steps, .buy > :has(+ form)").after(notice);
  // The page for everybody counts the buyer's own tickets as taken. "Change order" leads to one that does not.
  if (isForEverybody) {
    for (const part of document.querySelectorAll("form.tickets, #closed")) part.hidden = Boolean(notice);
  }
  form.dispatchEvent(new Event("reservation"));
}

addEventListener("pageshow", ({ persisted }) => {
  const isCurrent = (settings.posted || !isForEverybody) && !persisted && navigationType !== "back_forward";
  if (settings.reserves && hasOrdered() && !isCurrent) showReservation().catch(() => {});
});

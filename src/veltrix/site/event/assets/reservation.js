// A buyer who comes back from the payment has an order already. Only the server knows their browser's.
export const hasOrdered = () => document.cookie.includes(`registered_${settings.event}=`);
export const hasReservation = () => Boolean(byId("reservation"));
const isForEverybody = !hasReservation();

async function showReservation() {
  const answer = await fetch(`${root}reserved/${settings.event}?lang=${document.documentElement.lang}`);
  if (!answer.ok) return;
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  byId("reservation")?.remove();
  const notice = page.getElementById("reservation");
  const [change, code] = [notice?.querySelector("[href*='step=']"), stored("details")?.code];
  if (change && code) change.href += `&code=${encodeURIComponent(code)}`;
  if (notice) byId("page").querySelector(".steps, .buy > :has(+ form)").after(notice);
  // The page for everybody counts the buyer's own tickets as taken. "Change order" leads to one that does not.
  if (isForEverybody) {
    for (const part of document.querySelectorAll("form.tickets, #closed")) part.hidden = Boolean(notice);
  }
  form.dispatchEvent(new Event("reservation"));
}

// The order does not tell which code was typed for it, so links from the server lack it.
function keepCode() {
  const { code, isSent } = stored("details") ?? {};
  const url = new URL(location);
  if (!code || !isSent || settings.posted || form.elements.code || url.searchParams.has("code")) return;
  url.searchParams.set("code", code);
  location.replace(url);
}

if (hasReservation()) keepCode();
addEventListener("pageshow", ({ persisted }) => {
  const isCurrent = !isForEverybody && !persisted && navigationType !== "back_forward";
  if (hasOrdered() && !isCurrent) showReservation().catch(() => {});
});

// Shows a sale again as soon as its buyer has paid by phone.

const POLL_MS = 2000;

async function poll() {
  const html = await fetch(location.href).then((page) => page.ok && page.text()).catch(() => null);
  const sale = html && new DOMParser().parseFromString(html, "text/html");
  if (sale && !sale.querySelector("[data-awaits-payment]")) {
    location.replace(location.pathname + location.search);
  } else setTimeout(poll, POLL_MS);
}

setTimeout(poll, POLL_MS);

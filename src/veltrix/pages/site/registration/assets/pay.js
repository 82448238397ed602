// Waits until the provider has opened the payment, and goes there. Without this file the page is loaded again and
// again, which takes it from under the hands of people who have it read to them.
const waiting = document.getElementById("waiting");

async function look() {
  let seconds = waiting.dataset.again;
  try {
    const answer = await fetch(waiting.dataset.page);
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    const provider = page.getElementById("provider");
    const now = page.getElementById("waiting");
    if (provider || (answer.ok && !now)) {
      location.replace(provider ? provider.href : waiting.dataset.page);
      return;
    }
    if (now) {
      seconds = now.dataset.again;
      if (waiting.textContent !== now.textContent) waiting.textContent = now.textContent;
    }
  } catch {
    // without a connection now: it is there again later
  }
  setTimeout(look, seconds * 1000);
}

setTimeout(look, waiting.dataset.again * 1000);

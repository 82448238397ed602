// Asks whether another address was meant while people type one. It never stops them. The server does the same
// after a form was sent without this file (formatting/email_typos.py).
const { domains, ask } = document.getElementById("address-help").dataset;
const KNOWN = domains.split(" ");
const SHORT = 7;

function isSlip(typed, known) {
  const [shorter, longer] = typed.length <= known.length ? [typed, known] : [known, typed];
  let at = 0;
  while (at < shorter.length && shorter[at] === longer[at]) at += 1;
  if (typed.length === known.length) {
    const swapped = typed[at] === known[at + 1] && typed[at + 1] === known[at] &&
      typed.slice(at + 2) === known.slice(at + 2);
    return swapped || (known.length > SHORT && typed.slice(at + 1) === known.slice(at + 1));
  }
  return known.length > SHORT && shorter.slice(at) === longer.slice(at + 1);
}

function meant(email, typing) {
  const at = email.trim().lastIndexOf("@");
  const domain = email.trim().slice(at + 1).toLowerCase();
  // Who is still typing "gmail.co" has not made an error yet.
  if (at < 1 || !domain || KNOWN.some((known) => (typing ? known.startsWith(domain) : known === domain))) {
    return "";
  }
  const found = KNOWN.find((known) => isSlip(domain, known));
  return found ? `${email.trim().slice(0, at)}@${found}` : "";
}

function suggest(input, typing) {
  const better = meant(input.value, typing);
  let place = input.parentElement.querySelector(".meant");
  if (!place) {
    if (!better) return;
    place = Object.assign(document.createElement("p"), { className: "hint meant" });
    place.setAttribute("role", "status");
    input.after(place);
  }
  if (place.dataset.shown === better) return;
  place.dataset.shown = better;
  place.replaceChildren();
  if (!better) return;
  const button = Object.assign(document.createElement("button"), {
    type: "button",
    className: "link",
    textContent: better,
  });
  button.addEventListener("click", () => {
    input.value = better;
    input.dispatchEvent(new Event("input", { bubbles: true }));
    input.dispatchEvent(new Event("change", { bubbles: true }));
    input.focus();
  });
  const [before, after] = ask.split("{email}");
  place.append(before, button, after);
}

for (const kind of ["input", "change"]) {
  document.addEventListener(kind, (event) => {
    if (event.target.type === "email") suggest(event.target, kind === "input");
  });
}
for (const input of document.querySelectorAll("input[type=email]")) suggest(input);

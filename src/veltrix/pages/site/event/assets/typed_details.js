// Keeps what was typed in this tab, and has the server update the summary when a price or an add-on changes.
export const field = (name) => form.elements.namedItem(name);
export const formBody = (more) => new URLSearchParams([...new FormData(form), ...Object.entries(more)]);
const typedFields = () =>
  [...form.elements].filter(({ name, type }) => name && !["hidden", "submit"].includes(type));
const isTicked = ({ type }) => type === "checkbox" || type === "radio";

// `isSent`: only going back, reloading or changing the order brings it up again, not the next order in this tab.
export function keepDetails(isSent = false) {
  const values = typedFields().map((
    input,
  ) => [input.name, isTicked(input) && !input.checked ? "" : input.value]);
  const shown = Object.fromEntries([...values, ...values.filter(([, value]) => value)]);
  const earlier = stored("details");
  stored("details", {
    key: field("key")?.value,
    isSent,
    values: { ...(!earlier?.isSent && earlier?.values), ...shown },
  });
}

function restoreDetails() {
  const { key, isSent, values } = stored("details") ?? {};
  if (!values || (isSent && !isRevisited && !byId("reservation"))) return;
  if (isRevisited && key) field("key").value = key;
  // "Pay by bank transfer instead" changes nothing else.
  const payment = !isRevisited && new URLSearchParams(location.search).get("payment");
  if (payment) values.payment = payment;
  let reprices = false;
  for (const input of typedFields().filter(({ name }) => name in values && name !== "new_code")) {
    if (input.readOnly) continue;
    // Quantities and add-ons were just chosen in the first step.
    if (!isRevisited && !payment && /^n\.|^s\d+\.[ag]\./.test(input.name)) continue;
    if (input.closest("[data-stored]")) input.value = values[input.name];
    const [property, value] = isTicked(input)
      ? ["checked", values[input.name] === input.value]
      : ["value", values[input.name]];
    if (input[property] === value) continue;
    input[property] = value;
    input.closest(".without-script")?.classList.remove("without-script");
    input.closest(".stepper")?.dispatchEvent(new Event("input", { bubbles: true })); // for the kit's buttons
    reprices ||= input.closest("[data-reprices]");
  }
  if (reprices) updateSummary();
}

// Marks a field as the server has marked it, without disturbing who types in it.
function copyError(checked) {
  const [input, errorId] = [byId(checked.id), `${checked.id}-error`];
  input.ariaInvalid = checked.getAttribute("aria-invalid");
  input.setAttribute("aria-describedby", checked.getAttribute("aria-describedby"));
  byId(errorId)?.remove();
  input.after(checked.ownerDocument.getElementById(errorId) ?? "");
}

let summaryTimer, summaryRequest;

async function updateSummary() {
  summaryRequest?.abort();
  summaryRequest = new AbortController();
  try {
    const options = { method: "POST", body: formBody({ redraw: "total" }), signal: summaryRequest.signal };
    const answer = await fetch(form.action, options);
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    byId("summary").replaceChildren(...page.getElementById("summary").childNodes);
    for (const part of page.querySelectorAll("[data-switched]")) {
      Object.assign(byId(part.id) ?? {}, { hidden: part.hidden, disabled: part.disabled });
    }
    for (const price of page.querySelectorAll("input[data-reprices]")) copyError(price);
    byId("order").textContent = page.getElementById("order").textContent;
    form.dispatchEvent(new Event("summary"));
  } catch {
    // The old total stays, and the server asks before it charges more.
  }
}

form.addEventListener("input", ({ target }) => {
  if (!target.name) return;
  keepDetails();
  if (!target.closest("[data-reprices]")) return;
  clearTimeout(summaryTimer);
  summaryTimer = setTimeout(updateSummary, isTicked(target) ? 0 : 300);
});

// A cached form has no key. This one stays with the page in the history, so going back orders only once.
if (field("key")?.value === "") {
  const bytes = [...crypto.getRandomValues(new Uint8Array(16))];
  const key = (isRevisited && history.state?.key) ||
    bytes.map((byte) => (256 + byte).toString(16).slice(1)).join("");
  history.replaceState({ key }, "");
  field("key").value = key;
}
if (settings.posted && !isRevisited) keepDetails();
else restoreDetails();

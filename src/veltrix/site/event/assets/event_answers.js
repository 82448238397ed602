// What was filled in, as the API wants it, and the faults that it finds.

function answersOf(prefix) {
  const answers = {};
  for (const input of form.elements) {
    if (!input.name || !input.name.startsWith(prefix) || input.disabled) continue;
    const [key, choice] = input.name.slice(prefix.length).split(".");
    if (choice) {
      if (input.checked) (answers[key] ||= []).push(choice);
    } else if (input.type === "checkbox") answers[key] = input.checked;
    else if (input.value.trim() !== "") answers[key] = input.value;
  }
  return answers;
}

function bodyOf() {
  const data = new FormData(form);
  const text = (name) => (data.get(name) || "").trim();
  const seats = [...form.querySelectorAll("fieldset.seat")].map((fields, index) => {
    const seat = { category: data.get(`s${index}.category`) };
    const addons = addonsOf(fields);
    if (addons.length) seat.addons = addons;
    const own = typedPrice(fields);
    if (own) seat.price_minor = minorOf(own);
    const [name, email] = [text(`s${index}.attendee`), text(`s${index}.email`)];
    if (data.get(`s${index}.later`)) return Object.assign(seat, { answers_later: true });
    if (name || email) seat.attendee = email ? { name, email } : { name };
    const answers = answersOf(`s${index}.q.`);
    if (Object.keys(answers).length) seat.answers = answers;
    return seat;
  });
  const body = {
    contact: { name: data.get("name"), email: data.get("email"), locale: form.dataset.locale },
    seats,
    form_version: Number(data.get("form_version")),
  };
  const answers = answersOf("q.");
  if (Object.keys(answers).length) body.answers = answers;
  if (text("code")) body.access_code = text("code");
  if (text("payment")) body.payment = text("payment");
  if (data.get("invoice")) {
    const buyer = [...data].filter(([name, value]) => name.startsWith("invoice.") && value.trim());
    body.invoice = Object.fromEntries(buyer.map(([name, value]) => [name.slice("invoice.".length), value.trim()]));
  }
  return body;
}

// From a JSON pointer of the API to the field of this form that it is about.
function fieldOf(pointer) {
  const parts = pointer.split("/").slice(1);
  if (parts[0] === "contact") return parts[1];
  if (parts[0] === "answers") return `q.${parts[1]}`;
  if (parts[0] === "access_code") return "code";
  if (parts[0] === "invoice") return parts.join(".");
  if (parts[0] === "seats" && parts.length > 2) {
    if (parts[2] === "answers") return `s${parts[1]}.q.${parts[3]}`;
    if (parts[2] === "price_minor") return ownPrice(form.querySelectorAll("fieldset.seat")[parts[1]])?.name || "";
    if (parts[3] === "email") return `s${parts[1]}.email`;
    return `s${parts[1]}.${parts[2]}`;
  }
  return "";
}

function clearFaults() {
  for (const fault of document.querySelectorAll(".fault")) fault.textContent = "";
  for (const input of document.querySelectorAll("[aria-invalid]")) input.removeAttribute("aria-invalid");
}

function showFaults(errors) {
  let first = null;
  for (const error of errors) {
    const name = fieldOf(error.field);
    const input = document.getElementById(name);
    const place = document.getElementById(`${name}-error`);
    if (!input || !place) continue;
    input.setAttribute("aria-invalid", "true");
    place.textContent = `${error.fault}${form.dataset.colon} ${error.remedy}`;
    input.closest("details")?.setAttribute("open", "");
    first = first || input;
  }
  if (first) first.focus();
  return Boolean(first);
}

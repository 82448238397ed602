// What was typed stays in this tab: after a reload, the back button, and while a slow page comes.
const STORE = `form ${form?.dataset.event}`;
let typedSince = null; // what is typed while the server draws the form again

function stored(name, value) {
  try {
    if (value === undefined) return JSON.parse(sessionStorage.getItem(name));
    sessionStorage.setItem(name, JSON.stringify(value));
  } catch {
    // full, or forbidden in a frame: then only the browser itself keeps it
  }
  return null;
}

function keep(event) {
  const fields = Object.fromEntries([...new FormData(form)].filter(([name]) => !["terms", "form_version", "again"].includes(name)));
  stored(STORE, fields);
  if (typedSince && event) {
    Object.assign(typedSince, { [event.target.name]: event.target.value });
    stored(`${STORE} since`, typedSince);
  }
}

function fillIn(fields, { all }) {
  for (const input of form.elements) {
    if (!input.name || ["terms", "form_version", "again", "redraw"].includes(input.name)) continue;
    if (["checkbox", "radio"].includes(input.type)) {
      if (all) input.checked = fields[input.name] === input.value;
    } else if (input.name in fields) input.value = fields[input.name];
  }
  for (const details of form.querySelectorAll("details")) {
    if ([...details.querySelectorAll("input, select, textarea")].some((input) => input.name in fields && fields[input.name] && input.type !== "hidden")) details.open = true;
  }
}

function recall() {
  const fields = stored(STORE);
  const since = stored(`${STORE} since`);
  const [how] = performance.getEntriesByType("navigation");
  if (since) {
    fillIn(since, { all: false });
    stored(`${STORE} since`, null);
  } else if (fields && ["reload", "back_forward"].includes(how?.type)) {
    for (const count of counts) count.value = fields[count.name] ?? count.value;
    if (counts.length) fitSeats();
    fillIn(fields, { all: true });
  }
  form.addEventListener("input", keep);
  document.addEventListener("change", (event) => event.target.form === form && keep(event));
  form.addEventListener("submit", (event) => {
    if (event.submitter?.name === "redraw") typedSince = {};
  });
}

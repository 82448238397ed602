// Shows questions that depend on an earlier answer, and uploads files as soon as they are chosen.
const form = document.getElementById("form");
const settings = document.getElementById("question-script").dataset;

function hasAnswer(name, answer) {
  const [values, field] = [new FormData(form), form.elements.namedItem(name)];
  if (field?.type === "checkbox") return field.matches(":enabled") && String(field.checked) === answer;
  return values.get(name) === answer || values.has(`${name}.${answer}`);
}

// A disabled question has no answer, so those that depend on it follow.
function showQuestions() {
  for (const part of form.querySelectorAll("[data-only-if]")) {
    const { onlyIf, answers } = part.dataset;
    part.hidden = part.disabled = !answers.split(" ").some((answer) => hasAnswer(onlyIf, answer));
    part.classList.remove("without-script");
  }
}

// Returns the `answer` for a file, or an `error`.
async function upload(file) {
  if (file.size > Number(settings.maxBytes)) return { error: settings.unsuitable };
  const query = new URLSearchParams({ name: file.name });
  try {
    const response = await fetch(`${settings.root}v1/events/${settings.event}/answer-files?${query}`, {
      method: "POST",
      headers: {
        "Content-Type": "application/octet-stream",
        "Accept-Language": document.documentElement.lang,
      },
      body: file,
    });
    const body = await response.json();
    if (response.ok) return body;
    return { error: body.errors?.length ? settings.unsuitable : `${body.title}. ${body.detail}` };
  } catch {
    return { error: document.body.dataset.failed };
  }
}

for (const part of form.querySelectorAll("[data-upload]")) {
  const [picker, stored] = part.querySelectorAll("input");
  const status = part.querySelector("[role=status]");
  const showStored = () => {
    stored.closest("[data-stored]").hidden = !stored.value;
    stored.nextElementSibling.textContent = stored.value.split("/").at(-1);
    picker.required &&= !stored.value;
  };
  showStored();
  picker.removeAttribute("name"); // the form sends only the token
  picker.addEventListener("change", async () => {
    const [file] = picker.files;
    const progress = file ? settings.uploading : "";
    picker.setCustomValidity(progress);
    Object.assign(status, { className: "hint", textContent: progress });
    if (!file) return;
    const { answer, error = "" } = await upload(file);
    if (picker.files[0] !== file) return;
    picker.setCustomValidity("");
    Object.assign(status, { className: "error", textContent: error });
    if (!answer) return picker.value = "";
    Object.assign(stored, { value: answer, checked: true });
    showStored();
    stored.dispatchEvent(new Event("input", { bubbles: true }));
  });
}

for (const type of ["input", "summary"]) form.addEventListener(type, showQuestions);
addEventListener("pageshow", showQuestions);
showQuestions();

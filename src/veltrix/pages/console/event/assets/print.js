// The preview of badges, certificates and lists follows the form.

const form = document.querySelector("[data-design]");
const picture = document.querySelector("[data-picture]");
const WAIT_MS = 400;

if (form && picture) {
  let timer = 0;
  const refresh = () => {
    const fields = new URLSearchParams(new FormData(form));
    for (const name of ["csrf", "action"]) fields.delete(name);
    picture.src = `${picture.src.split("?")[0]}?${fields}`;
  };
  const soon = () => {
    clearTimeout(timer);
    timer = setTimeout(refresh, WAIT_MS);
  };
  form.addEventListener("input", soon);
  form.addEventListener("change", soon);
}

// Passes a link's `utm_source` on as `ref`. The server cannot, because proxies share its pages among all sources.
const parameters = new URLSearchParams(location.search);
const source = !parameters.get("ref") && parameters.get("utm_source")?.slice(0, 200);

// The links between our pages are those that name a language.
function addToLink({ target }) {
  const link = target.closest?.("a[href*='lang=']");
  if (link?.origin !== location.origin) return;
  const url = new URL(link.href);
  url.searchParams.set("ref", source);
  link.href = url;
}

// Listens on the document, because a page replaces its content when the sale opens.
if (source) {
  for (const type of ["pointerdown", "click"]) document.addEventListener(type, addToLink, true);
  document.addEventListener("formdata", ({ formData }) => formData.set("ref", source), true);
}

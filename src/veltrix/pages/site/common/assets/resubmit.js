// Submits the form of a waiting page again. A field named "submit" would hide the form's own method.
const form = document.getElementById("resubmit");
const timer = setTimeout(() => HTMLFormElement.prototype.submit.call(form), form.dataset.wait * 1000);
form.addEventListener("submit", () => clearTimeout(timer));

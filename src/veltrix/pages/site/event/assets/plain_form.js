// A form that the browser sends itself.
form.addEventListener("submit", ({ submitter }) => {
  if (!["redraw", "step", "lang"].includes(submitter?.name)) keepDetails(true);
});

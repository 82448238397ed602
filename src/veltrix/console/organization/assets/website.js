// The preview of the branding follows what is typed.
"use strict";

const branding = document.querySelector("[data-branding]");
const colours = document.getElementById("colours");

branding.addEventListener("input", ({ target }) => {
  // The server makes the colour readable, by day and by night.
  if (target.name === "colour") colours.href = colours.href.replace(/[0-9a-f]{6}\.css$/, `${target.value.slice(1)}.css`);
  for (const shown of document.querySelectorAll(`[data-shows="${target.name}"]`)) shown.textContent = target.value;
});

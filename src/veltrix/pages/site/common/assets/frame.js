// In a frame on another website: says how tall the page is, so that the frame has no scroll bar.
const tell = () => {
  const veltrixHeight = document.documentElement.getBoundingClientRect().height;
  parent.postMessage({ veltrixHeight }, "*"); // the height is no secret
};
new ResizeObserver(tell).observe(document.documentElement);
tell();

// embed.js names the frame of a list after the list's address.
const wayBack = document.querySelector("#all-events");
if (wayBack && window.name.startsWith(`${location.origin}/`)) {
  wayBack.querySelector("a").href = window.name;
  wayBack.hidden = false;
}

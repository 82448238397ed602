// Offers the device's own way to share a link, where it has one.
const button = document.getElementById("share");

if (navigator.share) {
  const { title, text } = button.dataset;
  button.hidden = false;
  button.addEventListener("click", () => navigator.share({ title, text }).catch(() => {})); // cancelled
}

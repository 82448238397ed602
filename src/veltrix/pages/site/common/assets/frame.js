// In a frame on another website: says how tall the page is, so that the frame has no scroll bar.
const tell = () => {
  const veltrixHeight = document.documentElement.getBoundingClientRect().height;
  parent.postMessage({ veltrixHeight }, "*"); // the height is no secret
};
new ResizeObserver(tell).observe(document.documentElement);
tell();

// Reads QR codes with the camera: by the browser where it can, else by zxing-wasm.

const EVERY_MS = 90;
// A code that is missing in so many pictures in a row has gone. Shown again, it counts as a new scan.
const GONE_PICTURES = 12;
const SIDE = 640;
const WANTED = { facingMode: { ideal: "environment" }, width: { ideal: 1280 }, height: { ideal: 720 } };
const DECODER_OPTIONS = { formats: ["QRCodeModel2"], maxNumberOfSymbols: 1, textMode: "Plain" };
const REASONS = {
  NotAllowedError: "refused",
  SecurityError: "refused",
  NotFoundError: "missing",
  OverconstrainedError: "missing",
};

/**
 * Show the camera's picture in a `<video>` and call `onCode` with the text of each code that comes into it.
 * If it cannot scan, `onProblem` gets the reason: `insecure`, `refused`, `missing`, `busy` or `unloaded`.
 *
 * `device` is the camera to begin with, if it is there. Each time that one starts, `onOpen` is told how many
 * `cameras` there are, whether this one has a `torch`, and its `device`. Returns functions: `stop` ends it,
 * `turn` takes the next camera, and `light` switches the torch and says whether that worked.
 */
export function startCamera(video, onCode, onProblem, onOpen = () => {}, device = "") {
  const seen = new Map();
  let stream = null;
  let stopped = false;
  let timer = 0;
  let cameras = [];
  let runs = 0;

  const stop = () => {
    stopped = true;
    clearTimeout(timer);
    document.removeEventListener("visibilitychange", resume);
    release();
  };

  function end(ended) {
    for (const track of ended?.getTracks() ?? []) track.stop();
  }

  function release() {
    end(stream);
    stream = null;
    video.srcObject = null;
  }

  function report(texts) {
    const fresh = texts.filter((text) => !seen.has(text));
    for (const [text, missed] of seen) {
      if (missed < GONE_PICTURES) seen.set(text, missed + 1);
      else seen.delete(text);
    }
    for (const text of texts) seen.set(text, 0);
    for (const text of fresh) onCode(text);
  }

  async function picture() {
    const { facingMode, ...size } = WANTED;
    const ask = (wanted) =>
      navigator.mediaDevices.getUserMedia({ video: { ...size, ...wanted }, audio: false });
    if (!device) return ask({ facingMode });
    try {
      return await ask({ deviceId: { exact: device } });
    } catch (error) {
      if (error.name !== "OverconstrainedError") throw error;
      return ask({ facingMode }); // it is not there any more
    }
  }

  async function open(mine) {
    if (!navigator.mediaDevices?.getUserMedia) throw new DOMException("", "insecure");
    const opened = await picture();
    if (stopped || mine !== runs) return end(opened);
    stream = opened;
    const [track] = opened.getVideoTracks();
    const known = await navigator.mediaDevices.enumerateDevices();
    cameras = known.filter((each) => each.kind === "videoinput").map((each) => each.deviceId);
    device = track.getSettings().deviceId ?? "";
    onOpen({ cameras: cameras.length, torch: Boolean(track.getCapabilities?.().torch), device });
    video.muted = true;
    video.playsInline = true; // else phones of Apple show it on the whole screen
    video.srcObject = opened;
    await video.play();
  }

  async function run() {
    clearTimeout(timer);
    const mine = ++runs;
    try {
      await open(mine);
    } catch (error) {
      if (mine !== runs) return; // another camera is on its way
      release();
      if (!stopped) onProblem(error.name === "insecure" ? "insecure" : (REASONS[error.name] ?? "busy"));
      return;
    }
    const read = await reader();
    const next = async () => {
      if (stopped || !stream || mine !== runs) return;
      try {
        if (!document.hidden && video.readyState >= HTMLMediaElement.HAVE_CURRENT_DATA) {
          const texts = await read(video);
          if (!stopped) report(texts);
        }
      } catch (error) {
        if (error.name !== "unloaded") throw error;
        stop();
        onProblem("unloaded");
      } finally {
        if (!stopped && mine === runs) timer = setTimeout(next, EVERY_MS);
      }
    };
    await next();
  }

  // Phones end the camera while another app is in front.
  function resume() {
    if (
      document.hidden || stopped || !stream ||
      stream.getTracks().every((track) => track.readyState === "live")
    ) return;
    release();
    run();
  }

  function turn() {
    device = cameras[(cameras.indexOf(device) + 1) % cameras.length] ?? "";
    release();
    run();
  }

  async function light(torch) {
    const [track] = stream?.getVideoTracks() ?? [];
    try {
      await track.applyConstraints({ advanced: [{ torch }] });
      return true;
    } catch {
      return false;
    }
  }

  document.addEventListener("visibilitychange", resume);
  run();
  return { stop, turn, light };
}

// A function that returns the texts of the codes in a video's present picture.
async function reader() {
  let detector = null;
  try {
    const formats = await globalThis.BarcodeDetector?.getSupportedFormats();
    if (formats?.includes("qr_code")) detector = new BarcodeDetector({ formats: ["qr_code"] });
  } catch {
    // Some systems have the class without the service behind it.
  }
  const fallback = zxingReader();
  return async (video) => {
    if (detector) {
      try {
        return (await detector.detect(video)).map((code) => code.rawValue).filter(Boolean);
      } catch {
        detector = null;
      }
    }
    return fallback(video);
  };
}

// Looks at the whole picture and at its middle in turn: there, codes that are far away are larger.
function zxingReader() {
  const canvas = document.createElement("canvas");
  const context = canvas.getContext("2d", { willReadFrequently: true });
  let turn = 0;
  return (video) => {
    const { videoWidth: width, videoHeight: height } = video;
    const part = turn++ % 2 && Math.max(width, height) > SIDE ? 0.5 : 1;
    const scale = Math.min(1, SIDE / (Math.max(width, height) * part));
    canvas.width = Math.round(width * part * scale);
    canvas.height = Math.round(height * part * scale);
    const [left, top] = [(width * (1 - part)) / 2, (height * (1 - part)) / 2];
    context.drawImage(video, left, top, width * part, height * part, 0, 0, canvas.width, canvas.height);
    return decode(context.getImageData(0, 0, canvas.width, canvas.height));
  };
}

// Without this, the library would fetch its WebAssembly from another site.
const overrides = { locateFile: () => document.querySelector("[data-decoder]").dataset.path };

/** The texts of the codes in an `ImageData`. The page's script `data-decoder` defines `ZXingWASM`. */
export async function decode(image) {
  try {
    await ZXingWASM.prepareZXingModule({ overrides, fireImmediately: true });
  } catch (error) {
    globalThis.ZXingWASM?.purgeZXingModule(); // so that the next attempt loads it again
    throw new DOMException(error.message, "unloaded");
  }
  return (await ZXingWASM.readBarcodes(image, DECODER_OPTIONS)).map((code) => code.text);
}

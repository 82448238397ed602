// Passkeys: asks the browser for one, and sends its answer in the form. Without support a hidden form stays so.

const bytes = (text) =>
  Uint8Array.from(
    atob(text.replaceAll("-", "+").replaceAll("_", "/")),
    (character) => character.charCodeAt(0),
  );
const text = (buffer) =>
  btoa(String.fromCharCode(...new Uint8Array(buffer))).replaceAll("+", "-").replaceAll("/", "_").replaceAll(
    "=",
    "",
  );

/** Options as the browser wants them: with bytes instead of texts. */
function prepared(options) {
  options.challenge = bytes(options.challenge);
  if (options.user) options.user.id = bytes(options.user.id);
  for (const known of [...(options.excludeCredentials ?? []), ...(options.allowCredentials ?? [])]) {
    known.id = bytes(known.id);
  }
  return options;
}

/** The browser's answer as JSON. */
function answer(credential) {
  const response = {};
  for (
    const name of ["clientDataJSON", "attestationObject", "authenticatorData", "signature", "userHandle"]
  ) {
    if (credential.response[name]) response[name] = text(credential.response[name]);
  }
  return JSON.stringify({
    id: credential.id,
    rawId: text(credential.rawId),
    type: credential.type,
    response,
  });
}

for (const form of document.querySelectorAll("form[data-passkey]")) {
  if (window.PublicKeyCredential) form.hidden = false;
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const failed = form.querySelector("[role=alert]");
    failed.hidden = true;
    try {
      const given = await fetch(form.dataset.path);
      if (!given.ok) throw new Error(given.statusText);
      const publicKey = prepared(await given.json());
      const asked = form.dataset.passkey === "add" ? "create" : "get";
      form.elements.credential.value = answer(await navigator.credentials[asked]({ publicKey }));
      form.submit();
    } catch {
      failed.hidden = false;
    }
  });
}

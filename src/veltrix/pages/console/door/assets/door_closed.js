// This device is no door any more: the names go. Check-ins that were not sent yet stay.
"use strict";

import { openStore } from "./door_store.js";

const event = /evt_[0-9a-f]{32}/.exec(location.pathname)[0];
const store = await openStore(`door-${event}`);
await store.forget();
await globalThis.caches?.delete("veltrix-door");
document.body.dataset.forgotten = "yes";

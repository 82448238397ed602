"""Drives a headless Chromium for page tests, using the Chrome DevTools Protocol over a pipe."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import select
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any
from xml.sax.saxutils import escape

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import directory_for, unavailable
from tests.support.programs import installed
from veltrix.lab.cluster.tools import Tools

_PROGRAMS = ("/usr/lib/chromium/chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
"""The first is Chromium without its windows, which needs a third less CPU time. Debian's script for it on the
PATH does not `exec`, so killing that script would leave the browser running."""
_OPTIONS = (
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--no-first-run",
    "--accept-lang=en-US",
    "--enable-bfcache",  # only the headless shell needs this to keep pages for going back
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-extensions",
    "--disable-sync",
    # Pages live too briefly to repay optimizing compilers, helper threads and a process for drawing.
    "--js-flags=--no-turbofan --no-maglev --single-threaded --min-semi-space-size=32",
    "--in-process-gpu",
    # Each window would start processes that draw its toolbar.
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,PreloadTopChromeWebUI,"
    "InitialWebUI,WebUIReloadButton",
)
_FONT_CONFIG = """<fontconfig>
  <dir>{fonts}</dir>
  <cachedir>{cache}</cachedir>
  <alias><family>system-ui</family><prefer><family>DejaVu Sans</family></prefer></alias>
  <alias><family>monospace</family><prefer><family>DejaVu Sans Mono</family></prefer></alias>
  <match>
    <edit name="family" mode="append_last"><string>DejaVu Sans</string></edit>
    <edit name="hintstyle"><const>hintslight</const></edit>
  </match>
</fontconfig>"""
"""A fontconfig file that replaces the machine's fonts with DejaVu."""
KEYS = {
    "Tab": (9, ""),
    "Escape": (27, ""),
    "ArrowDown": (40, ""),
    "Enter": (13, "\r"),
    " ": (32, " "),
    "ArrowLeft": (37, ""),
}
"""The virtual key code and the typed text of each key that `press` supports."""
_FIND_BY_LABEL = """(kinds, name, group) => {
  const text = (node) => node?.textContent.trim().split("\\n")[0];
  const top = document.querySelector(":popover-open, dialog[open]") ?? document;
  const groups = [...top.querySelectorAll("fieldset, form, section")];
  const place = group ? groups.find((node) => text(node.querySelector("legend, h2")) === group) : top;
  const result = [...(place?.querySelectorAll(kinds) ?? [])].find((node) => node.checkVisibility()
    && [node.ariaLabel, text(node), ...[...(node.labels ?? [])].map(text)].includes(name));
  if (!result) throw new Error(`no "${name}" to see in "${group}" of ${location}`);
  return result;
}"""
"""A script that finds an element by its text or label, under the heading `group`.

If a menu or dialog is open, only that is searched.
"""
_OFF_SCREEN = """(() => {
  const closed = [...document.querySelectorAll("details:not([open])")];
  const hidden = [...document.querySelectorAll("main [hidden]")];
  const show = (is) => {
    for (const node of closed) node.open = is;
    for (const node of hidden) node.hidden = !is;
  };
  show(true);
  const width = document.documentElement.clientWidth;
  const scrolls = (node) => node !== document.documentElement
    && (getComputedStyle(node).overflowX !== "visible" || scrolls(node.parentElement));
  const result = [...document.querySelectorAll("body *")].filter((node) => {
    const { left, right, width: own } = node.getBoundingClientRect();
    const off = own > 1 && (right > width + 1 || left < -1);
    return off && node.checkVisibility() && !node.matches(".skip") && !scrolls(node.parentElement);
  }).map((node) => `${node.outerHTML.slice(0, 150)} … ${Math.round(node.getBoundingClientRect().right)}`);
  show(false);
  return result;
})()"""
"""A script that expands hidden content and lists elements that overflow the window, except in scrolling
containers.
"""
_DAMAGED_TEXT = """document.fonts.ready.then(() => {
  const root = document.querySelector("dialog[open]") ?? document.body;
  const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  const [lines, faults, range] = [[], new Set(), new Range()];
  const isCut = (line, box) => {
    if (!box) return line.left < -1 || line.right > document.documentElement.clientWidth + 1;
    const [style, edges] = [getComputedStyle(box), box.getBoundingClientRect()];
    if (style.overflowX === "auto") return false;
    const isFrame = style.overflowX !== "visible" || parseFloat(style.borderLeftWidth) > 0;
    const leaves = line.left < edges.left - 1 || line.right > edges.right + 1 || line.bottom > edges.bottom;
    return (isFrame && leaves) || isCut(line, box.parentElement);
  };
  for (let node; node = walker.nextNode();) {
    const [text, parent] = [node.data.trim(), node.parentElement];
    if (!text || !parent.checkVisibility() || parent.closest(".unseen, .skip, .toast, thead")) continue;
    range.selectNodeContents(node);
    for (const { left, right, top, bottom, height } of range.getClientRects()) {
      // A font's box is much taller than its letters.
      const line = { text, left, right, top: top + height / 3, bottom: bottom - height / 3 };
      if (isCut(line, parent)) faults.add(`"${text}" is cut off`);
      for (const other of lines) {
        const shared = Math.min(right, other.right) - Math.max(left, other.left);
        if (shared > 1 && line.top < other.bottom && other.top < line.bottom) {
          faults.add(`"${text}" overlaps "${other.text}"`);
        }
      }
      lines.push(line);
    }
  }
  return [...faults];
})"""
"""A script that lists visible texts that are cut off or overlap."""
_CLOSE_TIMEOUT_S = 10
_READ_BYTES = 1 << 20
_INTERRUPTIONS_MAX = 5
_LAUNCHER_SCRIPT = """
import os, sys
for end, place in ((1, 10), (2, 11)):
    os.dup2(int(sys.argv[end]), place)
os.dup2(10, 3)
os.dup2(11, 4)
os.execvp(sys.argv[3], sys.argv[3:])
"""
"""A script that starts Chromium with the DevTools pipe on file descriptors 3 (input) and 4 (output)."""


class Interrupted(Exception):
    """The browser replaced the page's process while a script ran. It does that now and then with the first
    page of a site."""


@dataclass
class BrowserProcess:
    """A browser's process, and its pipe, which its tabs share."""

    process: subprocess.Popen[bytes]
    write_fd: int
    read_fd: int
    _last_message_id: int = 0
    _buffer: bytes = b""

    def send(self, message: dict[str, Any]) -> int:
        """Send a message and return its id."""
        self._last_message_id += 1
        os.write(self.write_fd, json.dumps(message | {"id": self._last_message_id}).encode() + b"\0")
        return self._last_message_id

    def has_message(self, within_s: float) -> bool:
        poller = select.poll()
        poller.register(self.read_fd, select.POLLIN)
        return bool(self._buffer or poller.poll(within_s * 1000))

    def receive(self) -> dict[str, Any]:
        """Wait for the next message."""
        while b"\0" not in self._buffer:
            chunk = os.read(self.read_fd, _READ_BYTES)
            assert chunk, "the browser has ended"
            self._buffer += chunk
        text, _, self._buffer = self._buffer.partition(b"\0")
        message: dict[str, Any] = json.loads(text)
        return message


class Browser:
    """One tab, with cookies and storage of its own. Its methods wait for the browser in a thread, so that the
    test's loop can serve the pages."""

    def __init__(self, process: BrowserProcess) -> None:
        self._process = process
        self._session = ""
        self._workers: dict[str, str] = {}
        """The DevTools sessions of service workers, whose network is emulated separately."""
        self._events: list[dict[str, Any]] = []
        self.errors: list[str] = []
        """The pages' console errors and uncaught exceptions."""
        self._context_params = self._call("Target.createBrowserContext", {}, session=None)
        target = self._call(
            "Target.createTarget", {"url": "about:blank"} | self._context_params, session=None
        )["targetId"]
        self._session = self._call(
            "Target.attachToTarget", {"targetId": target, "flatten": True}, session=None
        )["sessionId"]
        for domain in ("Page", "Runtime", "Log", "Network"):
            self._call(f"{domain}.enable", {})
        self._call("Emulation.setFocusEmulationEnabled", {"enabled": True})
        self._call("Page.setLifecycleEventsEnabled", {"enabled": True})

    async def emulate(self, *, width: int, dark: bool, language: str = "", height: int = 900) -> None:
        """Emulate a window size, a colour scheme and, optionally, a preferred language."""
        size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        await asyncio.to_thread(self._call, "Emulation.setDeviceMetricsOverride", size)
        await asyncio.to_thread(self._call, "Emulation.setEmulatedMedia", {"features": [scheme]})
        headers = {"Accept-Language": language} if language else {}
        await asyncio.to_thread(self._call, "Network.setExtraHTTPHeaders", {"headers": headers})

    async def set_time_zone(self, time_zone: str) -> None:
        await asyncio.to_thread(self._call, "Emulation.setTimezoneOverride", {"timezoneId": time_zone})

    async def shift_clock(self, by_ms: int) -> None:
        """Add `by_ms` to `Date.now`, on this page and the following ones."""
        source = f"Date.now = ((now) => () => now() + {by_ms})(Date.now); 0"
        await self.run_on_new_pages(source)
        await self.run(source)

    async def run_on_new_pages(self, source: str) -> None:
        """Run a script before those of each following page."""
        await asyncio.to_thread(self._call, "Page.addScriptToEvaluateOnNewDocument", {"source": source})

    async def plug_in_authenticator(self) -> None:
        """Add a virtual passkey authenticator that approves every request."""
        kind = {"protocol": "ctap2", "transport": "internal", "hasResidentKey": True}
        capabilities = {
            "hasUserVerification": True,
            "isUserVerified": True,
            "automaticPresenceSimulation": True,
        }
        await asyncio.to_thread(self._call, "WebAuthn.enable", {})
        await asyncio.to_thread(
            self._call, "WebAuthn.addVirtualAuthenticator", {"options": kind | capabilities}
        )

    async def offline(self, is_offline: bool) -> None:
        """Disconnect or reconnect the network of the page and its service workers."""
        conditions = {"offline": is_offline, "latency": 0, "downloadThroughput": -1, "uploadThroughput": -1}

        def run() -> None:
            tab_session = self._session
            context = self._context_params["browserContextId"]
            self._call("Network.emulateNetworkConditions", conditions)
            for target in self._call("Target.getTargets", {}, session=None)["targetInfos"]:
                if target["type"] != "service_worker" or target.get("browserContextId") != context:
                    continue
                target_id = target["targetId"]
                worker = {"targetId": target["targetId"], "flatten": True}
                if target_id not in self._workers:
                    self._workers[target_id] = self._call("Target.attachToTarget", worker, session=None)[
                        "sessionId"
                    ]
                self._session = self._workers[target_id]
                self._call("Network.enable", {})
                self._call("Network.emulateNetworkConditions", conditions)
                self._session = tab_session

        await asyncio.to_thread(run)

    async def clear_http_cache(self) -> None:
        """Empty the browser's own cache. What service workers have kept stays."""
        await asyncio.to_thread(self._call, "Network.clearBrowserCache", {})

    async def open(self, url: str) -> None:
        """Open a page, and wait until it is loaded."""

        def run() -> None:
            self._events.clear()
            # Match the loader id, because the previous page's load event may arrive late.
            response = self._call("Page.navigate", {"url": url})
            assert "errorText" not in response, (url, response["errorText"])
            self._wait("Page.lifecycleEvent", loaderId=response["loaderId"], name="load")

        await asyncio.to_thread(run)

    async def leave(self, script: str) -> None:
        """Run a script that leads to another page, and wait until that is loaded."""

        def run() -> None:
            self._events.clear()
            self._evaluate(script)
            self._wait("Page.loadEventFired")

        await asyncio.to_thread(run)

    async def fill(self, fields: dict[str, str], group: str = "") -> None:
        """Fill in fields by their labels, in the part of the page with this heading."""
        await self.run(
            f"""for (const [name, value] of Object.entries({json.dumps(fields)})) {{
              const field = ({_FIND_BY_LABEL})("input, select, textarea", name, {json.dumps(group)});
              field.value = value;
              field.dispatchEvent(new Event("change", {{ bubbles: true }}));
            }}"""
        )

    async def focus(self, label: str) -> None:
        """Move the focus to the field with this label."""
        await self.run(f'({_FIND_BY_LABEL})("input, select, textarea", {json.dumps(label)}, "").focus()')

    async def click(self, name: str, group: str = "") -> None:
        """Click the element with this label, without waiting for a navigation."""
        await self.run(self._click_script(name, group))

    async def follow(self, name: str, group: str = "") -> None:
        """Click a link or button that leads to another page, and wait until that is loaded."""
        await self.leave(self._click_script(name, group, "a, button, summary"))

    async def tap(self, name: str, *, leaves: bool = False) -> None:
        """Press the pointer on the middle of a control. Unlike `click`, this fails if it is covered."""
        script = f"""(() => {{
          const control = ({_FIND_BY_LABEL})("a, button, input", {json.dumps(name)}, "");
          control.scrollIntoView({{ block: "center", behavior: "instant" }});
          const box = control.getBoundingClientRect();
          const x = box.left + box.width / 2, y = box.top + box.height / 2;
          const hit = document.elementFromPoint(x, y);
          if (!control.contains(hit)) throw new Error(`covered by ${{hit?.outerHTML}}`);
          return {{ x, y }};
        }})()"""
        pointer = await self.run(script) | {"button": "left", "clickCount": 1}

        def run() -> None:
            self._events.clear()
            self._call("Input.dispatchMouseEvent", pointer | {"type": "mousePressed"})
            self._call("Input.dispatchMouseEvent", pointer | {"type": "mouseReleased"})
            if leaves:
                self._wait("Page.loadEventFired")

        await asyncio.to_thread(run)

    async def open_dialog(self, name: str, group: str = "") -> None:
        """Click a link or button that loads a dialog, and wait until the dialog is open."""
        await self.click(name, group)
        await self.until("!document.querySelector('[aria-busy]')")
        assert await self.run("!!document.querySelector('dialog[open]')"), name

    async def until(self, condition: str) -> None:
        """Wait until an expression is true on the page."""
        await self.run(
            f"new Promise((done) => {{ const check = () => ({condition}) ? done() : setTimeout(check, 20);"
            " check(); })"
        )

    async def back(self, condition: str) -> None:
        """Go back, and wait until an expression is true on the loaded page.

        It polls from outside: a script that waits in the page that is left can be frozen with that page.
        """
        await self.run("history.back()")
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while not await self.run(f"document.readyState === 'complete' && !!({condition})"):  # noqa: ASYNC110 - a restored page has no load event
                await asyncio.sleep(0.02)

    async def allow_scripts(self, allowed: bool) -> None:
        """Switch the pages' JavaScript on or off. `run` works either way, but timers do not."""
        await asyncio.to_thread(self._call, "Emulation.setScriptExecutionDisabled", {"value": not allowed})

    @staticmethod
    def _click_script(name: str, group: str, selector: str = "a, button, summary, [type=checkbox]") -> str:
        params = f"{json.dumps(selector)}, {json.dumps(name)}, {json.dumps(group)}"
        return f"({_FIND_BY_LABEL})({params}).click()"

    async def press(self, key: str, *, leaves: bool = False) -> None:
        """Press one of `KEYS`, and wait for the next page if it leads to one."""
        code, text = KEYS[key]
        key_event = {"key": key, "code": key.replace(" ", "Space"), "windowsVirtualKeyCode": code}

        def run() -> None:
            self._events.clear()
            self._call("Input.dispatchKeyEvent", key_event | {"type": "keyDown", "text": text})
            self._call("Input.dispatchKeyEvent", key_event | {"type": "keyUp"})
            if leaves:
                self._wait("Page.loadEventFired")

        await asyncio.to_thread(run)

    def close(self) -> None:
        """Close the tab and its browser context.

        Chromium does not always confirm this, so the wait is limited.
        """
        message_id = self._process.send(
            {"method": "Target.disposeBrowserContext", "params": self._context_params}
        )
        while self._process.has_message(_CLOSE_TIMEOUT_S) and self._process.receive().get("id") != message_id:
            pass

    async def type(self, text: str) -> None:
        """Type into the field that has the focus."""
        await asyncio.to_thread(self._call, "Input.insertText", {"text": text})

    async def run(self, script: str) -> Any:
        """Evaluate a script and return its value, awaiting it if it is a promise."""
        return await asyncio.to_thread(self._evaluate, script)

    async def picture(self, area: dict[str, float], quality: int) -> bytes:
        """Return a WebP screenshot of `area`, which has the keys `x`, `y`, `width`, `height` and `scale`."""
        params = {"format": "webp", "quality": quality, "clip": area}
        response = await asyncio.to_thread(self._call, "Page.captureScreenshot", params)
        return base64.b64decode(response["data"])

    async def violations(self) -> list[str]:
        """Return the accessibility violations that axe-core finds on the page."""
        violations: list[str] = await self.run(
            f"(async () => {{ if (!('axe' in window)) {{ {axe()} }}\n"
            "const { violations } = await axe.run(document, { resultTypes: ['violations'] });"
            "return violations.flatMap((rule) =>"
            " rule.nodes.map((node) => `${rule.id}: ${node.html.slice(0, 200)}`)); })()"
        )
        return violations

    async def off_screen(self) -> list[str]:
        """Return the elements that overflow the window, including collapsed and hidden ones."""
        elements: list[str] = await self.run(_OFF_SCREEN)
        return elements

    async def damaged_text(self) -> list[str]:
        """Return the visible texts that overlap another text, or overflow their container or the window."""
        faults: list[str] = await self.run(_DAMAGED_TEXT)
        return faults

    def _evaluate(self, script: str) -> Any:
        params = {"expression": script, "awaitPromise": True, "returnByValue": True, "userGesture": True}
        for _ in range(_INTERRUPTIONS_MAX):
            try:
                response = self._call("Runtime.evaluate", params)
                break
            except Interrupted:
                continue
        else:
            raise AssertionError("the page is loaded again and again")
        assert "exceptionDetails" not in response, response["exceptionDetails"]
        return response["result"].get("value")

    def _call(self, method: str, params: dict[str, Any], session: str | None = "") -> dict[str, Any]:
        """Send a DevTools command to this tab, or to the browser itself if `session` is None, and return
        its result.
        """
        message = {"method": method, "params": params}
        if session is not None:
            message["sessionId"] = self._session
        message_id = self._process.send(message)
        while True:
            response = self._next_message()
            if response.get("id") == message_id:
                if "navigated" in response.get("error", {}).get("message", ""):
                    raise Interrupted
                assert "error" not in response, (method, response["error"])
                result: dict[str, Any] = response["result"]
                return result
            self._events.append(response)

    def _wait(self, event: str, **params: str) -> None:
        """Wait for an event with these parameters."""
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        while not any(
            message.get("method") == event and params.items() <= message["params"].items()
            for message in self._events
        ):
            remaining_s = deadline_s - time.monotonic()
            assert remaining_s > 0 and self._process.has_message(remaining_s), f"{event} did not happen"
            self._events.append(self._next_message())

    def _next_message(self) -> dict[str, Any]:
        message = self._process.receive()
        while message.get("sessionId", self._session) != self._session:  # it is about another tab
            message = self._process.receive()
        params = message.get("params", {})
        match message.get("method"):
            case "Runtime.exceptionThrown":
                self.errors.append(str(params["exceptionDetails"]))
            case "Runtime.consoleAPICalled" if params["type"] == "error":
                self.errors.append(str(params["args"]))
            case "Log.entryAdded" if params["entry"]["level"] == "error":
                self.errors.append(f"{params['entry']['text']} {params['entry'].get('url', '')}")
        return message


def chromium(directory: Path, *, system_fonts: bool = False) -> list[str]:
    """Return the command that starts Chromium with its files in `directory`.

    If Chromium or its fonts are missing, skip the test, or fail if the run requires external programs.
    """
    program = next(filter(None, map(shutil.which, _PROGRAMS)), None)
    if program is None:
        unavailable("Chromium")
    command = [program, *_OPTIONS, f"--user-data-dir={directory / 'browser'}"]
    if system_fonts:
        return command
    fonts = Tools.from_environment().engines_directory / "fonts" / "dejavu"
    if not any(fonts.rglob("DejaVuSans.ttf")):
        unavailable("fonts")
    config = directory / "fonts.conf"
    config.write_text(_FONT_CONFIG.format(fonts=escape(str(fonts)), cache=escape(str(directory / "fonts"))))
    return ["env", f"FONTCONFIG_FILE={config}", *command]


@contextmanager
def _start_browser(directory: Path, *options: str, system_fonts: bool = False) -> Iterator[BrowserProcess]:
    program = chromium(directory, system_fonts=system_fonts)
    child_read, send = os.pipe()
    receive, child_write = os.pipe()
    launcher = [sys.executable, "-c", _LAUNCHER_SCRIPT, str(child_read), str(child_write)]
    command = [*launcher, *program, *options, "--remote-debugging-pipe", "about:blank"]
    die_with_parent = ["setpriv", "--pdeathsig", "KILL"] if shutil.which("setpriv") else []
    with (directory / "log").open("wb") as log:
        process = subprocess.Popen(
            [*die_with_parent, *command],
            pass_fds=(child_read, child_write),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
    os.close(child_read)
    os.close(child_write)
    try:
        yield BrowserProcess(process, send, receive)
    finally:
        process.kill()
        process.wait()
        os.close(send)
        os.close(receive)


class _SharedBrowser:
    """The browser that all tests of this process share, because starting one takes seconds."""

    def __init__(self) -> None:
        self._stack = ExitStack()
        self._running: BrowserProcess | None = None

    def running(self) -> BrowserProcess:
        """Return the browser process, starting it if necessary."""
        if self._running is None or self._running.process.poll() is not None:
            self.close()
            directory = self._stack.enter_context(directory_for("browser"))
            self._running = self._stack.enter_context(_start_browser(directory))
        return self._running

    def close(self) -> None:
        self._running = None
        self._stack.close()


_SHARED = _SharedBrowser()


def pytest_unconfigure() -> None:
    """Ends the shared browser after the last test."""
    _SHARED.close()


@contextmanager
def browser(directory: Path, *options: str, system_fonts: bool = False) -> Iterator[Browser]:
    """Open a tab in the shared browser or, with options or `system_fonts`, in a new one in `directory`."""
    own = _start_browser(directory, *options, system_fonts=system_fonts)
    with own if options or system_fonts else nullcontext(_SHARED.running()) as running:
        tab = Browser(running)
        yield tab
        tab.close()


@lru_cache
def axe() -> str:
    """Return the source of axe-core."""
    return (installed("axe") / "node_modules/axe-core/axe.min.js").read_text(encoding="utf-8")

// Theme, keyboard shortcut and live refresh. Every page also works without JavaScript.
"use strict";

const root = document.documentElement;
const all = (selector) => [...document.querySelectorAll(selector)];
const typing = () => document.activeElement.matches("input, select, textarea");
const controls = () => all("#page :is(a, button, summary, [tabindex])");
const identity = (control) => control.id || control.href || control.ariaLabel || control.textContent;
let frozen = false;
let restore = () => {};

document.addEventListener("click", ({ target }) => {
  if (target.closest("#live")) {
    frozen = !frozen;
    root.classList.toggle("frozen", frozen);
  } else if (target.closest("#theme")) {
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    root.dataset.theme = (root.dataset.theme || system) === "dark" ? "light" : "dark";
    localStorage.setItem("seapost-theme", root.dataset.theme);
  }
});

document.addEventListener("keydown", (event) => {
  const search = document.querySelector(".filters input:not([type=hidden])");
  if (event.key === "/" && search && !typing()) {
    event.preventDefault();
    search.focus();
  }
});

document.addEventListener("DOMContentLoaded", () => {
  const current = document.querySelector(".sidebar [aria-current]");
  if (current) current.parentElement.scrollLeft = current.offsetLeft - innerWidth / 3;
});

// A refresh must not discard what the user is typing, selecting or clicking.
function holdRefresh(event) {
  const edited = all("#page input").some((input) => input.value !== input.defaultValue);
  const busy = typing() || edited || !getSelection().isCollapsed || all("#page :active").length > 0;
  if (root.classList.toggle("frozen", frozen || busy || document.hidden)) event.preventDefault();
}

document.addEventListener("htmx:beforeRequest", holdRefresh);

document.addEventListener("htmx:beforeSwap", (event) => {
  holdRefresh(event);
  // The console's error pages replace the content. A proxy's error or login page does not.
  const ours = event.detail.serverResponse.includes('<div id="page"');
  Object.assign(event.detail, { shouldSwap: ours, isError: false });
  document.getElementById("stale").hidden = ours;

  const focused = identity(document.activeElement);
  const alike = () => controls().filter((control) => identity(control) === focused);
  const position = alike().indexOf(document.activeElement);
  const offsets = all(".scroll, pre").map((table) => table.scrollLeft);
  const open = all("details").map((details) => details.open);
  restore = () => {
    all("details").forEach((details, index) => (details.open = open[index]));
    all(".scroll, pre").forEach((table, index) => (table.scrollLeft = offsets[index]));
    alike()[position]?.focus({ preventScroll: true });
  };
});

document.addEventListener("htmx:afterSwap", () => restore());

for (const failure of ["htmx:sendError", "htmx:timeout"]) {
  document.addEventListener(failure, () => {
    document.getElementById("stale").hidden = false;
    root.classList.add("frozen");
  });
}

root.dataset.theme = localStorage.getItem("seapost-theme") ?? "";

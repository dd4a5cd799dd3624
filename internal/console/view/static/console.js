// The server renders all HTML. This script refreshes it in place, submits forms and streams search results.
"use strict";

const refreshMillis = 2000;
const refreshTimeoutMillis = 30000;
const toastMillis = 5000;
const unreachable = "The console does not respond. Check that it is running.";

/** @typedef {{notice?: string, location?: string, reload?: boolean}} Outcome */

/** @param {string} id */
const byId = (id) => document.getElementById(id);

/** @param {string} html */
const parse = (html) => new DOMParser().parseFromString(html, "text/html");

/**
 * Gives target the children of source. It keeps existing nodes, and with them the focus and the scroll positions.
 * @param {Element} target
 * @param {Element} source
 */
function morph(target, source) {
  const keyed = new Map([...target.children].map((child) => [child.id, child]));
  const idOf = (/** @type {Node} */ node) => (node instanceof Element ? node.id : "");
  let next = target.firstChild;
  for (const wanted of [...source.childNodes]) {
    const old = idOf(wanted) ? keyed.get(idOf(wanted)) : next;
    keyed.delete(idOf(wanted));
    if (!old || old.nodeName !== wanted.nodeName || idOf(old) !== idOf(wanted)) {
      target.insertBefore(wanted, next);
      continue;
    }
    if (old === next) next = old.nextSibling;
    else target.insertBefore(old, next);
    if (!old.isEqualNode(wanted)) update(old, wanted);
  }
  while (next) {
    const surplus = next;
    next = next.nextSibling;
    surplus.remove();
  }
}

/**
 * @param {Node} old
 * @param {Node} wanted
 */
function update(old, wanted) {
  if (!(old instanceof Element && wanted instanceof Element)) {
    old.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  morph(old, wanted);
}

let toastTimer = 0;

/** @param {string} message */
function toast(message) {
  const element = byId("toast");
  if (!element) return;
  element.textContent = message;
  element.showPopover();
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => element.hidePopover(), toastMillis);
}

// Live regions

let latestRefresh = 0;

/** Updates the elements with data-live, or marks them as outdated. */
async function refresh() {
  const turn = ++latestRefresh;
  let problem = "";
  try {
    const response = await fetch(location.href, { signal: AbortSignal.timeout(refreshTimeoutMillis) });
    const page = parse(await response.text());
    if (turn !== latestRefresh) return;
    const wasError = document.querySelector("main > #error") !== null;
    const replaced = wasError ? response.ok || response.status === 401 : [401, 403].includes(response.status);
    if (replaced && !document.querySelector("dialog[open]")) return location.reload();
    if (!response.ok && !wasError) problem = page.querySelector("#error p")?.textContent ?? "Reload the page.";
    for (const region of document.querySelectorAll("main [data-live]")) {
      const fresh = page.getElementById(region.id);
      if (fresh) morph(region, fresh);
    }
  } catch {
    problem = unreachable;
  }
  const banner = byId("stale");
  if (!banner) return;
  banner.hidden = !problem;
  banner.textContent = problem && `This page is out of date. ${problem}`;
}

async function keepFresh() {
  while (document.querySelector("[data-live]")) {
    await new Promise((resolve) => setTimeout(resolve, refreshMillis));
    if (!document.hidden) await refresh();
  }
}

// Messages

/** @type {EventSource | undefined} */
let stream;

/** Runs the search that the address specifies. */
function search() {
  const results = byId("results");
  if (!results) return;
  stream?.close();
  results.setAttribute("aria-busy", "true");
  stream = new EventSource(results.dataset.source + location.search);
  stream.onmessage = (event) => {
    morph(results, parse(event.data).body);
    results.removeAttribute("aria-busy");
    if (!byId("stop")) stream?.close();
  };
  stream.onerror = () => stopSearch("Disconnected. Search again to retry.");
}

/** @param {string} reason */
function stopSearch(reason) {
  stream?.close();
  byId("results")?.removeAttribute("aria-busy");
  byId("stop")?.remove();
  byId("phase")?.replaceChildren(reason);
}

/** Shows an example for the selected kind of search. */
function showExample() {
  const example = document.querySelector("#query [name=by] :checked")?.getAttribute("data-example");
  document.querySelector("#query [name=q]")?.setAttribute("placeholder", example ?? "");
}

/** @param {HTMLAnchorElement} link */
async function showRecord(link) {
  const drawer = byId("drawer");
  const html = await fetch(link.href).then((response) => response.text(), () => "");
  const record = parse(html).getElementById("record");
  if (!record || !(drawer instanceof HTMLDialogElement)) return location.assign(link.href);
  link.focus(); // the drawer returns the focus here
  drawer.replaceChildren(record);
  drawer.showModal();
}

/** @param {HTMLElement | null} element */
async function copy(element) {
  if (!element) return;
  try {
    await navigator.clipboard.writeText(element.textContent ?? "");
    toast("Copied");
  } catch {
    getSelection()?.selectAllChildren(element); // the clipboard needs HTTPS or localhost
    toast("Selected. Copy it with the keyboard.");
  }
}

// Forms

/** @param {HTMLFormElement} form */
const fieldsOf = (form) => [...new FormData(form)].map(([name, value]) => [name, String(value)]);

/**
 * Puts the fields of a form into the address, and shows the result.
 * @param {HTMLFormElement} form
 */
function applyQuery(form) {
  const address = new URL(location.pathname, location.href);
  address.search = String(new URLSearchParams(fieldsOf(form).filter(([, value]) => value)));
  history.replaceState(null, "", address);
  if (form.id === "query") search();
  else refresh();
}

/**
 * Submits an action. An error or a request for confirmation appears in the form, which keeps its input.
 * @param {HTMLFormElement} form
 */
async function post(form) {
  if (form.hasAttribute("aria-busy")) return;
  form.setAttribute("aria-busy", "true");
  try {
    const state = () => JSON.stringify([form.action, fieldsOf(form)]);
    const submitted = state();
    const response = await fetch(form.action, { method: "POST", body: new URLSearchParams(fieldsOf(form)) });
    if (response.ok) return finish(form, await response.json());
    const reply = parse(await response.text()).body;
    if (response.status === 409 && state() !== submitted) return; // an outdated preview
    showReply(form, reply);
    const confirm = form.elements.namedItem("confirm");
    if (confirm instanceof HTMLInputElement) confirm.focus();
  } catch {
    showReply(form, parse(unreachable).body);
  } finally {
    form.removeAttribute("aria-busy");
  }
}

/**
 * Shows a response in its form, or in a toast if the form is only a button.
 * @param {HTMLFormElement} form
 * @param {HTMLElement} reply
 */
function showReply(form, reply) {
  const place = form.querySelector(".reply");
  if (place) place.replaceChildren(...reply.childNodes);
  else toast(reply.textContent ?? "");
}

/**
 * @param {HTMLFormElement} form
 * @param {Outcome} outcome
 */
function finish(form, outcome) {
  if (outcome.reload) return location.reload();
  if (outcome.location) {
    sessionStorage.setItem("notice", outcome.notice ?? "");
    return location.assign(outcome.location);
  }
  if (form.querySelector("[type=password]")) form.reset();
  form.querySelector(".reply")?.replaceChildren();
  form.closest("dialog")?.close();
  toast(outcome.notice ?? "Done");
  refresh();
  if (!new URLSearchParams(location.search).has("q")) search(); // a search with a term may take long to repeat
}

/**
 * @param {string} id
 * @param {string} [values] a query string that replaces the form's input
 * @param {string} [action] an address that replaces the form's own
 * @returns {HTMLFormElement | undefined}
 */
function openDialog(id, values, action) {
  const dialog = byId(id);
  const form = dialog?.querySelector("form");
  if (!(dialog instanceof HTMLDialogElement) || !form) return undefined;
  form.querySelector(".reply")?.replaceChildren();
  if (action) form.action = action;
  if (values !== undefined) form.reset();
  for (const [name, value] of new URLSearchParams(values)) {
    const field = form.elements.namedItem(name);
    if (field instanceof HTMLInputElement || field instanceof HTMLSelectElement) field.value = value;
  }
  dialog.ariaLabel = form.querySelector("h2")?.textContent ?? null;
  dialog.showModal();
  return form;
}

/** @param {string} action the address of an action that responds with a request for confirmation */
function askToConfirm(action) {
  const form = openDialog("confirm", undefined, action);
  if (form) post(form);
}

/**
 * Closes the dialog around a button, or else the confirmation.
 * @param {HTMLButtonElement} button
 */
function dismiss(button) {
  const dialog = button.closest("dialog");
  if (dialog) dialog.close();
  else button.closest(".reply")?.replaceChildren();
}

function toggleTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const chosen = (document.documentElement.dataset.theme || system) === "dark" ? "light" : "dark";
  document.documentElement.dataset.theme = chosen;
  localStorage.setItem("theme", chosen === system ? "" : chosen);
}

// Events

document.addEventListener("submit", (event) => {
  if (!(event.target instanceof HTMLFormElement)) return;
  event.preventDefault();
  if (event.target.method === "post") post(event.target);
  else applyQuery(event.target);
});

document.addEventListener("input", ({ target }) => {
  const form = target instanceof Element && target.closest("form");
  if (!form) return;
  if (target instanceof HTMLInputElement && target.dataset.expect) {
    target.setCustomValidity(target.value.trim() === target.dataset.expect ? "" : "The name does not match.");
  } else if (form.method === "post") {
    form.querySelector(".reply")?.replaceChildren(); // a preview no longer applies
  } else if (target.matches("[data-filter] *, #query :is(select, [type=radio], [type=checkbox])")) {
    showExample();
    applyQuery(form);
  }
});

document.addEventListener("click", (event) => {
  if (!(event.target instanceof Element)) return;
  const link = event.target.closest(".records tr")?.querySelector("a");
  if (link && !event.ctrlKey && !event.metaKey && !event.shiftKey) {
    event.preventDefault();
    if (event.target === link || getSelection()?.isCollapsed) showRecord(link);
  }
  const button = event.target.closest("button");
  if (!button) return;
  const data = button.dataset;
  if (data.open) openDialog(data.open, data.fill, data.action);
  else if (data.confirm) askToConfirm(data.confirm);
  else if (data.copy) copy(byId(data.copy));
  else if ("close" in data) dismiss(button);
  else if (button.matches(".fold")) button.ariaExpanded = String(button.ariaExpanded !== "true");
  else if (button.id === "stop") stopSearch("Stopped");
  else if (button.id === "theme") toggleTheme();
});

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || document.activeElement?.closest("input, textarea, select, dialog")) return;
  const rows = [...document.querySelectorAll("td:first-child > a")];
  const at = rows.findIndex((row) => row === document.activeElement);
  /** @type {Record<string, Element | null | undefined>} */
  const targets = { "/": document.querySelector("[type=search]"), j: rows[at + 1], k: rows[at - 1] };
  const target = targets[event.key];
  if (!(target instanceof HTMLElement)) return;
  event.preventDefault();
  target.focus();
});

document.addEventListener("DOMContentLoaded", () => {
  const notice = sessionStorage.getItem("notice");
  sessionStorage.removeItem("notice");
  if (notice) toast(notice);
  showExample();
  search();
  keepFresh();
});

// This runs before the first paint, so that a page never flashes in the other theme.
document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "";

// Keeps a page current. The server words and draws everything, so the page says the same without this script.
"use strict";

const period = document.body.dataset.refresh * 1000;
const zone = document.body.dataset.zone;
const find = (selector, root = document) => root.querySelector(selector);
const findAll = selector => [...document.querySelectorAll(selector)];
const focusable = "main :is(a, button, input, summary, [tabindex])";
let updated = Date.now();
let timer;

// showLocalTime adds the reader's own time to the onset of an incident.
function showLocalTime() {
  for (const element of findAll("time.local")) {
    const at = new Date(element.dateTime);
    const own = at.toLocaleTimeString([], { timeStyle: "short" });
    if (own !== at.toLocaleTimeString([], { timeStyle: "short", timeZone: zone })) element.textContent = `${own} your time`;
  }
}

// update makes a node like a fresh one. It replaces only the parts that differ, so that a tooltip or an open
// date picker outlasts it.
function update(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  const isSameElement = node.cloneNode().isEqualNode(fresh.cloneNode());
  if (!isSameElement || node.childNodes.length !== fresh.childNodes.length) return node.replaceWith(fresh);
  const children = [...fresh.childNodes];
  [...node.childNodes].forEach((child, i) => update(child, children[i]));
}

// filterDomains hides the domains that do not match the search field, while the reader types. Enter asks the server.
function filterDomains(page) {
  const wanted = find(".find [type=search]")?.value.split("@").pop().trim().toLowerCase() ?? "";
  for (const e of page.querySelectorAll("#domains :is(li, tbody tr)")) {
    e.hidden = wanted !== "" && !(find("th", e) ?? e).textContent.toLowerCase().includes(wanted);
  }
}

// searchAgain gets the other domains back when the reader changes a search that the server has answered.
function searchAgain(field) {
  const address = new URL(location.href);
  if (!field.matches(".find [type=search]") || !address.searchParams.has("find")) return;
  address.searchParams.delete("find");
  history.replaceState(null, "", address);
  field.defaultValue = ""; // as on the next page, so that the field is not replaced
  refresh();
}

// replaceContent keeps what the reader has opened, scrolled to, typed and focused.
function replaceContent(page) {
  const focused = document.activeElement;
  const place = findAll(focusable).indexOf(focused);
  const scrolled = findAll(".scroll").map(e => [e.id, e.scrollLeft, e.scrollTop]);
  for (const e of findAll("details")) page.getElementById(e.id)?.toggleAttribute("open", e.open);
  const forms = findAll(".goto, .find");
  filterDomains(page);
  for (const part of ["main", ".clock"]) update(find(part), find(part, page));
  for (const form of forms.filter(e => !e.isConnected)) find(`.${form.className}`)?.replaceWith(form); // with what is being typed
  for (const [id, x, y] of scrolled) document.getElementById(id)?.scrollTo(x, y);
  if (document.activeElement !== focused) {
    const link = focused.getAttribute("href");
    const all = findAll(focusable);
    (all.find(e => e === focused || link && e.getAttribute("href") === link) ?? all[place])?.focus({ preventScroll: true });
  }
  if (document.title !== page.title) {
    find("[role=status]").textContent = document.title = page.title;
    find("[rel=icon]").replaceWith(find("[rel=icon]", page));
  }
  showLocalTime();
}

// moveFocus lets the arrow keys go from bar to bar. The Tab key stops only at a few of them.
function moveFocus(event) {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (!step || event.altKey || !event.target.matches(".strip > a")) return;
  const left = bar => bar.getBoundingClientRect().left;
  const bars = [...event.target.parentNode.children].sort((a, b) => left(a) - left(b));
  bars[bars.indexOf(event.target) + step]?.focus();
  event.preventDefault();
}

// refresh greys out a page that it cannot update: an old "healthy" is the worst that a wall can show.
async function refresh() {
  clearTimeout(timer);
  const asked = location.search;
  let obstacle = "it does not update while text is selected";
  try {
    const response = await fetch(location.href, { signal: AbortSignal.timeout(10000) });
    if (!response.ok) throw new Error(response.statusText);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (asked !== location.search) return; // a newer request is under way
    if (getSelection().isCollapsed && !find("main :active")) {
      replaceContent(page);
      updated = Date.now();
    }
  } catch {
    obstacle = "the server does not answer";
  }
  const warning = Date.now() - updated > period + 12000 ? `This page is out of date: ${obstacle}.` : "";
  if (find(".stale").textContent !== warning) find(".stale").textContent = warning;
  clearTimeout(timer);
  timer = setTimeout(refresh, period);
}

document.addEventListener("input", event => {
  filterDomains(document);
  searchAgain(event.target);
});
document.addEventListener("keydown", moveFocus);
showLocalTime();
if (period) timer = setTimeout(refresh, period);

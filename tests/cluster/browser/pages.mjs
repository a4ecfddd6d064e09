// Reads the pages as a person would. TestBrowser runs it: node pages.mjs URL route|domain|many [DIRECTORY FOR PICTURES]
import assert from "node:assert/strict";
import { chromium } from "playwright-core";
import { findFlaws, readText, writePicture } from "./common.mjs";

const [baseURL, scene, pictures] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--disable-gpu"] });
const errors = []; // of scripts, of the content security policy, and missing files

async function openDevice(options) {
  const page = await browser.newPage({ baseURL, locale: "en-GB", timezoneId: "UTC", viewport: { width: 1280, height: 800 }, ...options });
  page.setDefaultTimeout(120_000);
  page.on("pageerror", e => errors.push(e.message));
  page.on("console", m => m.type() === "error" && !m.location().url.endsWith("favicon.ico") && errors.push(m.text())); // reports have no icon
  return page;
}

const command = async path => assert((await fetch(`${baseURL}/test/${path}`, { method: "POST" })).ok);
const readStatus = async () => (await fetch(`${baseURL}/api/v1/status`)).json();

// advanceTo lets virtual time pass until the service is in a state. It returns the states on the way.
async function advanceTo(wanted, limit = 1800) {
  const passed = new Set();
  for (let seconds = 0; seconds <= limit; seconds += 10) {
    const { state } = (await readStatus()).services[0];
    if (state === wanted) {
      console.log(`${[...passed, state].join(" → ")} in ${seconds} virtual seconds`);
      return passed;
    }
    passed.add(state);
    await command("wait/10s");
  }
  assert.fail(`not ${wanted} after ${limit} s, only ${[...passed]}`);
}

const count = (page, selector) => page.locator(selector).count();

// read checks a page on both devices, and leaves them there.
async function read(name, path, ...patterns) {
  for (const page of [desktop, phone]) {
    await page.goto(path);
    await page.evaluate(() => document.querySelector(".buttons")?.remove()); // only the demo has them
    await photograph(page, page === phone ? `${name}-phone` : name);
    const text = await readText(page);
    for (const pattern of patterns) assert.match(text, pattern);
    assert.deepEqual(await page.evaluate(findFlaws), [], name);
    assert(await page.evaluate(() => (document.querySelector(".hero:first-child .facts > :last-child dd") ?? document.querySelector("h1")).getBoundingClientRect().bottom < innerHeight),
      `${name}: the answer is not on the first screen`);
    if (path === "/public/" && scene === "route") assert.doesNotMatch(await page.content(), /eu-west|\.test|queued|storage|AC-5501/);
  }
}

// readRegions unfolds what each region sees on the status page, and checks it on both devices.
async function readRegions(name, pattern) {
  for (const page of [desktop, phone]) {
    await page.goto("/");
    assert.doesNotMatch(await readText(page), pattern);
    await page.click("#regions > summary");
    await photograph(page, page === phone ? `${name}-phone` : name);
    assert.match(await readText(page), pattern);
    assert.deepEqual(await page.evaluate(findFlaws), [], name);
  }
}

const documented = ["status-domains", "status-path", "status-ok", "status-outage", "status-outage-phone", "incident", "public-ok-phone", "public-outage", "public-domain-phone"];

async function photograph(page, name) {
  if (pictures && (documented.includes(name) || process.env.ALL_PICTURES)) {
    const clip = name === "status-path" ? { x: 0, y: 0, width: 1280, height: 1320 } : undefined; // the README shows only the top
    await writePicture(page, `${pictures}/${name}.png`, clip);
  }
}

async function pressButton(name) {
  await desktop.goto("/");
  await Promise.all([desktop.waitForEvent("load"), desktop.getByRole("button", { name }).click()]);
}

const desktop = await openDevice();
const phone = await openDevice({ viewport: { width: 390, height: 740 }, colorScheme: "dark", timezoneId: "Asia/Tokyo" });
const incident = "/incidents/delivery/acme/1";

if (scene === "many") {
  await command("wait/40m");
  await read("status-domains-ok", "/", /^Mail is working/, /12 domains 12 working/);
  await pressButton("Hold the mail");
  await command("wait/5m");
  await read("status-domains", "/", /Affected 12 domains/, /12 domains 12 stuck/);
  await read("public-domains", "/public/", /^Incoming and outgoing email is stuck for 12 domains/);
  await read("incident-domains", `/incidents/${(await readStatus()).incidents[0].id}`, /Affected 12 domains/);

  const { services, incidents } = await readStatus();
  const untested = services.find(s => s.state === "down" && !incidents[0].services.includes(s.name)).path.domain;
  await read("status-untested", `/?domain=${untested}`, /Inbound mail stuck/);
  assert.equal(await count(desktop, "#service-" + untested.replaceAll(".", "\\.") + "-inbound .sign.up"), 0);
  await read("public-untested", `/public/domains/${untested}/`, /^Incoming and outgoing email is stuck/);
  assert.deepEqual(errors, []);
  await browser.close();
  process.exit();
}

if (scene === "domain") {
  await command("wait/45m"); // ten test messages show what is usual
  await read("status-path-ok", "/", /^Mail is working/, /Inbound mail outside · 3 s .* gateway · 1 s Acme mailboxes · 1 s/);
  await pressButton("Hold the mail");
  await advanceTo("down");
  await command("wait/2m");
  const marked = [/^example.test: inbound and outbound mail is stuck/, /Mail to and from example.test is stuck at Acme/, /Affected example.test seen/, /Contact Acme: \+44/, /gateway · 1 s Acme: at fault/];
  await read("status-path", "/", ...marked);
  await read("incident-path", incident, ...marked);
  await desktop.goto("/public/");
  assert.doesNotMatch(await readText(desktop), /acme|outside-|tenant|gateway/i);

  const text = "Mail from and to outside is stuck. We have called the provider, and will write again at 04:00.";
  const remark = { kind: "update", incident: "delivery/acme/1", author: "ann", text };
  assert((await fetch(`${baseURL}/api/v1/remarks`, { method: "POST", headers: { Authorization: "Bearer demo-demo-demo-demo" }, body: JSON.stringify(remark) })).ok);
  await command("wait/10s");
  await read("public-domain", "/public/domains/example.test/", /From our team.*We have called the provider/);
  await desktop.getByRole("link", { name: "This month" }).click();
  await desktop.getByRole("heading", { name: "Uptime report for December 2026" }).waitFor();
  await photograph(desktop, "public-sla");
  assert.deepEqual(errors, []);
  await browser.close();
  process.exit();
}

await command("wait/2s");
await read("status-first", "/", /Too early to say/, /no result yet/);

await command("seed/");
await command("wait/17m");
await read("status-ok", "/", /^Mail is working/, /usually [\d.]+ s/, /100 %/);
assert.equal(await count(desktop, ".latency .line"), 5);
assert.equal(await desktop.locator(".days .plot rect").evaluateAll(all => all.reduce((days, bar) => days + bar.width.baseVal.value, 0)), 90);
assert.equal(await phone.evaluate(() => getComputedStyle(document.body).backgroundColor), "rgb(14, 18, 23)");
await read("status-week", "/?domain=acme-inbound&days=7", /Median delivery time, last 7 days/);
await read("status-90-days", "/?domain=acme-inbound&days=90", /Median delivery time, last 90 days/);
await read("status-several-ok", "/several", /^Mail is working/, /office-relay/);
await read("public-ok", "/public/", /^Email works/, /Mail from outside/, /100 %/);

// The page follows an outage without a reload, and keeps the chart that the reader has opened.
await pressButton("Hold the mail");
await desktop.evaluate(() => { window.sameDocument = true; document.querySelector(".zoom summary").click(); });
await desktop.waitForSelector(".uplot canvas");
await photograph(desktop, "status-zoom");
await advanceTo("down");
await desktop.waitForSelector(".hero.down");
assert(await desktop.evaluate(() => window.sameDocument && document.querySelector(".zoom[open] .u-legend").innerText.includes("eu-west")));

await command("wait/2m");
const facts = [/Since 03:0\d:\d\d UTC/, /Affected acme-inbound Everyone who waits/, /Is mail lost\? Not known yet/, /What to do now.*AC-5501.*queued as \w+/];
await readRegions("status-regions", /eu-west stuck \(stage delivery, since \S+ 250 /);
await read("status-outage", "/", /^acme-inbound: mail is stuck\. Call Acme/, ...facts);
assert.match(await readText(phone), /12:0\d your time/);
const plain = await openDevice({ javaScriptEnabled: false });
await plain.route(`${baseURL}/`, async route => { // a reload must not interrupt the comparison
  const response = await route.fetch();
  await route.fulfill({ response, body: (await response.text()).replace('http-equiv="refresh"', "") });
});
await plain.goto("/");
assert.equal(await readText(plain), (await readText(desktop)).replace(" Zoom in, and read the figures", ""));
await plain.emulateMedia({ media: "print", colorScheme: "dark" });
await plain.setViewportSize({ width: 720, height: 1000 });
assert.equal(await plain.evaluate(() => getComputedStyle(document.querySelector("h1")).color), "rgb(0, 0, 0)");
assert.deepEqual(await plain.evaluate(findFlaws), []);
await photograph(plain, "status-print");
await plain.close();
await read("status-several", "/several", /^acme-inbound: mail is stuck/, /acme-inbound stuck.*office-relay working/);
await read("incident-open", incident, ...facts, /The problem begins.*Incident declared.*Alert sent/, /\d+ not arrived/);
await read("public-outage", "/public/", /^Mail from outside is stuck/, /began 03:0\d/, /Everyone who waits/, /Not known yet/);

await pressButton("Release it");
await advanceTo("recovering", 40);
await command("wait/30s");
await read("status-recovering", "/", /^Mail is working again/);
assert(!(await advanceTo("up")).has("down"));
await command("wait/1m");
const { mail } = (await readStatus()).incidents.find(i => incident.endsWith(i.id));
await read("incident", incident, /was stuck for \d min/, /Was mail lost\? No /, new RegExp(`${mail.sent} test messages `), /Alert sent.*Incident closed/);
assert.equal(await count(desktop, "#mail tbody tr"), mail.sent);
assert.equal(await count(desktop, ".marks use"), mail.sent);
assert.match(await desktop.innerText(".waterfall .slow"), /mx\d\.gateway\.test → mail\.tenant\.test\s+\d min/);

await command("mode/answer 452 4.3.1 <b>insufficient system storage");
await advanceTo("down");
await command("wait/2m");
await read("status-refused", "/", /mail is refused/);
await readRegions("status-refused-regions", /eu-west refused \(stage envelope.*452 4\.3\.1 <b>insufficient system storage/);
await read("public-refused", "/public/", /is refused/);
await command("mode/normal");
await advanceTo("recovering", 100);

await command("mode/late 90s");
await advanceTo("degraded", 2400); // just after two outages, it takes half an hour to recognise slow mail
await command("wait/3m");
await read("status-slow", "/", /mail is delayed/, /took 1 min 3\d s/);
await command("mode/normal");
await advanceTo("recovering");

await advanceTo("up");
await command("mode/drop");
await advanceTo("down");
await command("wait/8m");
await read("status-loss", "/", /mail is stuck/, /Is mail lost\? Not known yet/);
await read("public-loss", "/public/", /is stuck/, /Is email lost this time\? Not known yet/);
await command("mode/normal");
await advanceTo("recovering", 100);
await advanceTo("up");
await read("public-lost", "/public/", /^New email is arriving/, /may still be waiting/, /may then arrive twice/);

await command("isolate/ap-south");
await command("mode/answer 550 5.7.1 this account is blocked");
await command("wait/12m"); // until it alerts
await advanceTo("blind");
await read("status-blind", "/", /^The monitor cannot test/);
await readRegions("status-blind-regions", /ap-south unknown: not reporting/);
await read("incident-blind", `/incidents/${(await readStatus()).incidents.find(i => i.level === "blind").id}`, /Concerns acme-inbound/);
assert.deepEqual(errors, []);

// A page that loses its server says so.
await desktop.context().setOffline(true);
await desktop.evaluate(() => { const now = Date.now; Date.now = () => now() + 60_000; });
await desktop.getByText("This page is out of date").waitFor();
await browser.close();

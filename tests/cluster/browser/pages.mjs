// Reads the pages as a person would, in the scenes route, domain and many of TestBrowser.
import assert from "node:assert/strict";
import { findFlaws, readText } from "./common.mjs";
import { advanceTo, baseURL, browser, command, count, desktop, errors, finish, openDevice, phone, photograph, pressButton, read, readStatus, scene } from "./session.mjs";

const incident = "/incidents/delivery/acme/1";

if (scene === "many") {
  await command("wait/40m");
  await read("status-domains-ok", "/", /^Mail is working/, /12 domains .*12 working/);
  await pressButton("Hold the mail");
  await command("wait/5m");
  await read("status-domains-table", "/?view=table", /stuck for 12 domains/, /12 domains 12 stuck/);
  await read("public-domains", "/public/", /^Incoming and outgoing email is stuck for 12 domains/);
  await read("incident-domains", `/incidents/${(await readStatus()).incidents[0].id}`, /Affected 12 domains/);

  const { services, incidents } = await readStatus();
  const untested = services.find(s => s.state === "down" && !incidents[0].services.includes(s.name)).path.domain;
  await read("status-untested", `/?domain=${untested}`, /Inbound mail stuck/);
  assert.equal(await count(desktop, "#service-" + untested.replaceAll(".", "\\.") + "-inbound .up"), 0);
  await read("public-untested", `/public/domains/${untested}/`, /^Incoming and outgoing email is stuck/);
  await finish();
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
  await finish();
}

await command("wait/2s");
await read("status-first", "/", /It is unknown whether mail works/, /no result yet/);

await command("seed/");
await command("wait/17m");
await read("route-ok", "/", /^Mail is working/, /usually takes [\d.]+ s/, /100 %/);
assert.equal(await count(desktop, ".lane"), 5);
assert.equal(await phone.evaluate(() => getComputedStyle(document.body).backgroundColor), "rgb(14, 18, 23)");
await read("status-week", "/?domain=acme-inbound&period=7d", /Tue 8 Dec, 03:0\d to Tue 15 Dec/, /the worst of 2 h/);
await read("status-90-days", "/?domain=acme-inbound&period=90d", /The history has nothing earlier/, /not monitored/);
await read("status-several-ok", "/several", /^Mail is working/, /office-relay/);
await read("public-ok", "/public/", /^Email works/, /Mail from outside/, /100 %/);

// The page follows an outage without a reload, and keeps the time that the reader is typing.
await pressButton("Hold the mail");
await desktop.evaluate(() => { window.sameDocument = true; });
await desktop.fill(".goto [name=at]", "2026-12-14T14:10");
await advanceTo("down");
await desktop.waitForSelector(".hero.down");
assert(await desktop.evaluate(() => window.sameDocument));
assert.equal(await desktop.inputValue(".goto [name=at]"), "2026-12-14T14:10");

await command("wait/2m");
const facts = [/The trouble began 03:0\d:\d\d UTC/, /Affected acme-inbound Everyone who waits/, /Is mail lost\? Not known yet/, /What to do now.*AC-5501.*queued as \w+/];
await read("status-route", "/", /^acme-inbound: mail is stuck\. Call Acme/, /eu-west: stuck \(stage delivery, since \S+ 250 /, ...facts);
assert.match(await readText(phone), /12:0\d your time/);
const plain = await openDevice({ javaScriptEnabled: false });
await plain.route(`${baseURL}/`, async route => { // a reload must not interrupt the comparison
  const response = await route.fetch();
  await route.fulfill({ response, body: (await response.text()).replace('http-equiv="refresh"', "") });
});
await plain.goto("/");
assert.equal(await readText(plain), await readText(desktop));
await plain.emulateMedia({ media: "print", colorScheme: "dark" });
await plain.setViewportSize({ width: 720, height: 1000 });
assert.equal(await plain.evaluate(() => getComputedStyle(document.querySelector("h1")).color), "rgb(0, 0, 0)");
assert.deepEqual(await plain.evaluate(findFlaws), []);
await photograph(plain, "status-print");
await plain.close();

// Without a script, a page reloads even if its URL has a fragment.
const reloading = await openDevice({ javaScriptEnabled: false });
await reloading.goto("/?domain=acme-inbound&period=2h&at=2026-12-14T14:10#lanes");
await reloading.waitForEvent("load");
assert.match(await readText(reloading), /Mon 14 Dec, 13:10 to 15:10/);
await reloading.close();
await read("status-several", "/several", /^acme-inbound: mail is stuck/, /1 stuck .*acme-inbound 1 working office-relay/);
await read("incident-open", incident, ...facts, /The problem begins.*Incident declared.*Alert sent/, /\d+ not arrived/);
await read("public-outage", "/public/", /^Mail from outside is stuck/, /began 03:0\d/, /Everyone who waits/, /Not known yet/);

await pressButton("Release it");
await advanceTo("recovering", 40);
await command("wait/30s");
await read("status-recovering", "/", /^Mail is working again/);
assert(!(await advanceTo("up")).has("down"));
await command("wait/1m");
const { mail } = (await readStatus()).incidents.find(i => incident.endsWith(i.id));
await read("route-incident", incident, /was stuck for \d min/, /Was mail lost\? No /, new RegExp(`${mail.sent} test messages `), /Alert sent.*Incident closed/);
assert.equal(await count(desktop, "#mail tbody tr"), mail.sent);
const links = selector => desktop.locator(selector).evaluateAll(all => all.map(a => a.getAttribute("href")));
const drawn = await links(".lane a");
for (const row of await links("#mail tbody a")) assert(drawn.includes(row), `no bar leads to ${row}`);
assert.match(await desktop.innerText(".waterfall .marked"), /mx\d\.gateway\.test → mail\.tenant\.test.*\d min/s);

await command("mode/answer 452 4.3.1 <b>insufficient system storage");
await advanceTo("down");
await command("wait/2m");
await read("status-refused", "/", /mail is refused/, /eu-west: refused \(stage envelope.*452 4\.3\.1 <b>insufficient system storage/);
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
await read("status-blind", "/", /^The monitor cannot test/, /ap-south: unknown: not reporting/);
await read("incident-blind", `/incidents/${(await readStatus()).incidents.find(i => i.level === "blind").id}`, /Concerns acme-inbound/);
assert.deepEqual(errors, []);

// A page that loses its server says so.
await desktop.context().setOffline(true);
await desktop.evaluate(() => { const now = Date.now; Date.now = () => now() + 60_000; });
await desktop.getByText("This page is out of date").waitFor();
await browser.close();

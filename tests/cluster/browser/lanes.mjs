// Looks at the test messages as a person would, in the scenes readme, yesterday, one and nine of TestBrowser.
import assert from "node:assert/strict";
import { readText } from "./common.mjs";
import { advanceTo, baseURL, command, count, desktop, finish, openDevice, photograph, pressButton, read, scene } from "./session.mjs";

const readJSON = async path => (await fetch(baseURL + path)).json();
const inbound = "[id='service-example.test-inbound']";

// follow clicks, and waits for the next page.
async function follow(page, target) {
  const loaded = page.waitForEvent("load", { timeout: 0 });
  await target.click();
  await loaded;
}

// readFigures returns the figures of a direction on the laptop, by their labels.
const readFigures = direction => desktop.locator(`${direction} .figures > div`).evaluateAll(all =>
  Object.fromEntries(all.map(e => [e.firstChild.innerText, [...e.querySelectorAll("dd")].map(dd => dd.innerText).join(", ")])));

async function expectLanesOnFirstScreen(regions) {
  await desktop.goto("/"); // with the demo's buttons
  assert.equal(await count(desktop, ".direction:first-of-type .lane"), regions);
  const { y, height } = await desktop.locator(".direction:first-of-type .lane").last().boundingBox();
  assert(y + height <= 900, `the first direction's lanes end at ${y + height} pixels`);
}

if (scene === "one" || scene === "nine") {
  await command("wait/50m");
  await read(`status-${scene}-ok`, "/", /^Mail is working/);
  await pressButton("Hold the mail");
  await advanceTo("down");
  await command("wait/4m");
  await read(`status-${scene}`, "/", /^example.test: inbound .* stuck/);
  await expectLanesOnFirstScreen(scene === "one" ? 1 : 9);
  await finish();
}

if (scene === "readme") {
  await read("status-first-minute", "/", /The history has nothing earlier/);
  await command("until/08:25");
  await pressButton("Pull the cable");
  await command("until/08:45");
  await read("status-cut", "/", /ap-south: unknown: not reporting/);
  await pressButton("Plug it in");
  await command("until/09:40");
  await read("status-ok", "/", /^Mail is working/, /In ap-south, the region's own network failed.* no alert was sent/);
  assert.equal(await count(desktop, `${inbound} .band-own`), 1);

  await pressButton("Hold the mail");
  await command("until/10:00");
  await read("status-outage", "/", /3 of 3 regions see it now, and 2 must agree/, /250 2\.0\.0/, /What to do now/, /The path of the mail/);
  const card = await desktop.locator("#lanes").boundingBox();
  await photograph(desktop, "readme", { x: card.x - 16, y: 0, width: card.width + 32, height: card.y + card.height + 16 });
  await expectLanesOnFirstScreen(3);

  // The keyboard reaches a bar, and the one before it.
  await desktop.locator("[rel=prev], .switch a").last().focus();
  await desktop.keyboard.press("Tab");
  await desktop.keyboard.press("ArrowLeft");
  await Promise.all([desktop.waitForEvent("load"), desktop.keyboard.press("Enter")]);
  assert.match(await readText(desktop), /^This test message .* Inbound mail of example.test, sent from ap-south/);

  await desktop.goto("/");
  await follow(desktop, desktop.locator(`${inbound} .lane a:has([href="#bar-wait"])`).last());
  await read("message-waiting", desktop.url(), /^This test message has not arrived/, /Queued as \w+/);

  await command("drain/20m");
  await command("wait/12m");
  await read("status-backlog", "/", /may still be waiting|is working again/);
  await read("public-backlog", "/public/", /waiting/);
  await read("incident-backlog", "/incidents/delivery/mimecast/1", /not arrived/);
  await command("wait/40m");
  await read("incident", "/incidents/delivery/mimecast/1", /Was mail lost\? No /);
  await follow(desktop, desktop.locator("#fate-late tbody a").first());
  await read("message", desktop.url(), /^This test message was late/, /Mimecast → tenant.test/, /SPF pass DKIM not reported/, /TLS 1.3/);

  // The page's downtime is the incident's.
  const incident = await readJSON("/api/v1/incidents/delivery/mimecast/1");
  await read("status-after", "/?period=1d", /^Mail is working/);
  for (const service of incident.services) {
    const down = incident.spans.filter(s => s.service === service).reduce((sum, s) => sum + s.down, 0);
    assert(down >= 15, `${service} was down for ${down} minutes`);
    assert.match((await readFigures(`[id='service-${service}']`)).uptime, new RegExp(`, ${down} min down`));
  }
  await finish();
}

// One message is slow, and later some are refused. The next morning, somebody asks about them.
await command("until/14:09");
await command("delay-one/100s");
await command("until/16:00");
await command("tenant/answer 554 5.3.0 <img src=x onerror=alert(1)> no thanks");
await command("wait/9m");
await command("tenant/normal");
await command("until/09:00");
await read("status-two-domains", "/", /^Mail is working/, /Mimecast and tenant.test example.test Inbound mail working/);
await follow(desktop, desktop.getByRole("link", { name: "Uptime" }));
await read("status-two-domains-days", desktop.url(), /Each bar is a day/);
assert.match(await readText(desktop), /The last 2 days/);

// It takes three clicks from the overview to that time, and needs no script.
const plain = await openDevice({ javaScriptEnabled: false });
const findBar = (direction, shape) => plain.locator(`${direction} .lane a:has([href="#bar-${shape}"])`).last(); // the one on top
async function openBar(direction, shape) {
  await plain.goto("/");
  await follow(plain, plain.getByRole("link", { name: "example.test", exact: true }));
  await follow(plain, plain.getByRole("link", { name: "Day", exact: true }));
  await follow(plain, findBar(direction, shape));
  if (!plain.url().includes("/messages/")) await follow(plain, findBar(direction, shape));
}

await openBar(inbound, "late");
await read("message-slow", plain.url(), /^This test message was late: it took 1 min 4\d s.* at 14 Dec, 14:[01]\d/, /Its longest step took 1 min \d\d s: Mimecast → /);
await follow(desktop, desktop.getByRole("link", { name: "All test messages around that time" }));
await read("status-yesterday", desktop.url(), /Mon 14 Dec, 1\d:\d\d to 15:\d\d UTC/);

await openBar("[id='service-example.test-outbound']", "failed");
await read("message-refused", plain.url(), /^This test message was refused/, /554 5\.3\.0 <img src=x onerror=alert\(1\)> no thanks/);
assert.equal(await count(desktop, "main img"), 0);

await desktop.goto("/?domain=example.test");
await desktop.fill(".goto [name=at]", "2026-12-14T16:05");
await follow(desktop, desktop.getByRole("button", { name: "Show" }));
assert.match(await readText(desktop), /Mon 14 Dec, 15:05 to 17:05 UTC/);
await follow(desktop, desktop.getByRole("link", { name: "Earlier" }));
assert.match(await readText(desktop), /to 15:05 UTC/);

// The figures of all that the monitor has seen are those of the SLA report.
await read("status-day", "/?domain=example.test&period=1d", /a bar is the worst of/);
await read("status-all", "/?domain=example.test&period=90d", /The history has nothing earlier/);
for (const { service, count: mail, minutes, unknown, down } of await readJSON("/api/v1/sla/2026-12?domain=example.test")) {
  const figures = await readFigures(`[id='service-${service}']`);
  const counted = mail.sent - mail.unknown - mail.pending; // some may be under way
  assert.equal(figures["not arrived"], `${mail.missing} of ${counted}`, service);
  assert.equal(figures.refused, mail.failed ? `${mail.failed} of ${counted}` : undefined, service);

  const uptime = 100 * (1 - down / (minutes - unknown));
  assert(Math.abs(parseFloat(figures.uptime) - uptime) < 0.01, `${service}: the page has ${figures.uptime}, and the report ${uptime}`);
  console.log(service, figures);
}
await finish();

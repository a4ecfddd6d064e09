// Follows an alert on a phone, through nginx. TestBrowserOnAPhone runs it: node phone.mjs TEST-ADDRESS NGINX-ADDRESS [DIRECTORY FOR PICTURES]
import assert from "node:assert/strict";
import { chromium } from "playwright-core";
import { findFlaws, readText, writePicture } from "./common.mjs";

const [test, nginx, pictures] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--disable-gpu", "--no-proxy-server", `--host-resolver-rules=MAP *.example.net ${nginx}`] });
const errors = []; // of scripts, of the content security policy, and missing files

async function openPhone(httpCredentials) {
  const page = await browser.newPage({ httpCredentials, ignoreHTTPSErrors: true, locale: "en-GB", timezoneId: "Europe/Berlin", viewport: { width: 360, height: 740 } });
  page.setDefaultTimeout(120_000);
  page.on("pageerror", e => errors.push(e.message));
  page.on("console", m => m.type() === "error" && errors.push(m.text()));
  return page;
}

const ask = async path => (await fetch(`http://${test}/${path}`)).json();
const command = async path => assert((await fetch(`http://${test}/${path}`, { method: "POST" })).ok);

async function expectPage(page, ...patterns) {
  const text = await readText(page);
  for (const pattern of patterns) assert.match(text, pattern);
  assert.deepEqual(await page.evaluate(findFlaws), [], page.url());
}

// press clicks, and waits for the next page. Virtual time then passes, so that all coordinators know.
async function press(role, name) {
  console.log(`press: ${name}`);
  await Promise.all([phone.waitForEvent("load"), phone.getByRole(role, { name, exact: true }).click()]);
  await command("test/wait/5s");
}

await command("test/wait/5m");
await fetch(`http://${test}/demo/0`, { method: "POST" }); // the gateway holds the mail
await command("test/wait/4m30s");
const { Links: links } = (await ask("test/pager")).find(call => call.Action === "trigger");
const [incident, runbook] = links.map(link => link.href);
assert.match(incident, /^https:\/\/[a-z-]+\.example\.net\/mail\/incidents\/delivery\/acme\/1$/);
const act = incident.replace("/incidents/", "/act/");
const other = incident.includes("us-east") ? "https://ap-south.example.net" : "https://us-east.example.net";

// Follow the link, log in, and read whom to call.
const phone = await openPhone({ username: "ann", password: "sesame" });
await phone.goto(runbook);
assert.deepEqual((await phone.evaluate(findFlaws)).filter(flaw => flaw.startsWith("too wide")), []);
assert(await phone.evaluate(() => Math.abs(document.querySelector("#outage").getBoundingClientRect().top) < 50), "the link does not lead to its section");
await phone.goto(incident);
await expectPage(phone, /^example.test: inbound and outbound mail is stuck/, /Mail to and from example.test is stuck at Acme/, /The trouble began 11:0\d:\d\d CET/, /Contact Acme first: \+44 20 7946 0142/);
assert.doesNotMatch(await readText(phone), /on it/);

// Tell the users, who read it at another coordinator, without a login.
await press("link", "Add a note, or tell the users");
await expectPage(phone, /You act as ann/);
if (pictures) await writePicture(phone, `${pictures}/act-phone.png`);
const draft = await phone.locator("#update textarea").inputValue();
assert.match(draft, /^Incoming and outgoing email is stuck\. The problem began at 11:0\d.*do not know yet whether any email is lost/);
await phone.locator("#update textarea").fill(`${draft} We have called the provider.`);
await press("button", "Publish");
const visitor = await openPhone();
await visitor.goto(`${other}/status/domains/example.test/`);
await expectPage(visitor, /began at 11:0\d.*We have called the provider\./);
assert.doesNotMatch(await readText(visitor), /\bann\b/);

await phone.goto(act);
await press("button", "Acknowledge");
await expectPage(phone, /^The alert was acknowledged here, but not in your pager/, /Who is on it ann/);

await phone.goto(act);
await phone.locator("#note textarea").fill("Ticket 4711 at Acme");
await press("button", "Add the note");
await expectPage(phone, /^Your note was added/);
if (pictures && process.env.ALL_PICTURES) await writePicture(phone, `${pictures}/incident-form-phone.png`);
await phone.goto(act);
await phone.locator("#provider_confirmed [name=at]").fill("11:02");
await press("button", "Record it");
await expectPage(phone, /Ticket 4711 at Acme/, /They confirmed the problem at 11:02/);

await phone.goto(act);
await phone.locator("#silence [name=for]").fill("2d");
await press("button", "Silence");
await expectPage(phone, /^The silence was saved\. No alerts are sent for/);
await press("link", "Maintenance");
await phone.locator("#maintenance [name=from]").fill("22:00");
await phone.locator("#maintenance [name=until]").fill("02:00");
await press("button", "Plan it");
await phone.goto(`${other}/mail`);
await expectPage(phone, /inbound and outbound mail of example.test from .* until 17 Dec, 11:\S+ CET \(silence by ann/, /example.test from 22:00 CET until 16 Dec, 02:00 CET \(maintenance by ann/);
assert.deepEqual(errors, []);

// Without a login, or from another site, each write fails.
const readRemarks = async () => [(await ask("api/v1/status")).silences, JSON.stringify(await ask("api/v1/incidents")).match(/"ann"/g)];
const before = await readRemarks();
const writes = [
  { kind: "alert_acknowledged" }, { kind: "note", text: "x" }, { kind: "provider_confirmed" }, { kind: "update", text: "x" },
  { kind: "silence", for: "1h" }, { kind: "maintenance", for: "1h" }, { kind: "end", of: (await ask("api/v1/status")).silences[0].id },
];

// submit posts a form from a page at some address, and returns the status of the answer.
async function submit(page, from, action, fields) {
  const inputs = Object.entries(fields).map(([name, value]) => `<input name="${name}" value="${value}">`).join("");
  await page.route(from, route => route.fulfill({ contentType: "text/html", body: `<form method="post" action="${action}">${inputs}<button>go</button></form>` }));
  await page.goto(from);
  const [response] = await Promise.all([page.waitForResponse(action), page.waitForEvent("load"), page.click("button")]);
  return response.status();
}

// request returns the status of an answer to the visitor. Omitting the credentials keeps the login dialogue closed.
const request = (url, form, headers) => visitor.evaluate(async ([url, form, headers]) => {
  const post = form && { method: "POST", body: new URLSearchParams(form) };
  return (await fetch(url, { ...post, headers, credentials: "omit", signal: AbortSignal.timeout(120_000) })).status;
}, [url, form, headers]);

const ownSite = new URL("/form", act).href;
await visitor.route(ownSite, route => route.fulfill({ contentType: "text/html", body: "" }));
await visitor.goto(ownSite);
for (const fields of writes) {
  assert.equal(await submit(phone, "https://evil.test/", act, fields), 403, fields.kind);
  assert.equal(await submit(phone, "https://wiki.example.net/", act, fields), 403, fields.kind);
  assert.equal(await request(act, fields), 401, fields.kind);
  assert.equal(await request(act, fields, { Authorization: `Basic ${btoa("ann:guess")}` }), 401, fields.kind);
  console.log(`refused four times: ${fields.kind}`);
}

// The way for webhooks leads to the port without a login, but nowhere else on it.
for (const path of ["/mail/hooks/api/v1/status", "/mail/hooks/..%2Fapi/v1/status", "/mail/hooks/%252e%252e/api/v1/status", "/status/api/v1/status"]) {
  assert([401, 404].includes(await request(path)), path);
}
await command("test/wait/5s");
assert.deepEqual(await readRemarks(), before);

// The same form works from the site itself, so the refusals above are due to the site.
assert.equal(await submit(phone, ownSite, act, writes[1]), 303);
await command("test/wait/5s");
assert.notDeepEqual(await readRemarks(), before);
await browser.close();

// Reads a service provider's pages in TestBrowserOverview. The scene is the number of domains.
import assert from "node:assert/strict";
import { readText } from "./common.mjs";
import { advanceTo, command, count, desktop, finish, openDevice, phone, photograph, pictures, read, readStatus, scene } from "./session.mjs";

const domains = Number(scene);
const behindAcme = domains - Math.floor(domains / 5);

async function wantOnFirstScreen(selector) {
  for (const page of [desktop, phone]) {
    const { y, height } = await page.locator(selector).first().boundingBox();
    assert(y + height <= page.viewportSize().height, `${selector} ends at ${y + height} px`);
  }
}

// wait lets virtual minutes pass.
async function wait(minutes) {
  for (const page of [desktop, phone]) await page.goto("/runbook"); // which does not update itself
  await command(`wait/${minutes}m`);
}

await wait(20);
await read("overview-first-hour", "/", /Acme and tenant.test/, new RegExp(`${domains} domains`));

// The first turns of 100 domains take hours, which only the pictures are worth.
while (pictures && domains <= 100 && (await readStatus()).services.some(s => s.state === "unknown")) await wait(10);
await wait(0);
await command("month/");
await wait(4);
await read("overview-table", "/?view=table", /100 %/);
await read("overview-month", "/", /all \d+ on time/);
await read("overview-90-days", "/?period=90d", /no outage was seen/);

await command("hold-acme/");
await advanceTo("down");
await wait(8);
await read("overview-gateway", "/", /Inbound mail stuck/, /\d+ of \d+ not arrived/, /Their own test messages show/);
await photograph(desktop, "status-domains", { x: 0, y: 0, width: 1440, height: 1116 });
assert.equal(await count(desktop, ".names.down li"), behindAcme);
await wantOnFirstScreen(".names.tested li");

// The field finds a domain while one types, outlasts an update, and works without the script.
await desktop.getByRole("searchbox").fill("C002");
await command("wait/1m");
const clock = await desktop.innerText(".clock");
await desktop.waitForFunction(old => document.querySelector(".clock").innerText !== old, clock);
assert.deepEqual(await desktop.locator(".names li:visible").allInnerTexts(), ["c002.test"]);
const plain = await openDevice({ javaScriptEnabled: false });
await plain.goto("/");
await plain.getByRole("searchbox").fill("c002");
await Promise.all([plain.waitForEvent("load"), plain.keyboard.press("Enter")]);
assert.match(await readText(plain), new RegExp(`1 of ${domains} domains`));
await plain.close();

if (await count(desktop, ".inferred a")) {
  const inferred = await desktop.locator(".inferred a").first().getAttribute("href");
  await read("overview-customer", `/${inferred}`, /other domains \d+ of \d+ not arrived/);
}
await read("overview-incident", `/incidents/${(await readStatus()).incidents[0].id}`, /not arrived/);
assert.equal(await count(desktop, "#paths details"), 1);

await command("drain/15m");
await command("mend-acme/");
await wait(8);
await read("overview-backlog", "/", /own earlier test messages have not arrived/);

await wait(10);
await command("hold-one/c002@c002.test");
await wait(10);
await read("overview-one-customer", "/", /^c002.test: /, /stuck for 1 of/, /1 stuck .* Its own test messages show/);
await wantOnFirstScreen(".names.tested li");
await finish();

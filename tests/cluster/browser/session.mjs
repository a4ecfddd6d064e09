// A laptop and a phone in front of the cluster of TestBrowser, which runs: node SCRIPT URL SCENE [DIRECTORY FOR PICTURES]
import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { chromium } from "playwright-core";
import { findFlaws, readText, writePicture } from "./common.mjs";

export const [baseURL, scene, pictures] = process.argv.slice(2);
export const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--disable-gpu"] });
export const errors = []; // of scripts, of the content security policy, and missing files

export async function openDevice(options) {
  const page = await browser.newPage({ baseURL, locale: "en-GB", timezoneId: "UTC", viewport: { width: 1440, height: 900 }, ...options });
  page.setDefaultTimeout(120_000);
  page.on("pageerror", e => errors.push(e.message));
  page.on("console", m => m.type() === "error" && !m.location().url.endsWith("favicon.ico") && errors.push(m.text())); // reports have no icon
  return page;
}

// command waits for as long as the cluster takes. fetch would give up after five minutes, too soon for 500 domains.
export async function command(path) {
  const [response] = await once(request(`${baseURL}/test/${path}`, { method: "POST" }).end(), "response");
  assert.equal(response.resume().statusCode, 200);
}

export const readStatus = async () => (await fetch(`${baseURL}/api/v1/status`)).json();

// advanceTo lets virtual time pass until the service is in a state. It returns the states on the way.
export async function advanceTo(wanted, limit = 1800) {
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

export const count = (page, selector) => page.locator(selector).count();

// read checks a page on both devices, and leaves them there.
export async function read(name, path, ...patterns) {
  for (const page of [desktop, phone]) {
    await page.goto(path);
    await page.evaluate(() => document.querySelector(".buttons")?.remove()); // only the demo has them
    await photograph(page, page === phone ? `${name}-phone` : name);
    const text = await readText(page);
    for (const pattern of patterns) assert.match(text, pattern);
    assert.deepEqual(await page.evaluate(findFlaws), [], name);
    assert(await page.evaluate(() => (document.querySelector(".hero:first-child > .facts > :last-child dd") ?? document.querySelector("h1")).getBoundingClientRect().bottom < innerHeight),
      `${name}: the answer is not on the first screen`);
    if (path === "/public/" && scene === "route") assert.doesNotMatch(await page.content(), /eu-west|\.test|queued|storage|AC-5501/);
  }
}

const documented = ["readme", "status-domains", "status-ok", "status-outage", "status-outage-phone", "incident", "message", "public-ok-phone", "public-outage", "public-domain-phone"];

export async function photograph(page, name, clip) {
  if (pictures && (documented.includes(name) || process.env.ALL_PICTURES)) {
    await writePicture(page, `${pictures}/${name}.png`, clip);
  }
}

export async function pressButton(name) {
  await desktop.goto("/");
  await Promise.all([desktop.waitForEvent("load"), desktop.getByRole("button", { name }).click()]);
}

export const desktop = await openDevice();
export const phone = await openDevice({ viewport: { width: 390, height: 740 }, colorScheme: "dark", timezoneId: "Asia/Tokyo" });

// finish fails if a page has had an error, and otherwise ends the script.
export async function finish() {
  assert.deepEqual(errors, []);
  await browser.close();
  process.exit();
}

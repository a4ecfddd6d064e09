// Uses the forms and the public pages of a service provider with three customers, in the scene customers of TestBrowser.
import assert from "node:assert/strict";
import { readText } from "./common.mjs";
import { command, count, desktop, errors, finish, phone, photograph, read, readStatus } from "./session.mjs";

const incident = "delivery/acme/1";
const press = (page, target) => Promise.all([page.waitForEvent("load"), target.click()]);
const isInView = target => target.evaluate(e => e.getBoundingClientRect().top >= 0 && e.getBoundingClientRect().bottom <= innerHeight);
const listNames = () => desktop.locator(".names li:visible").allInnerTexts();

// readReport is read for a report, whose text may break at a hyphen.
async function readReport(name, path, pattern) {
  await phone.goto(path);
  await photograph(phone, `${name}-phone`);
  assert.match(await readText(phone), pattern);
}

await command("wait/10m");
await read("customers-ok", "/", /^Mail is working/, /c001.test Harbour Dental/);
await read("customers-table", "/?view=table", /c001.test Harbour Dental/);
await read("customers-signpost", "/port/", /^Each domain has its own page/);
assert.doesNotMatch(await desktop.content(), /c00\d|Harbour/);
await read("customers-public-ok", "/port/domains/C001.test/", /^Email works/);

// The search knows the titles, and a second one finds what the first has left out.
await desktop.goto("/");
await desktop.getByRole("searchbox").fill("harbour");
assert.deepEqual(await listNames(), ["c001.test Harbour Dental"]);
await Promise.all([desktop.waitForEvent("load"), desktop.keyboard.press("Enter")]);
await desktop.getByRole("searchbox").fill("");
await desktop.keyboard.type("bakery", { delay: 150 });
await desktop.locator(".names li:visible", { hasText: "Bakery" }).waitFor();
assert.deepEqual(await listNames(), ["c002.test Mill Lane Bakery"]);

// One region is outvoted.
await command("cut/true");
await command("wait/16m");
await read("customers-outvoted", "/", /^Mail is working, but test messages fail from ap-south/);
await read("customers-outvoted-ticket", "/incidents/regional/acme/1", /^Mail is working, but/, /Look at The monitor's host ap-south/);
await readReport("customers-outvoted-report", "/reports/regional/acme/1", /This is not an outage/);
await command("cut/false");
await command("wait/10m");

// The operator comes from one customer's page, and clicks twice.
await command("hold-inbound/");
await command("wait/10m");
await read("customers-outage", "/?domain=c001.test", /seen from \d of 3 regions/);
await press(phone, phone.getByRole("link", { name: "Tell your users." }));
assert.equal(await phone.locator("#update select").inputValue(), "c001.test");
await phone.locator("#update textarea").fill("Harbour Dental: reception is affected too.\nCall us on 555 0142.");
await Promise.all([phone.waitForEvent("load"), phone.locator("#update button").dblclick()]);
assert.match(await readText(phone), /It is for the users of c001.test\./);
await command("wait/10s");
await read("customers-public-outage", "/port/domains/c001.test/", /Do not send your email again yet/, /reception is affected/);
assert.equal((await readText(phone)).match(/reception/g).length, 1);
await read("customers-public-all", "/public/", /From our team for Harbour Dental/);

// A text for all names one of them.
await phone.goto(`/act/${incident}#update`);
await phone.locator("#update textarea").fill("Mill Lane Bakery has called the provider.");
await press(phone, phone.locator("#update button"));
assert.match(errors.pop(), /status of 400/);
await photograph(phone, "customers-refusal-phone");
assert(await isInView(phone.locator(".refusal")), "the reason of the refusal is out of view");
assert.equal(await phone.locator("#update textarea").inputValue(), "Mill Lane Bakery has called the provider.");
await phone.getByRole("checkbox").check();
await press(phone, phone.locator("#update button"));
assert.match(await readText(phone), /It is for the users of c001.test, c002.test and c003.test\./);

// A silence is shortened and ended, while the laptop still shows the first.
await phone.goto(`/act/${incident}`);
await press(phone, phone.locator("#silence button"));
await read("customers-forms", `/act/${incident}`, /The users of c001.test read it/, /End it now/);
await phone.goto("/");
await press(phone, phone.getByRole("link", { name: "End or change it" }).last());
await command("wait/2m");
await phone.locator(".pause [name=for]").fill("20m");
await press(phone, phone.getByRole("button", { name: "Change its end" }));
const [silence, ...others] = (await readStatus()).silences;
assert.deepEqual([Date.parse(silence.until) - Date.parse(silence.from), others], [20 * 60_000, []]);
await press(desktop, desktop.getByRole("button", { name: "End it now" }));
assert.match(await readText(desktop), /^That had already ended, or been replaced/);

await command("drain/1m");
await command("wait/16m");
await read("customers-incident", `/incidents/${incident}`, /Silence No alerts until/, /Text for a support case/);
assert(await phone.locator(".fate[open] td.figure").first().evaluate(e => e.getBoundingClientRect().right <= e.closest(".scroll").getBoundingClientRect().right + 1));
await read("customers-public-past", "/port/domains/c001.test/", /reception is affected/);
await press(phone, phone.getByRole("link", { name: "This month" }));
await readReport("customers-public-report", phone.url(), /^Uptime report/);
assert.notEqual(await phone.evaluate(() => getComputedStyle(document.body).backgroundColor), "rgb(255, 255, 255)");
await press(phone, phone.getByRole("link", { name: "Email status" }));
assert.equal(await count(phone, ".hero.up"), 1);
await finish();

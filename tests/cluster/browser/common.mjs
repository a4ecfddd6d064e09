// What both scripts do with a page.
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";

// findFlaws runs in the page. It returns what sticks out, and the words that are broken across lines.
export function findFlaws() {
  const flaws = [...document.querySelectorAll("html, .card, .hero")].filter(e => e.scrollWidth > e.clientWidth).map(e => `too wide: ${e.className}`);
  const texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
  for (let text; (text = texts.nextNode());) {
    for (const word of text.parentElement.closest("code") ? [] : text.data.matchAll(/[\w-]+/g)) {
      const range = new Range();
      range.setStart(text, word.index);
      range.setEnd(text, word.index + word[0].length);
      if (new Set([...range.getClientRects()].map(r => r.top)).size > 1) flaws.push(`broken: ${word[0]}`);
    }
  }
  return flaws;
}

export const readText = page => page.evaluate(() => document.querySelector("main").innerText.replace(/\s+/g, " "));

export async function writePicture(page, path, clip) {
  const input = await page.screenshot({ fullPage: true, clip });
  writeFileSync(path, execFileSync("pngquant", ["--nofs", "-"], { input, maxBuffer: Infinity }));
}

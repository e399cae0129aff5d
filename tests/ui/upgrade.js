/* A held upgrade, on the overview and in the view of the shards. */
import assert from 'node:assert/strict';
import { browser, cluster } from './browser.js';

export async function a_held_upgrade_is_shown_until_it_is_finalized() {
    const url = await cluster.hold_upgrade();
    const pages = [await browser.open(url), await browser.open(`${url}#/shards`)];
    const notices = pages.map((page) => page.locator('.problems').getByText(/holdfast upgrade finalize/));

    for (const notice of notices) assert.match(await notice.textContent(), /^The upgrade is held at feature level 8,/);
    await cluster.finalize();
    for (const notice of notices) await notice.waitFor({ state: 'detached' });
    for (const page of pages) await page.close();
    await cluster.end_shards();
}

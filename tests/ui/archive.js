/* The archive on the overview. */
import assert from 'node:assert/strict';
import { browser, cluster, url_of } from './browser.js';

export async function the_archive_is_shown_with_its_failure() {
    const page = await browser.open(url_of(await cluster.leader()));
    const archive = page.getByRole('table', { name: 'Archive' });

    await page.getByRole('table', { name: 'Nodes' }).waitFor();
    assert.equal(await archive.count(), 0);
    const location = await cluster.start_archive();

    await page.reload();
    await archive.getByText(/ ago$/).waitFor();
    assert.equal(await archive.getByText(location).count(), 1);

    await cluster.break_archive();
    await page
        .locator('.problems')
        .getByText(/^Archive: /)
        .waitFor();
    await cluster.run(['CONFIG', 'SET', 'archive', '']);
    await page.reload();
    await page.getByRole('table', { name: 'Nodes' }).waitFor();
    assert.equal(await archive.count(), 0);
}

/* A member that joins, and the copy of the state that it gets. */
import assert from 'node:assert/strict';
import { browser, cluster, state, until, url_of } from './browser.js';

export async function a_copy_on_its_way_is_shown() {
    const page = await browser.open(url_of(await cluster.leader(), 'members'));
    const copies = page.getByRole('table', { name: 'State transfers' });
    const newcomer = page.getByRole('table', { name: 'Members' }).getByRole('row', { name: /^fourth\b/ });
    /* A follower that lags when the journals are cut gets a copy too. */
    const progress = copies.getByRole('row', { name: /node fourth/ }).getByRole('progressbar');
    const done = () => progress.evaluate((bar) => bar.value / bar.max);

    await page.getByText('None. A member receives a copy').waitFor();
    await cluster.add('fourth');

    /* Both ends tell of it, and it is one copy. */
    await copies.getByText('node fourth').waitFor();
    assert.equal(await progress.count(), 1);
    const before = await done();

    await until('more of it is there', async () => (await done()) > before);
    assert((await done()) <= 1);
    await newcomer.getByText('learner').waitFor();

    await cluster.end_copies();
    await page.getByText('None. A member receives a copy').waitFor();
    await newcomer.getByText('voter').waitFor();
    assert.match(await state(page), /4 of 4 nodes respond/);
}

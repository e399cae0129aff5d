/* The page while its leader is killed: it says so, goes on by itself, and tells who listens. */
import assert from 'node:assert/strict';
import { browser, cluster, state, until, url_of } from './browser.js';

export async function the_page_goes_on_through_a_failover() {
    const killed = await cluster.leader();
    const other = killed === 1 ? 2 : 1;
    const page = await browser.open(url_of(other));
    const on_killed = await browser.open(url_of(killed));
    const row_of = (number) =>
        page.getByRole('table', { name: 'Nodes' }).getByRole('row', { name: new RegExp(`^${number}\\b`) });

    await row_of(killed).getByText('leader').waitFor();
    await on_killed.getByRole('table', { name: 'Nodes' }).getByText('leader').waitFor();
    await page.evaluate(() => {
        window.is_same_page = true;
    });
    await cluster.kill(killed);

    const next = await until(
        'the page names another leader',
        async () =>
            Number(/^Node (\d) is the leader. 2 of 3/.exec(await state(page))?.[1] ?? killed) !== killed &&
            (await cluster.leader()),
    );

    assert.match(await state(page), new RegExp(`^Node ${next} is the leader`));
    assert.match(await page.locator('#news').textContent(), new RegExp(`Node ${next} is the leader`));
    await row_of(next).getByText('leader').waitFor();
    await row_of(killed).getByText('unreachable').waitFor();
    await page.getByText(`Node ${killed} is unreachable from node ${other}.`).waitFor();

    /* The page of the dead node keeps what it had and shows the way to others. */
    await on_killed
        .locator('#state')
        .getByText(/This node does not respond/)
        .waitFor();
    assert(await on_killed.getByRole('table', { name: 'Nodes' }).isVisible());
    assert.equal(await on_killed.locator('#elsewhere a').count(), 2);
    assert.equal(await on_killed.locator('#elsewhere a').first().getAttribute('href'), url_of(other));

    /* Keys can be read meanwhile, and all of it returns without a hand. */
    await cluster.run(['SET', 'after', 'the failover']);
    await page.evaluate(() => {
        location.hash = '#/keys?key=after';
    });
    await page.locator('#key .value').getByText('the failover').waitFor();
    await cluster.start(killed);
    for (const each of [page, on_killed])
        await until('both pages see all nodes', async () =>
            /^Node \d is the leader. 3 of 3 nodes respond/.test(await state(each)),
        );
    assert(await page.evaluate(() => window.is_same_page));
}

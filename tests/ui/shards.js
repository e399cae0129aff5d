/* The view of the shards, and the other views in a cluster with several shards. */
import assert from 'node:assert/strict';
import { browser, cluster, state, until, url_of } from './browser.js';

const row = (page, table, key) => page.getByRole('table', { name: table }).locator(`tr[data-key="${key}"]`);
const cell = (page, table, key, title) => row(page, table, key).locator(`[data-title="${title}"]`).innerText();
const link = (page, name) => page.locator('#nav').getByRole('link', { name });

export async function a_cluster_without_shards_does_not_offer_them() {
    const page = await browser.open(url_of(await cluster.leader(), 'shards'));

    await row(page, 'Shards', 0).waitFor();
    await link(page, 'Members').click();
    await link(page, 'Shards').waitFor({ state: 'detached' });
    assert.equal(await page.locator('#scope').innerText(), '');
}

export async function shards_are_shown_from_the_first_idle_node_to_a_failure() {
    const first = await cluster.begin_shards();
    let page = await browser.open(first);

    await link(page, 'Shards').click();
    assert.equal(await cell(page, 'Machines', 'd', 'Idle nodes'), 'd');
    const { url, keys } = await cluster.split();

    page = await browser.open(url);
    assert.match(await state(page), /^Shard 1 \(of 2\): Node \S+ is the leader\./);
    assert.match(await page.locator('.summary [data-key=Keys]').innerText(), /2\s+in 2 shards/);
    assert.match(await page.locator('#scope').innerText(), /shard 1/);

    await link(page, 'Load').click();
    await page.getByText('Estimates for 2 of 2 nodes').waitFor();
    await page.getByLabel('Sort by').selectOption('Bytes');
    for (const key of keys) await page.getByRole('table', { name: 'Keys' }).getByText(key, { exact: true }).waitFor();

    await link(page, 'Keys').click();
    for (const key of keys) await page.locator('.keys.tree').getByText(key).waitFor();
    await link(page, 'SQL').click();
    await page.getByText('of_shard_0').locator('visible=true').first().waitFor();
    await link(page, 'Topics').click();
    await page.getByRole('link', { name: 'spread', exact: true }).click();
    for (const partition of [0, 1]) {
        await row(page, 'Partitions', partition).waitFor();
        assert.equal(await cell(page, 'Partitions', partition, 'End offset'), '1');
    }

    await cluster.lock_shards('<b>operator');
    await link(page, 'Shards').click();
    await page.getByText('A rebalance is running: <b>operator').waitFor();
    assert.equal(await cell(page, 'Shards', 1, 'Slots'), '8192-16383');
    assert.equal(await cell(page, 'Shards', 1, 'Keys'), '1');
    assert.equal(await cell(page, 'Machines', 'a', 'Members'), 'a (shard 0), a-1 (shard 1)');

    const view = page.locator('#view-shards');
    const has_state = (text) => until(text, async () => (await cell(page, 'Shards', 0, 'State')).startsWith(text));

    await cluster.add_voter_on_a();
    await view.getByText('The voters a, a-2 of shard 0 share the machine a.').waitFor();
    await cluster.run_in_shards(['CONFIG', 'SET', 'min-free-disk', '1024gb']);
    await view.getByText(/The disk of node a(-2)? of shard 0 is nearly full/).waitFor();
    await view.getByText('Node a-2 of shard 0: disk space is low').waitFor();
    await has_state('refusing writes');
    await view.getByRole('link', { name: 'Shard 0' }).click();
    assert.equal(await row(page, 'Nodes of shard 0', 1).getByRole('link').getAttribute('href'), first);
    await cluster.run_in_shards(['CONFIG', 'SET', 'min-free-disk', '1mb']);
    await has_state('serving');
    await cluster.run_in_shards(['CONFIG', 'SET', 'maxmemory', '150000']);
    await view.getByText('The keys have reached maxmemory').waitFor();
    await cluster.run_in_shards(['CONFIG', 'SET', 'maxmemory', '0']);
    await cluster.run_in_shards(['CLIENT', 'PAUSE', '600000', 'WRITE']);
    await has_state('paused');
    await cluster.run_in_shards(['CLIENT', 'UNPAUSE']);

    await cluster.kill_first_shard();
    await link(page, 'Overview').click();
    await page.locator('#view-overview').getByText('Shard 0 is unreachable, so its slots').waitFor();
    await link(page, 'Shards').click();
    await until('shard 0 is unreachable', async () => (await cell(page, 'Shards', 0, 'State')) === 'unreachable');
    await link(page, 'Load').click();
    await page.getByText('Node a is not included').waitFor();
    await cluster.end_shards();
}

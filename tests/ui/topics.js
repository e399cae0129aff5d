/* The view of topics, their records, and consumer groups. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const MARKUP = '<img src=x onerror=alert(1)>';
const NOON = Date.UTC(2026, 2, 1, 12);

export async function records_are_paged_and_found_by_time() {
    const record = (i) => ['HF.PRODUCE', 'orders', 'PARTITION', 1, 'TIMESTAMP', NOON + i * 60e3, 'VALUE', `order ${i}`];

    await cluster.run(
        ['HF.TOPIC', 'CREATE', 'orders', 'PARTITIONS', 2, 'SET', 'retention.ms', 3600000],
        ...Array.from({ length: 60 }, (_, i) => record(i)),
    );
    const page = await browser.open(url_of(2, 'topics'), { timezoneId: 'Europe/Paris' });
    const offsets = () => page.getByRole('table', { name: 'Records of partition 1' }).getByRole('rowheader');
    const begins_at = (n) => until(`offset ${n} is first`, async () => (await offsets().allInnerTexts())[0] === n);

    await page.getByRole('link', { name: 'orders', exact: true }).click();
    await page.getByText('The partition has no records.').waitFor();
    await page.getByText('Settings').first().click();
    await page.getByRole('row', { name: /^retention\.ms 3600000$/ }).waitFor();
    await page.getByRole('link', { name: '1', exact: true }).click();
    await begins_at('35');

    await cluster.run(['HF.PRODUCE', 'orders', 'PARTITION', 1, 'KEY', MARKUP, 'HEADER', MARKUP, MARKUP, 'TOMBSTONE']);
    await begins_at('36');
    assert.equal(await page.getByRole('row', { name: /tombstone/ }).getByText(MARKUP).count(), 3);
    await page.getByRole('link', { name: 'Earlier' }).click();
    await begins_at('11');
    await page.getByLabel('From').fill('2026-03-01 13:07');
    await page.getByRole('button', { name: 'Show' }).click();
    await begins_at('7');
    await page.getByLabel('From').fill('soon');
    await page.getByRole('button', { name: 'Show' }).click();
    await page.getByText('Enter an offset, or a time').waitFor();

    await cluster.run(['HF.TOPIC', 'DELETE', 'orders']);
    await page.getByText('NOTOPIC').waitFor();
}

export async function pages_cross_the_gap_of_a_restore() {
    const records = (n) => Array.from({ length: n }, () => ['HF.PRODUCE', 'gapped', 'VALUE', 'v']);

    await cluster.run(...records(40));
    await cluster.replace_topic('gapped', ...records(100));
    await cluster.run(...records(5));
    const page = await browser.open(url_of(2, 'topics?topic=gapped'));
    const offsets = () => page.getByRole('table', { name: 'Records of partition 0' }).getByRole('rowheader');
    const shows = (first, last) =>
        until(`offsets ${first} to ${last}`, async () => {
            const all = await offsets().allInnerTexts();

            return all[0] === first && all.at(-1) === last;
        });

    await shows('20', '144');
    await page.getByLabel('From').fill('38');
    await page.getByRole('button', { name: 'Show' }).click();
    await shows('38', '144');
    await cluster.run(...records(1));
    await shows('38', '145');
    await page.getByLabel('From').fill('141');
    await page.getByRole('button', { name: 'Show' }).click();
    await shows('141', '145');
    await page.getByRole('link', { name: 'Earlier' }).click();
    await shows('16', '140');
    await cluster.run(['HF.TOPIC', 'DELETE', 'gapped']);
}

export async function groups_are_listed_with_their_lag() {
    await cluster.run(
        ...['a', 'b', 'c'].map((value) => ['HF.PRODUCE', 'jobs', 'VALUE', value]),
        ['HF.GROUP', 'COMMIT', MARKUP, 'jobs', 0, 1],
        ...Array.from({ length: 210 }, (_, i) => ['HF.GROUP', 'COMMIT', `many-${1000 + i}`, 'jobs', 0, 3]),
    );
    const page = await browser.open(url_of(3, 'topics'));
    const cells = (name) => page.getByRole('table', { name }).locator('tbody tr').first().locator('td').allInnerTexts();

    await page.getByRole('link', { name: 'Next' }).click();
    await page.getByRole('link', { name: 'many-1209' }).waitFor();
    await page.getByLabel('Name contains').fill('onerror');
    await page.getByRole('button', { name: 'Find' }).click();
    await page.getByText('None matches.').waitFor();
    assert.deepEqual(await cells('Consumer groups'), ['Empty', '0', '2']);

    await page.getByRole('link', { name: MARKUP }).click();
    await cluster.run(['HF.GROUP', 'COMMIT', MARKUP, 'jobs', 0, 2]);
    await until('the lag falls', async () => (await cells('Offsets')).slice(0, 4).join() === '0,2,3,1');
    await page.getByRole('link', { name: 'jobs' }).click();
    await until('the next record is shown', async () => (await cells('Records of partition 0'))[2] === 'c');
}

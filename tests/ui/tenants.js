/* The list of tenants, and the views of one tenant's data. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const MARKUP = '<img src=x>';

async function with_tenants(names, test) {
    await cluster.run(...names.map((name) => ['HF.TENANT', 'CREATE', name, 'secret', 'MAX-BYTES', '1mb']));
    try {
        await test();
    } finally {
        await cluster.run(...names.map((name) => ['HF.TENANT', 'DROP', name]));
    }
}

const link = (page, name) => page.getByRole('link', { name, exact: true });

async function enter(page, line, answer) {
    await page.locator('#console-line').fill(line);
    await page.keyboard.press('Enter');
    await page.locator('.answer').last().getByText(answer).waitFor();
}

export const the_overview_states_that_it_omits_the_keys_of_tenants = () =>
    with_tenants(['omitted'], async () => {
        const page = await browser.open(url_of(1));

        await page.locator('.summary [data-key=Keys]').getByText('outside tenants').waitFor();
    });

export function tenants_are_listed_with_the_busiest_first() {
    const names = Array.from({ length: 60 }, (_, i) => `t${100 + i}`);

    return with_tenants(names, async () => {
        await cluster.run(['HF.TENANT', 'USE', 't159'], ['SET', 'bulk', 'v'.repeat(1000000)]);
        const page = await browser.open(url_of(1, 'tenants'));
        const listed = page.getByRole('table', { name: 'By name' }).getByRole('rowheader');
        const lists = (wanted) => until(wanted, async () => String(await listed.allInnerTexts()) === String(wanted));

        await lists(names.slice(0, 50));
        assert.match(await page.locator('#view-tenants tbody tr').first().innerText(), /^t159\s+0\s.*\(95%\)/s);
        await link(page, 'Next page').click();
        await lists(names.slice(50));
        assert.equal(await link(page, 'Next page').count(), 0);
        for (const prefix of ['t15', 't100', MARKUP]) {
            await page.getByLabel('Name prefix').fill(prefix);
            await page.keyboard.press('Enter');
            await lists(names.filter((name) => name.startsWith(prefix)));
        }
        await link(page, 'Load').click();
        await link(page, 'bulk').click();
        await page.locator('#tenant').getByText('t159').waitFor();
    });
}

export const a_tenant_has_its_own_slow_log = () =>
    with_tenants(['slow'], async () => {
        const leader = await cluster.leader();

        await cluster.run(['CONFIG', 'SET', 'slowlog-log-slower-than', 0]);
        await cluster.run(['GET', 'of the root'], ['AUTH', 'slow', 'secret'], ['GET', 'of the tenant']);
        await cluster.run(['CONFIG', 'SET', 'slowlog-log-slower-than', 10000]);
        const page = await browser.open(url_of(leader, 'activity').replace('#', '?tenant=slow#'));

        await page.getByRole('table', { name: 'Slow commands' }).getByText('of the tenant').waitFor();
        assert.equal(await page.getByText('of the root').count(), 0);
        const other = await browser.open(await page.getByRole('link', { name: /^Node / }).first().getAttribute('href'));

        await other.getByText('No command took longer').waitFor();
        assert.equal(await other.locator('#tenant strong').innerText(), 'slow');
    });

export function a_tenant_is_browsed_apart_from_the_root() {
    const name = 'w'.repeat(64);

    return with_tenants([name], async () => {
        await cluster.run(
            ['SET', 'owner', 'the root'],
            ['HF.TENANT', 'USE', name],
            ['MSET', 'owner', 'the tenant', MARKUP, 1],
            ['HF.PRODUCE', 'own-topic', 'VALUE', 'own record'],
            ['SQL.EXEC', 'CREATE TABLE own_table AS SELECT 6 * 7 AS own_column'],
        );
        const page = await browser.open(url_of(2, 'tenants'), { viewport: { width: 360, height: 740 } });
        const fits = async () => assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
        const shows = async (text) => {
            await page.locator('section:visible').getByText(text).first().waitFor();
            assert.equal(await page.locator('#tenant strong').innerText(), name);
            assert.equal(await page.locator('.refusals, main img').count(), 0);
            await fits();
        };

        await link(page, `Keys of ${name}`).first().waitFor();
        await fits();
        await link(page, `Keys of ${name}`).first().click();
        await shows(MARKUP);
        await link(page, 'owner').click();
        await page.reload();
        await shows('the tenant');
        await link(page, 'Topics').click();
        await link(page, 'own-topic').click();
        await shows('own record');
        await link(page, 'SQL').click();
        await link(page, 'own_table').click();
        await shows('own_column');
        await link(page, 'Console').click();
        await enter(page, 'GET owner', 'the tenant');
        await shows(`@${name}`);

        await link(page, 'All tenants').click();
        await page.locator('#view-tenants').waitFor();
        await link(page, 'Console').click();
        await enter(page, 'GETDEL owner', 'the root');
        assert(await page.locator('#tenant').isHidden());
    });
}

export function an_idle_console_keeps_its_database_in_a_tenant() {
    return with_tenants(['idle'], async () => {
        await cluster.run(['HF.TENANT', 'USE', 'idle'], ['SELECT', 3], ['SET', 'k', 'third']);
        const page = await browser.open(`${url_of(1)}?tenant=idle#/console`);
        let n_pings = 0;

        await enter(page, 'SELECT 3', 'OK');
        page.on('response', (response) => (n_pings += Number(/"commands":\[\]/.test(response.request().postData()))));
        await page.evaluate(() => {
            const { now } = Date;

            Date.now = () => now() + 3600e3;
        });
        await link(page, 'Keys').click();
        await until('the pings of both idle connections', () => n_pings >= 2);
        await link(page, 'Console').click();
        await enter(page, 'GET k', 'third');
    });
}

export async function an_unknown_tenant_is_not_the_root() {
    for (const tenant of [MARKUP, '']) {
        const page = await browser.open(`${url_of(1)}?${new URLSearchParams({ tenant })}`);

        await page.getByText('no such tenant').waitFor();
        assert.equal(await page.locator('#tenant img').count(), 0);
    }
}

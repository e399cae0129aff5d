/* The views of statements, functions and timers. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const MARKUP = '<img src=x onerror=alert(1)>';
const HOUR = 3600e3;
const FIRST = 'return {old = function() end}';
const SECOND = `-- ${MARKUP}
return {
  bid = function(n) if n < 5 then sql.fail('too low') end end,
  crash = function() error('${MARKUP}') end,
  top = function() return 1 end,
}`;

const link = (page, name) => page.getByRole('link', { name, exact: true });
const table = (page, name) => page.getByRole('table', { name, exact: true });
const names = (page, name) => table(page, name).getByRole('rowheader').allInnerTexts();
const lists = (page, name, wanted) => until(wanted, async () => String(await names(page, name)) === String(wanted));
const follower = async () => ((await cluster.leader()) % 3) + 1;
const exec = (database, ...words) => ['SQL.EXEC', 'DATABASE', database, ...words];
const deploy = (database, label, source) => exec(database, 'CALL hf_deploy(?, ?)', label, source);

/* Returns the calls, refusals and errors. */
async function figures(page, name) {
    const cells = table(page, 'Functions').locator(`tr[data-key="${name}"] td`);

    return (await cells.allInnerTexts()).slice(1, 4).join(' ');
}

async function succeed(...commands) {
    assert.deepEqual(
        (await cluster.run(...commands)).filter((reply) => reply?.error),
        [],
    );
}

async function log_in(page, user) {
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.locator('#login').waitFor();
    await page.fill('#login-user', user);
    await page.fill('#login-password', 'word');
    await page.keyboard.press('Enter');
    await page.locator('#user').getByText(user).waitFor();
}

export async function a_follower_shows_the_functions_with_the_figures_of_the_leader() {
    await succeed(
        ['SQL.DATABASE', 'CREATE', 'auction'],
        ...Array.from({ length: 21 }, (_, i) => deploy('auction', `release ${i + 1}`, FIRST)),
        exec('auction', 'CALL old()'),
        deploy('auction', MARKUP, SECOND),
    );
    await cluster.run(...['bid(9)', 'bid(9)', 'bid(1)', 'crash()'].map((call) => exec('auction', `CALL ${call}`)));
    const page = await browser.open(url_of(await follower(), 'sql?database=auction'));

    await page.getByLabel('Statement').fill('CALL top()');
    await page.keyboard.press('Control+Enter');
    await page.locator('#sql-outcome').getByText('1 row').waitFor();
    await link(page, 'Functions').click();
    await page.getByText('The database has no code.').waitFor();
    assert.equal(await page.locator('.refusals').count(), 0);
    await page.fill('#functions-database', 'auction');
    await page.keyboard.press('Enter');
    await lists(page, 'Functions', ['bid', 'crash', 'top', 'old (not in the current version)']);
    assert.deepEqual(await Promise.all(['bid', 'crash', 'top'].map((name) => figures(page, name))), [
        '3 1 0',
        '1 0 1',
        '1 0 0',
    ]);
    const [version, label, , user] = await page.locator('#view-functions dd').allInnerTexts();

    assert.deepEqual([version, label, user], ['v22', MARKUP, 'default']);
    await link(page, 'v22').first().click();
    await page.getByRole('region', { name: 'Source' }).waitFor();
    assert.deepEqual(await page.locator('#view-functions li').allInnerTexts(), SECOND.split('\n'));
    assert.equal(await page.locator('main img').count(), 0);
    await link(page, 'Earlier versions').click();
    await lists(page, 'Versions', ['v2', 'v1']);
    await link(page, 'v1').click();
    await page.getByRole('region', { name: 'Source' }).getByText(FIRST).waitFor();

    await succeed(['SQL.DATABASE', 'DROP', 'auction']);
    await page.getByText('NODATABASE').waitFor();
    assert.equal(await page.locator('#view-functions :is(table, dl, ol)').count(), 0);
}

export async function refused_or_outdated_functions_and_timers_are_not_shown_as_facts() {
    await succeed(
        ['SQL.DATABASE', 'CREATE', 'guarded'],
        deploy('guarded', 'first', SECOND),
        exec('guarded', 'CALL bid(9)'),
        ['ACL', 'SETUSER', 'bidder', 'reset', 'on', '>word', '+sql.query', '%R~{guarded}:database'],
        ['ACL', 'SETUSER', 'bidder', '~{guarded}:function:bid'],
    );
    const page = await browser.open(url_of(await follower(), 'timers'));

    await log_in(page, 'bidder');
    await page.getByText('You lack the permission').waitFor();
    assert.equal(await page.locator('#view-timers table').count(), 0);
    await page.goto(`${page.url().split('#')[0]}#/functions?database=guarded`);
    await lists(page, 'Functions', ['bid']);
    await page.getByText('The figures are unknown').waitFor();
    assert.equal(await figures(page, 'bid'), '– – –');
    assert.equal(await table(page, 'Versions').count(), 0);

    await succeed(['ACL', 'SETUSER', 'bidder', '+sql.stats']);
    await until('the figures', async () => (await figures(page, 'bid')) === '1 0 0');
    await page.route('**/ui/run', (route) => route.fulfill({ status: 403, json: { error: 'the page is off' } }));
    await page.getByText('The node refuses this view: the page is off').waitFor();
    assert.equal(await page.locator('#view-functions table').count(), 0);
    await succeed(['SQL.DATABASE', 'DROP', 'guarded']);
}

export async function the_statements_of_all_nodes_are_shown_and_a_restricted_user_sees_its_own() {
    const markup = `SELECT ? AS "${MARKUP}"`;

    /* The view lists only the 50 statements with the most time, and those of earlier tests could displace this one. */
    await cluster.reset_statistics();
    await succeed(
        ['SQL.DATABASE', 'CREATE', 'slow'],
        exec('slow', 'CREATE TABLE t(x)'),
        ...[1, 2, 3].map((n) => exec('slow', `INSERT INTO t SELECT ${n} AS "${MARKUP}"`)),
        ['ACL', 'SETUSER', 'viewer', 'reset', 'on', '>word', '+sql.query', '+sql.stats', '%R~{slow}:database'],
    );
    const page = await browser.open(url_of(await follower(), 'statements?database=slow'));
    const row = table(page, 'Time by statement').getByRole('row').filter({ hasText: markup });

    await row.waitFor();
    const [calls, , , , rows, errors] = await row.getByRole('cell').allInnerTexts();

    assert.deepEqual([calls, rows, errors], ['3', '3', '0']);
    assert.equal(await page.locator('main img').count(), 0);
    await log_in(page, 'viewer');
    await page.getByText('the statements that you may see').waitFor();
    assert.deepEqual(await names(page, 'Time by statement'), []);
    await succeed(['SQL.DATABASE', 'DROP', 'slow']);
}

export async function the_timers_and_functions_of_a_tenant_are_paged_and_filtered() {
    const many = Array.from({ length: 400 }, (_, i) => `pending:${i}`);
    const odd = `[a]*${MARKUP}`;

    await succeed(
        ['HF.TIMER', 'SET', 'of-the-root', 'IN', HOUR, 'DEL', 'k'],
        ['HF.TENANT', 'CREATE', 'clock', 'secret'],
        ['HF.TENANT', 'USE', 'clock'],
        deploy('default', 'first', SECOND),
        ...many.map((name) => ['HF.TIMER', 'SET', name, 'IN', HOUR, 'EVERY', HOUR, 'INCR', 'k']),
        ['HF.TIMER', 'SET', odd, 'IN', 0, 'SQL.EXEC', 'CALL crash()'],
        ['HF.TIMER', 'RESTORE', 'copied', 'clock', 0, 'AT', 1, 'SET', MARKUP, 'v'.repeat(900)],
    );
    try {
        const url = url_of(await follower());
        const page = await browser.open(`${url}?tenant=clock#/timers`, { viewport: { width: 360, height: 740 } });
        const seen = new Set();
        let n_pages = 0;

        await page.getByText('All timers: 400 pending, 1 failing, 1 held').waitFor();
        for (let has_more = true; has_more; n_pages++) {
            await until('a new page', async () => (await names(page, 'Timers')).some((name) => !seen.has(name)));
            for (const name of await names(page, 'Timers')) seen.add(name);
            has_more = (await link(page, 'Next page').count()) > 0;
            if (has_more) await link(page, 'Next page').click();
        }
        assert.deepEqual([...seen].sort(), [...many, odd, 'copied'].sort());
        assert(n_pages > 2, `${n_pages} pages`);

        await page.getByLabel('State').selectOption('held');
        await lists(page, 'Timers', ['copied']);
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
        await page.getByLabel('State').selectOption('any');
        await page.getByLabel('Name prefix').fill('[a]*');
        await page.keyboard.press('Enter');
        await lists(page, 'Timers', [odd]);
        await table(page, 'Timers').getByText(`FUNCTION_ERROR crash v1 line 4: ${MARKUP}`).waitFor();
        assert.equal(await page.locator('main img').count(), 0);
        await link(page, 'Functions').click();
        await until('the failed firings', async () => /^([1-9]\d*) 0 \1$/.test(await figures(page, 'crash')));

        const root = await browser.open(`${url}#/timers`);

        await root.getByText(/All timers, including tenants: 40\d pending, 1 failing, 1 held/).waitFor();
        assert.deepEqual(
            (await names(root, 'Timers')).filter((name) => name === 'of-the-root' || seen.has(name)),
            ['of-the-root'],
        );
    } finally {
        await cluster.run(['HF.TENANT', 'DROP', 'clock'], ['HF.TIMER', 'CANCEL', 'of-the-root']);
    }
}

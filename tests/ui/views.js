/* The views of the cluster show what the last request answered, or why it did not; and logins from elsewhere. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { once } from 'node:events';
import { OTHER_HOST, browser, cluster, state, until, url_of } from './browser.js';

const ADMIN = ['ACL', 'SETUSER', 'ada', 'reset', 'on', '>word', 'allkeys', 'allchannels', '+@all'];
const READER = ['ACL', 'SETUSER', 'reader', 'reset', 'on', '>word', 'allkeys', '+@read'];

const row = (page, table, key) => page.getByRole('table', { name: table }).locator(`tr[data-key="${key}"]`);
const cell = (page, table, key, title) => row(page, table, key).locator(`[data-title="${title}"]`).innerText();
const says = (page, pattern) => until(`the status matches ${pattern}`, async () => pattern.test(await state(page)));
const refresh = (page) => page.evaluate(() => dispatchEvent(new Event('holdfast-refresh')));

async function visit(page, view) {
    await page.evaluate((to) => (location.hash = `#/${to}`), view);
    await page.locator(`#nav [data-key=${view}][aria-current]`).waitFor();
}

async function log_in(page, user, password) {
    await page.fill('#login-user', user);
    await page.fill('#login-password', password);
    await page.keyboard.press('Enter');
}

async function open_form(address) {
    const page = await browser.open(address);

    await page.getByRole('button', { name: 'Log out' }).click();
    await page.locator('#login').waitFor();
    return page;
}

export async function a_slow_command_is_found_among_newer_ones() {
    await cluster.run(['SLOWLOG', 'RESET'], ['CONFIG', 'SET', 'slowlog-log-slower-than', 0]);
    await cluster.run(['EVAL', 'for needle = 1, 3000000 do end', 0]);
    await cluster.run(...Array.from({ length: 60 }, (_, i) => ['ECHO', `light${i}`]));
    await cluster.run(['CONFIG', 'SET', 'slowlog-log-slower-than', 10000]);
    const page = await browser.open(url_of(1, 'activity'));
    const rows = page.getByRole('table', { name: 'Slow commands' }).locator('tbody tr');

    await rows.getByText('light59').waitFor();
    assert.equal(await rows.count(), 25);
    assert.equal(await rows.getByText('needle').count(), 0);
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByText(/^26 to 50 of/).waitFor();
    await page.getByLabel('Contains').fill('NEEDLE');
    assert.match((await rows.allInnerTexts()).join('|'), /^[^|]*needle[^|]*$/);
    await page.getByLabel('Contains').fill('');
    await page.getByLabel('Order').selectOption('Slowest');
    const units = { µs: 1, ms: 1e3, s: 1e6 };
    const durations = (await rows.locator('[data-title=Duration]').allInnerTexts())
        .map((text) => text.split(/\s/))
        .map(([n, unit]) => n * units[unit]);

    assert(
        durations.every((us, i) => i === 0 || us <= durations[i - 1]),
        String(durations),
    );
    assert(durations[0] > durations.at(-1));
}

export async function a_refused_view_shows_only_the_refusal() {
    await cluster.run(READER);
    const page = await open_form(url_of(1, 'activity'));

    await log_in(page, 'reader', 'word');
    for (const view of ['activity', 'members', 'overview', 'load', 'tenants', 'shards']) {
        const section = page.locator(`#view-${view}`);

        await visit(page, view);
        await section.getByText('You lack the permission').first().waitFor();
        assert.doesNotMatch(await section.innerText(), /No command|No member|None\.|no data|no tenants|No requests/);
    }
}

export async function a_disabled_page_shows_the_reason_in_every_view() {
    const page = await browser.open(url_of(await cluster.leader()));

    await page.getByRole('table', { name: 'Nodes' }).waitFor();
    await cluster.run(['CONFIG', 'SET', 'ui', 'no']);
    try {
        for (const view of ['overview', 'keys', 'console']) {
            await visit(page, view);
            await refresh(page);
            await says(page, /the setting `ui` is no/);
            assert(await page.locator('#state .dot.bad').isVisible());
            assert(await page.locator('#views').isHidden());
        }
    } finally {
        await cluster.run(['CONFIG', 'SET', 'ui', 'yes']);
    }
    await visit(page, 'members');
    await row(page, 'Members', 1).waitFor();
    await page.locator('#state .dot.good').waitFor();
}

export async function a_view_keeps_its_own_time_and_links_to_living_nodes() {
    const leader = await cluster.leader();
    const [serving, last] = [1, 2, 3].filter((number) => number !== leader);
    const page = await browser.open(url_of(serving, 'members'));
    const direct = await browser.open(url_of(serving, 'keys?match=a'));
    const seconds = (text) => text.split(':').reduce((sum, part) => 60 * sum + Number(part), 0);
    const time_of_view = async () => seconds(/shows data from (\d+:\d+:\d+)/.exec(await state(page))[1]);

    await row(page, 'Members', leader).waitFor();
    await visit(page, 'keys');
    const left = new Date().toTimeString().slice(0, 8);
    const last_index = async () => Number(/raft_last_index:(\d+)/.exec(await cluster.run(['INFO', 'raft']))[1]);
    const before = await last_index();

    await cluster.kill(leader);
    const fresh = await browser.open(url_of(serving, 'members'));

    await until('there is a new leader', async () =>
        /leader/.test((await cell(fresh, 'Members', serving, 'Role')) + (await cell(fresh, 'Members', last, 'Role'))),
    );
    const lag = await cell(fresh, 'Members', leader, 'Lag (entries)');

    assert(lag === '–' || (lag >= 1 && lag <= (await last_index()) - before + 1), lag);
    for (const each of [page, direct]) await says(each, /2 of 3/);
    await until('the open view has a later answer', async () => {
        const answered = page.waitForResponse(/ui\/(run|check)/);

        await refresh(page);
        await answered;
        return new Date().toTimeString().slice(0, 8) !== left;
    });
    await cluster.kill(serving);
    try {
        await says(page, /does not respond/);
        await visit(page, 'members');
        const age = (seconds(left) - (await time_of_view()) + 86400) % 86400;

        assert(age < 3600, `${await state(page)}, but the view was left at ${left}`);
        await visit(page, 'load');
        assert.doesNotMatch(await state(page), /shows data/);
        await says(direct, /does not respond/);
        const links = await direct.locator('#elsewhere a').evaluateAll((all) => all.map((a) => a.href));

        assert.deepEqual(links, [url_of(last, 'keys?match=a')]);
    } finally {
        await cluster.start_all();
    }
}

export async function the_space_of_tenants_is_shown() {
    const name = 'spacious';
    const page = await browser.open(url_of(1));
    const megabytes = async () => Number(/^([\d.]+) MB/.exec(await cell(page, 'Space', 'keys', 'Size'))?.[1] ?? 0);
    const before = await megabytes(); /* earlier tests have left keys */

    await cluster.run(['HF.TENANT', 'CREATE', name, 'secret']);
    await cluster.run(['HF.TENANT', 'USE', name], ['SET', 'bulk', 'v'.repeat(9000000)]);
    await row(page, 'Space', 'tenants').getByText(name).waitFor();
    await until('the keys include them', async () => (await megabytes()) >= before + 8);
    await cluster.run(['HF.TENANT', 'DROP', name]);
}

export async function every_view_reports_the_loss_of_another_shard() {
    const address = await cluster.begin_full_shards();

    try {
        const page = await browser.open(`${address}#/shards`);

        await until('the reads of a follower are counted', async () => {
            await cluster.read_on_follower(1, 2000);
            await refresh(page);
            return /^([\d,]{3,}|[\d.]+ ?k)/.test(await cell(page, 'Shards', 1, 'Reads/s'));
        });
        await cluster.run_in_shards(READER);
        await cluster.run_in_shards(['HF.TENANT', 'CREATE', 'acme', 'secret']);
        const reader = await open_form(`${address}#/console`);

        await log_in(reader, 'reader', 'word');
        await reader.locator('#console-line').waitFor();
        const { dead, alive } = await cluster.kill_majority(1);

        await says(reader, /^Shard 1 is unavailable\./);
        assert(await reader.locator('#state .dot.bad').isVisible());
        await until('the dead nodes are marked', async () => {
            const nodes = (await cell(page, 'Shards', 1, 'Nodes')).split(', ').sort();

            return (
                (await cell(page, 'Shards', 1, 'State')) === 'unreachable' &&
                String(nodes) === String([alive, ...dead.map((name) => `${name} (down)`)].sort())
            );
        });
        await visit(page, 'tenants');
        await page.locator('#view-tenants').getByText('its shard has no leader').waitFor();
        await row(page, 'By name', 'acme').waitFor();
        assert.doesNotMatch(await page.locator('#view-tenants').innerText(), /NOLEADER/);
        assert.match(await state(page), /^Shard 1 is unavailable\./);
    } finally {
        await cluster.end_shards();
    }
}

export async function an_empty_password_is_asked_for_and_a_double_click_logs_in_once() {
    await cluster.run(ADMIN);
    const page = await open_form(url_of(1));
    let logins = 0;

    await log_in(page, 'ada', '');
    await page.locator('#login-error').getByText('Enter the password.').waitFor();
    page.on('request', (request) => (logins += request.url().endsWith('/login')));
    await page.fill('#login-password', 'word');
    await page.evaluate(() => [1, 2].forEach(() => document.querySelector('#login button').click()));
    await page.getByRole('table', { name: 'Nodes' }).waitFor();
    assert.equal(logins, 3); /* one for each connection of a login */
}

/* In the page: the words in tables that occupy several lines. */
function broken_words() {
    const found = [];

    for (const table of document.querySelectorAll('section:not([hidden]) table.cards')) {
        const texts = document.createTreeWalker(table, NodeFilter.SHOW_TEXT);

        while (texts.nextNode())
            for (const { 0: word, index } of texts.currentNode.data.matchAll(/(?<![\w.:])[\w.:]{2,24}(?![\w.:])/g)) {
                const range = new Range();

                range.setStart(texts.currentNode, index);
                range.setEnd(texts.currentNode, index + word.length);
                if (range.getClientRects().length > 1) found.push(word);
            }
    }
    return found;
}

export async function a_narrow_window_breaks_no_word() {
    await cluster.run(['HF.TENANT', 'CREATE', 'northwindtraders', 'secret', 'MAX-BYTES', '1mb']);
    const page = await browser.open(url_of(1), { viewport: { width: 800, height: 800 } });

    for (const view of ['overview', 'shards', 'tenants', 'load', 'activity', 'members']) {
        await visit(page, view);
        await page.locator(`#view-${view} table.cards`).first().waitFor();
        assert.deepEqual(await page.evaluate(broken_words), [], view);
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 800, view);
    }
    await cluster.run(['HF.TENANT', 'DROP', 'northwindtraders']);
}

/* The page asks for a login, refuses one without a password, and works with one. */
async function needs_a_password(address, refusal) {
    const page = await browser.open(`${address}#/console`, { ignoreHTTPSErrors: true });

    await log_in(page, 'default', '');
    await page.locator('#login-error').getByText(refusal).waitFor();
    await log_in(page, 'ada', 'word');
    await page.fill('#console-line', 'ACL WHOAMI');
    await page.keyboard.press('Enter');
    await page.locator('.answer').getByText('ada').waitFor();
    await visit(page, 'members');
    await row(page, 'Members', 1).waitFor();
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.locator('#login').waitFor();
}

export async function a_login_works_under_another_host_name() {
    await cluster.run(ADMIN);
    await needs_a_password(url_of(1).replace('127.0.0.1', OTHER_HOST), 'log in with a user name and a password');
}

export async function a_login_works_over_https() {
    const address = await cluster.begin_https(ADMIN, ['ACL', 'SETUSER', 'default', 'resetpass', '>other']);

    try {
        await needs_a_password(address, /^Enter the password\.$/);
    } finally {
        await cluster.end_shards();
    }
}

export async function a_login_works_behind_a_reverse_proxy() {
    const target = new URL(url_of(1));
    const [cert, key] = (await cluster.certificate()).map((path) => fs.readFileSync(path));
    let keeps_host = true;
    const proxy = https.createServer({ cert, key }, (request, response) => {
        const host = keeps_host ? request.headers.host : target.host;
        const headers = { ...request.headers, host, 'x-forwarded-for': '192.0.2.1' };
        const passed = http.request(new URL(request.url, target), { method: request.method, headers }, (answer) =>
            answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
        );

        request.pipe(passed.on('error', () => response.destroy()));
    });

    await cluster.run(ADMIN);
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    const address = `https://127.0.0.1:${proxy.address().port}/ui`;

    try {
        await needs_a_password(address, 'log in with a user name and a password');
        keeps_host = false;
        const page = await browser.open(address, { ignoreHTTPSErrors: true });

        await log_in(page, 'ada', 'word');
        await page.locator('#login-error').getByText('a proxy must preserve the Host header').waitFor();
    } finally {
        proxy.close().closeAllConnections();
    }
}

/* Who is logged in decides what the page shows, and a lost login returns to where it was. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const USERS = [
    ['ACL', 'SETUSER', 'ada', 'reset', 'on', '>long secret', 'allkeys', 'allchannels', '+@all'],
    ['ACL', 'SETUSER', 'bob', 'reset', 'on', '>word', '~user:*', '+@read', '+select', '-info'],
    ['SET', 'user:7', 'Grace'],
    ['SET', 'salary:7', '100'],
];

async function log_in(page, user, password) {
    await page.fill('#login-user', user);
    await page.fill('#login-password', password);
    await page.keyboard.press('Enter');
}

async function open_as(user, password, view) {
    const page = await browser.open(url_of(1, view));

    await page.getByRole('button', { name: 'Log out' }).click();
    await page.locator('#login').waitFor();
    await log_in(page, user, password);
    await page.locator('#user').getByText(user).waitFor();
    return page;
}

export async function a_wrong_password_is_told() {
    const page = await browser.open(url_of(1));

    await cluster.run(...USERS);
    await page.getByRole('button', { name: 'Log out' }).click();
    /* What everybody may know is there before. */
    await page
        .locator('#login-node')
        .getByText(/^Node 1 of cluster/)
        .waitFor();
    await log_in(page, 'ada', 'long guess');
    await page.locator('#login-error').getByText('WRONGPASS').waitFor();
    assert(await page.locator('#views').isHidden());
    await log_in(page, 'ada', 'long secret');
    await page.getByRole('table', { name: 'Nodes' }).waitFor();
}

export async function the_form_comes_only_when_the_logout_is_over() {
    const page = await browser.open(url_of(1));
    let let_go;
    const held = new Promise((resolve) => (let_go = resolve));

    await page.route('**/logout', (route) => held.then(() => route.continue()).catch(() => {}));
    /* The page remembers what it showed at any time before it was loaded anew. */
    await page.evaluate(() => {
        const form = document.getElementById('login');

        new MutationObserver(() => form.hidden || sessionStorage.setItem('form', 'too early')).observe(form, {
            attributes: true,
        });
    });
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.locator('#views').waitFor({ state: 'hidden' });
    let_go();
    await until('the page is loaded anew', () =>
        page.evaluate(() => performance.getEntriesByType('navigation')[0].type === 'reload').catch(() => false),
    );
    await page.locator('#login').waitFor();
    assert.equal(await page.evaluate(() => sessionStorage.getItem('form')), null);
}

export async function two_users_see_what_they_may() {
    await cluster.run(...USERS);
    const ada = await open_as('ada', 'long secret', 'keys?key=salary:7');
    const bob = await open_as('bob', 'word', 'keys?key=salary:7');

    await ada.locator('#key .value').getByText('100').waitFor();
    await bob.locator('#key').getByText('NOPERM').first().waitFor();
    await bob.goto(url_of(1, 'keys?key=user:7'));
    await bob.locator('#key .value').getByText('Grace').waitFor();

    /* What is missing is told, and the head of the page and the console stay useful. */
    await bob.goto(url_of(1, 'overview'));
    await bob
        .getByText(/You lack the permission/)
        .first()
        .waitFor();
    await bob
        .locator('#state')
        .getByText(/3 of 3 nodes respond/)
        .waitFor();
    await bob.goto(url_of(1, 'console'));
    for (const line of ['GET user:7', 'SET user:7 x']) {
        await bob.fill('#console-line', line);
        await bob.keyboard.press('Enter');
    }
    await bob.locator('.answer').getByText('"Grace"').waitFor();
    await bob
        .locator('.answer')
        .getByText(/NOPERM/)
        .waitFor();
}

export async function only_permitted_changes_are_offered() {
    await cluster.run(
        ...USERS,
        ['ACL', 'SETUSER', 'eve', 'reset', 'on', '>word', '%R~*', '~may:own', '+@all', '-@admin', '-hdel'],
        ...['may:own', 'may:hash'].map((key) => ['HSET', key, 'field', 'value']),
        ['ZADD', 'may:zset', 1, 'member'],
        ['HF.TOPIC', 'CREATE', 'may'],
        ['HF.GROUP', 'COMMIT', 'may', 'may', 0, 0],
    );
    const ada = await open_as('ada', 'long secret', 'console');
    const eve = await open_as('eve', 'word', 'console');
    const others = ['Change expiry', 'Rename', 'Delete'];
    const members = ['Transfer leadership', 'Promote', 'Demote', 'Make a spare', 'Add', 'Remove', 'Replace'];

    for (const [view, of_ada, of_eve] of [
        ['keys?key=user:7', ['Edit', 'Append', ...others], []],
        ['keys?key=may:zset', ['Edit', 'Rename', 'Remove', 'Add member', ...others], []],
        ['keys?key=may:hash', ['Edit', 'Remove', 'Add field', ...others], []],
        ['keys?key=may:own', ['Edit', 'Remove', 'Add field', ...others], ['Edit', 'Add field', ...others]],
        ['topics', ['Create a topic'], []],
        ['topics?topic=may', ['Append', 'Change a setting', 'Add partitions', 'Delete'], []],
        ['topics?group=may', ['Rewind to the start', 'Skip to the end', 'Delete'], []],
        ['members', members, []],
    ]) {
        for (const [page, expected] of [
            [ada, of_ada],
            [eve, of_eve],
        ]) {
            await page.evaluate((hash) => {
                for (const former of document.querySelectorAll('.changes')) former.remove();
                location.hash = hash;
            }, `#/${view}`);
            await page.waitForFunction(() => document.querySelector('.changes') !== null);
            const controls = page.locator('.changes a[href^="#/console"], #key button[data-key]:visible');
            const texts = await controls.allTextContents();

            assert.deepEqual(texts.filter((text) => !['Refresh', 'Search'].includes(text)).sort(), expected.sort(), view);
        }
    }
    for (const page of [ada, eve]) {
        await page.goto(url_of(1, 'sql'));
        await page.locator('.sql .found > *').first().waitFor();
        assert.equal(await page.getByLabel('Allow changes').isVisible(), page === ada);
    }
    await cluster.run(
        ['DEL', 'may:own', 'may:hash', 'may:zset'],
        ['HF.GROUP', 'DELETE', 'may'],
        ['HF.TOPIC', 'DELETE', 'may'],
    );
}

export async function a_lost_login_returns_to_the_same_view() {
    await cluster.run(...USERS);
    const page = await open_as('ada', 'long secret', 'keys?key=user:7');

    await page.locator('#key .value').getByText('Grace').waitFor();
    await cluster.kill(1);
    await page
        .locator('#state')
        .getByText(/does not respond/)
        .waitFor();
    /* It can be read on, and leads to the other nodes. */
    assert(await page.locator('#key .value').isVisible());
    await cluster.start(1);
    await page
        .locator('#state')
        .getByText(/ is the leader/)
        .waitFor();
    await page.goto(url_of(1, 'keys?match=user:*&key=user:7'));
    await page.locator('#login').waitFor();
    await log_in(page, 'ada', 'long secret');
    await page.locator('#key .value').getByText('Grace').waitFor();
    await until(
        'the pattern is that of the address',
        async () => (await page.getByLabel('Pattern').inputValue()) === 'user:*',
    );
}

export async function a_link_during_the_reload_after_a_logout_leads_to_the_form() {
    const page = await browser.open(url_of(1, 'keys'));
    const other = await page.context().newPage();

    /* The first reload stays pending. Playwright runs no script in such a page, so another tab sends the signal. */
    await other.goto(`${url_of(1)}/icon.svg`);
    await page.evaluate(() => addEventListener('storage', () => (location.hash = '#/sql')));
    await page.route('**/ui', () => other.evaluate(() => localStorage.setItem('pending', 'yes')), { times: 1 });
    await page.bringToFront();
    await page.getByRole('button', { name: 'Log out' }).click({ noWaitAfter: true });
    await page.locator('#login').waitFor();
}

async function type_line(page, line) {
    const checked = page.waitForResponse('**/ui/secret');

    await page.fill('#console-line', line);
    await page.keyboard.press('Enter');
    await checked;
}

const stored = (page) => page.evaluate(() => JSON.stringify([{ ...sessionStorage }, { ...localStorage }]));

async function recalled(page) {
    await page.fill('#console-line', '');
    await page.keyboard.press('ArrowUp');
    return page.inputValue('#console-line');
}

export async function the_history_omits_secrets() {
    const page = await browser.open(url_of(1, 'console'));

    await type_line(page, 'CONFIG GET maxclients');
    for (const line of [
        'HF.TENANT CREATE "no name" s3cret',
        'PING\n"auth" s3cret',
        'HF.ONCE 1 1 ACL SETUSER a >s3cret',
        'HF.TENANT CREATE a "s3cret',
        'CONFIG SET archive https://me:s3cret@127.0.0.1/b',
    ]) {
        await type_line(page, line);
        await until('the line is forgotten', async () => (await recalled(page)) === 'CONFIG GET maxclients');
        assert.doesNotMatch(await stored(page), /s3cret/);
    }
    await page.reload();
    assert.equal(await recalled(page), 'CONFIG GET maxclients');
}

/* Leaves the word "salary" in the keys, the query box, the console and its history. */
async function work_as_ada() {
    await cluster.run(...USERS, ['ACL', 'SETUSER', 'bob', '-scan']); /* which would list the key for him too */
    const page = await open_as('ada', 'long secret', 'sql');

    await page.fill('#sql-text', "SELECT 'salary'");
    await page.goto(url_of(1, 'keys?match=salary*&key=salary:7'));
    await page.locator('#key .value').getByText('100').waitFor();
    await page.goto(url_of(1, 'console'));
    await type_line(page, 'GET salary:7');
    await page.locator('.answer').getByText('"100"').waitFor();
    await until('the history is stored', async () => /GET salary/.test(await stored(page)));
    return page;
}

async function assert_no_trace(page) {
    const values = await page.locator('input, textarea').evaluateAll((all) => all.map((each) => each.value));

    assert.doesNotMatch([page.url(), await page.content(), await stored(page), ...values].join(), /salary/);
}

async function assert_that_bob_finds_nothing(page) {
    await page.locator('#login').waitFor();
    await assert_no_trace(page);
    await log_in(page, 'bob', 'word');
    await page.locator('#user').getByText('bob').waitFor();
    await page.locator('#console-line').waitFor();
    assert.equal(await recalled(page), '');
    /* The entry of the former user leads to its view, but not to its key. */
    await page.evaluate(() => history.back());
    await page.getByLabel('Pattern').waitFor();
    await assert_no_trace(page);
    await page.goto(url_of(1, 'sql'));
    assert.equal(await page.inputValue('#sql-text'), '');
}

const refresh = (page) => page.evaluate(() => dispatchEvent(new Event('holdfast-refresh'))).catch(() => {});

export async function the_next_user_finds_nothing_after_a_logout() {
    const page = await work_as_ada();

    await page.getByRole('button', { name: 'Log out' }).click();
    await assert_that_bob_finds_nothing(page);
}

export async function a_logout_reduces_the_address_to_the_view() {
    await cluster.run(...USERS);
    const page = await open_as('ada', 'long secret', 'keys?key=salary:7');

    await page.getByRole('button', { name: 'Log out' }).click();
    await page.locator('#login').waitFor();
    assert.equal(page.url(), url_of(1, 'keys'));
}

export async function the_next_user_finds_nothing_after_the_deletion_of_a_user() {
    const page = await work_as_ada();

    await cluster.run(['ACL', 'DELUSER', 'ada']);
    await assert_that_bob_finds_nothing(page);
}

export async function the_next_user_finds_nothing_after_a_restart() {
    const page = await work_as_ada();

    await cluster.kill(1);
    await cluster.start(1);
    await refresh(page);
    await assert_that_bob_finds_nothing(page);
}

export async function the_next_user_finds_nothing_after_an_expiry_and_a_reload() {
    const page = await work_as_ada();

    await page.reload();
    assert.equal(await recalled(page), 'GET salary:7');
    /* The node ends the connections, as it does when they are unused, and the page does not learn of it. */
    await page.evaluate(async () => {
        for (const token of Object.values(JSON.parse(sessionStorage.getItem('holdfast-login')).tokens)) {
            const headers = { 'Content-Type': 'application/json', Authorization: `Bearer ${token}` };

            await fetch('/ui/logout', { method: 'POST', headers, body: '{}' });
        }
        location.reload();
    }).catch(() => {}); /* the reload may come before the result */
    await assert_that_bob_finds_nothing(page);
}

export async function a_revived_document_shows_nothing_of_an_ended_login() {
    const page = await work_as_ada();

    /* Automated browsers keep no documents for Back, so this is what such a document would find. */
    await page.evaluate(() => {
        sessionStorage.setItem('holdfast-login', 'null');
        setTimeout(() => dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true })));
    });
    await assert_that_bob_finds_nothing(page);
}

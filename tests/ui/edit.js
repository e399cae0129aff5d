/* Values are edited in place, without loss of bytes, of the expiry time or of another client's change. */
import assert from 'node:assert/strict';
import { browser, cluster, url_of } from './browser.js';

const DATABASE = 6;
const run = async (...commands) => (await cluster.run(['SELECT', DATABASE], ...commands)).slice(1);
const press = (within, name) => within.getByRole('button', { name, exact: true }).click();
const row = (page, text) => page.locator('#key tbody tr', { hasText: text }).first();
const alerted = (page, text) => page.locator('.editor [role=alert]').getByText(text).waitFor();
const address = (key) => url_of(1, `keys?${new URLSearchParams({ db: DATABASE, key })}`);

async function open_key(page, key) {
    await page.goto(address(key));
    await page.locator('#key h2').getByText(key, { exact: true }).waitFor();
}

/* Presses a button, and enters these texts in the form that it opens. */
async function enter(page, within, name, ...texts) {
    await press(within, name);
    for (const [i, text] of texts.entries()) await page.locator('.editor').getByRole('textbox').nth(i).fill(text);
}

async function save(page, verb = 'Save') {
    await press(page.locator('.editor'), verb);
    await page.locator('.editor').waitFor({ state: 'detached' });
    assert.equal(await page.locator('#key [role=status]').innerText(), 'Saved.');
}

async function change(page, within, name, ...texts) {
    await enter(page, within, name, ...texts);
    await save(page, name === 'Remove' ? name : 'Save');
}

/* Passes the next transaction of the page to handle(route). */
function intercept(page, handle) {
    let is_done = false;

    return page.route('**/run', (route) => {
        if (is_done || !route.request().postData().includes('HF.TXN')) return route.fallback();
        is_done = true;
        return handle(route);
    });
}

export async function an_edit_keeps_bytes_expiry_and_lease() {
    const long = 'x'.repeat(100000);
    const [lease] = await run(
        ['HF.LEASE', 'GRANT', 600000],
        ['SET', 'crlf', '\ufeffa\r\nb\\n\r'],
        ['SET', 'binary', { base64: '/wBB' }],
        ['SET', 'long', long],
        ['SET', 'huge', long.repeat(3)],
        ['HSET', 'huge field', 'f', long.repeat(3)],
        ['SET', 'plain', 'C:\\new\n<b>', 'PXAT', 4e12],
    );
    const page = await browser.open(address('plain'));

    await run(['HF.LEASE', 'ATTACH', lease, 'crlf']);
    for (const key of ['plain', 'crlf', 'binary', 'long']) {
        await open_key(page, key);
        await press(page, 'Edit');
        await page.locator('.editor textarea:focus').waitFor();
        await page.keyboard.press('Control+End');
        await page.keyboard.type('é');
        await page.keyboard.press('Control+Enter');
        await page.locator('#key button:focus', { hasText: 'Edit' }).waitFor();
    }
    assert.deepEqual(await run(['MGET', 'plain', 'crlf', 'binary', 'long'], ['PEXPIRETIME', 'plain']), [
        ['C:\\new\n<b>é', '\ufeffa\r\nb\\n\ré', '\\xff\0Aé', `${long}é`],
        4e12,
    ]);
    assert.deepEqual(await run(['STRLEN', 'binary'], ['HF.LEASE', 'REVOKE', lease], ['EXISTS', 'crlf']), [5, 1, 0]);

    await open_key(page, 'binary');
    await enter(page, page, 'Edit', '\\xf');
    await press(page, 'Save');
    await alerted(page, 'A backslash must begin');
    for (const key of ['huge', 'huge field']) {
        await open_key(page, key);
        await page.getByText('Too long to edit here').waitFor();
        assert.equal(await page.getByRole('button', { name: 'Edit' }).count(), 0);
    }

    await open_key(page, 'plain');
    await enter(page, page, 'Change expiry', '0');
    await press(page, 'Save');
    await alerted(page, 'above zero');
    await page.keyboard.press('Escape');
    await change(page, page, 'Change expiry', '2.5 h');
    await page.locator('.keys li.chosen', { hasText: /2 h (29|30) min left/ }).waitFor();
    await change(page, page, 'Change expiry', 'never');
    assert.deepEqual(await run(['TTL', 'plain']), [-1]);
}

export async function elements_are_edited_added_and_removed() {
    await run(
        ['HSET', 'hash', 'kept', 'old', 'dropped', 'x'],
        ['HPEXPIREAT', 'hash', 4e12, 'FIELDS', 1, 'kept'],
        ['RPUSH', 'list', 'twin', 'middle', 'twin'],
        ['SADD', 'set', 'only'],
        ['PEXPIREAT', 'set', 4e12],
        ['ZADD', 'zset', 0.1, 'ada', 2, 'bob'],
    );
    const page = await browser.open(address('hash'));

    await change(page, row(page, 'kept'), 'Edit', 'new');
    await change(page, row(page, 'dropped'), 'Remove');
    await enter(page, page, 'Add field', 'kept', 'other');
    await press(page, 'Save');
    await alerted(page, 'exists already');
    await page.getByLabel('Field', { exact: true }).fill('added');
    await save(page);
    assert.deepEqual(
        await run(['HMGET', 'hash', 'kept', 'dropped', 'added'], ['HPEXPIRETIME', 'hash', 'FIELDS', 1, 'kept']),
        [['new', null, 'other'], [4e12]],
    );

    await open_key(page, 'list');
    await change(page, page.locator('#key tbody tr').nth(2), 'Remove');
    await change(page, row(page, 'middle'), 'Edit', 'second');
    await change(page, page, 'Add element', 'last');
    assert.deepEqual(await run(['LRANGE', 'list', 0, -1]), [['twin', 'second', 'last']]);

    await open_key(page, 'set');
    await change(page, row(page, 'only'), 'Edit');
    await change(page, row(page, 'only'), 'Edit', 'renamed');
    assert.deepEqual(await run(['SMEMBERS', 'set'], ['PEXPIRETIME', 'set']), [['renamed'], 4e12]);

    await open_key(page, 'zset');
    await change(page, row(page, 'ada'), 'Rename', 'grace');
    await enter(page, row(page, 'bob'), 'Edit', 'many');
    await press(page, 'Save');
    await alerted(page, /Not saved.*float/);
    await page.getByRole('textbox', { name: 'Score' }).fill('-inf');
    await save(page);
    assert.deepEqual(await run(['ZRANGE', 'zset', 0, -1, 'WITHSCORES']), [['bob', '-inf', 'grace', '0.1']]);
}

export async function an_edit_never_overwrites_another_change() {
    await run(['HSET', 'shared', 'mine', 'first'], ['RPUSH', 'queue', 'job-a', 'job-b']);
    const page = await browser.open(address('shared'));
    const meanwhile = (command) => intercept(page, (route) => run(command).then(() => route.continue()));

    /* The other change comes between the comparison and the write. */
    await meanwhile(['HSET', 'shared', 'mine', '<b>theirs</b>']);
    await enter(page, row(page, 'mine'), 'Edit', 'second');
    await press(page, 'Save');
    await alerted(page, '<b>theirs</b>');
    assert.deepEqual(await run(['HGET', 'shared', 'mine']), ['<b>theirs</b>']);
    await meanwhile(['HSET', 'shared', 'other', 'field']);
    await save(page, 'Overwrite');
    assert.deepEqual(await run(['HMGET', 'shared', 'mine', 'other']), [['second', 'field']]);

    await enter(page, row(page, 'mine'), 'Edit', 'third');
    await run(['DEL', 'shared']);
    await press(page, 'Save');
    await alerted(page, 'no longer exists');

    await open_key(page, 'queue');
    await press(row(page, 'job-a'), 'Remove');
    await run(['LPOP', 'queue']);
    await press(page.locator('.editor'), 'Remove');
    await alerted(page, 'The list has moved');
    assert.deepEqual(await run(['LRANGE', 'queue', 0, -1], ['EXISTS', 'shared']), [['job-b'], 0]);
}

export async function an_unknown_outcome_is_reported_as_such() {
    await run(['RPUSH', 'lost', 'first']);
    const page = await browser.open(address('lost'));
    const losses = [
        (route) => route.abort(),
        (route) => route.fulfill({ json: { replies: ['OK', { error: 'UNKNOWN outcome: the leader changed' }] } }),
    ];

    for (const [i, lose] of losses.entries()) {
        await intercept(page, (route) => route.fetch().then(() => lose(route)));
        await enter(page, page, 'Add element', `element ${i}`);
        await press(page, 'Save');
        await alerted(page, 'may or may not have been saved');
        assert(await page.getByRole('button', { name: 'Save' }).isHidden());
        await press(page, 'Reload');
        await row(page, `element ${i}`).waitFor();
    }
    assert.deepEqual(await run(['LLEN', 'lost']), [3]);
}

export async function an_edit_needs_the_permission() {
    const page = await browser.open(address('guarded'));

    await run(['SET', 'guarded', 'old'], ['ACL', 'SETUSER', 'reader', 'reset', 'on', '>word', '~*', '+@all']);
    await press(page, 'Log out');
    await page.locator('#login').waitFor();
    await page.fill('#login-user', 'reader');
    await page.fill('#login-password', 'word');
    await page.keyboard.press('Enter');
    await enter(page, page, 'Edit', 'new');
    await run(['ACL', 'SETUSER', 'reader', 'resetkeys', '%R~*']);
    await press(page, 'Save');
    await alerted(page, /Not saved.*NOPERM/);
    assert.deepEqual(await run(['GET', 'guarded']), ['old']);
}

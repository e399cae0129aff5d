/* Keys, topics and SQL show current and complete data, and a repeated gesture writes only once. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const DATABASE = 11;
const run = async (...commands) => (await cluster.run(['SELECT', DATABASE], ...commands)).slice(1);
const address = (query) => url_of(1, `keys?${new URLSearchParams({ db: DATABASE, ...query })}`);
const button = (within, name) => within.getByRole('button', { name, exact: true });
const link = (page, name) => page.getByRole('link', { name, exact: true });
const row = (page, text) => page.locator('#key tbody tr', { hasText: text }).first();
const alerted = (page, text) => page.locator('.editor [role=alert]').getByText(text).waitFor();
const saved = (page) => page.locator('#key [role=status]').getByText('Saved.').waitFor();
const refresh = (page) => page.evaluate(() => dispatchEvent(new Event('holdfast-refresh')));
const rows_in = (page, name) => page.getByRole('table', { name }).locator('tbody tr');

const becomes = (what, read, expected) =>
    until(`${what} is ${JSON.stringify(expected)}`, async () => `${await read()}` === `${expected}`);

const is_on_screen = (locator) =>
    until('it is on the screen', () =>
        locator.evaluate((element) => {
            const { top, bottom } = element.getBoundingClientRect();

            return top >= 0 && bottom <= innerHeight;
        }),
    );

async function begin_edit(page, within, text) {
    await button(within, 'Edit').click();
    await page.locator('.editor textarea').fill(text);
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

const produce = (topic, partition, n, value = 'v') =>
    Array.from({ length: n }, () => ['HF.PRODUCE', topic, 'PARTITION', partition, 'VALUE', value]);

export async function the_lag_includes_partitions_without_a_commit() {
    await cluster.run(
        ['HF.TOPIC', 'CREATE', 'meter', 'PARTITIONS', 3],
        ...[0, 1, 2].flatMap((partition) => produce('meter', partition, 30)),
        ['HF.GROUP', 'COMMIT', 'meter-begun', 'meter', 1, 10],
    );
    await cluster.join_group('meter-idle', 'meter');
    const page = await browser.open(url_of(1, 'topics?match=meter'));
    const column = (table, n) => () => rows_in(page, table).locator(`> :nth-child(${n})`).allInnerTexts();

    await becomes('the lag of the groups', column('Consumer groups', 4), [80, 90]);
    await link(page, 'meter-begun').click();
    await becomes('the lag of the partitions', column('Offsets', 5), [30, 20, 30]);
    assert.equal(await page.locator('dt:text-is("Lag") + dd').innerText(), '80');
    assert.deepEqual(await column('Offsets', 3)(), ['–', '10', '–']);
}

export async function records_are_found_around_an_aborted_transaction() {
    await cluster.run(['HF.TOPIC', 'CREATE', 'sparse', 'PARTITIONS', 64], ...produce('sparse', 0, 60));
    await cluster.append_aborted('sparse', 20000);
    const page = await browser.open(url_of(1, 'topics?topic=sparse'));
    const records = rows_in(page, 'Records of partition 0');
    const ends = async () => (await records.getByRole('rowheader').allInnerTexts()).filter((_, i) => i % 24 === 0);
    const go = async (from) => {
        await page.getByLabel('From').fill(from);
        await button(page, 'Show').click();
    };

    await becomes('the page', ends, [35, 59]);
    await link(page, '3').click();
    await is_on_screen(page.getByText('Records of partition 3'));
    await cluster.run(...produce('sparse', 0, 1, `${'x'.repeat(3000)}the end`));
    await page.goto(url_of(1, 'topics?topic=sparse&from=50'));
    await records.getByRole('rowheader', { name: '20,061' }).waitFor();
    assert.equal(await records.count(), 11);
    await button(page, 'Show all').click();
    await records.getByText(/xthe end$/).waitFor();
    const time = await records.last().locator('.when').innerText();

    await go('20,061');
    await becomes('the page', ends, ['20,061']);
    await link(page, 'Earlier').click();
    await becomes('the page', ends, [35, 59]);
    await go(time);
    await until('the time is accepted', async () => page.url().includes('%3A') && (await ends()).join() !== '35,59');
    assert.match(await records.first().innerText(), new RegExp(time));
    await cluster.run(['HF.TOPIC', 'DELETE', 'sparse']);
}

export async function a_refilled_topic_shows_its_new_records() {
    await cluster.run(...produce('refilled', 0, 3, 'old'));
    const page = await browser.open(url_of(1, 'topics?topic=refilled'));
    const values = () => rows_in(page, 'Records of partition 0').locator('.wide').allInnerTexts();
    const hide = (value) => page.evaluate((v) => void Object.defineProperty(document, 'hidden', v), value);

    await becomes('the values', values, ['old', 'old', 'old']);
    await hide({ value: true, configurable: true });
    await cluster.run(['HF.TOPIC', 'DELETE', 'refilled'], ...produce('refilled', 0, 3, 'new'));
    await hide({ value: false });
    await refresh(page);
    await becomes('the values', values, ['new', 'new', 'new']);
    await cluster.run(['HF.TOPIC', 'DELETE', 'refilled']);
}

/* ---- edits ------------------------------------------------------------------------------------------------------- */

export async function only_its_own_button_overwrites_a_change() {
    await run(['SET', 'contested', 'first'], ['RPUSH', 'moving', 'one', 'two', 'three']);
    const page = await browser.open(address({ key: 'contested' }));

    await begin_edit(page, page, 'mine');
    await run(['SET', 'contested', 'theirs']);
    for (let i = 0; i < 2; i++) {
        await page.keyboard.press('Control+Enter');
        await alerted(page, 'theirs');
    }
    await button(page, 'Save').dblclick();
    await alerted(page, 'theirs');
    assert.deepEqual(await run(['GET', 'contested']), ['theirs']);
    await button(page, 'Overwrite').click();
    await saved(page);

    await page.goto(address({ key: 'moving' }));
    await begin_edit(page, row(page, 'two'), 'mine');
    await run(['LPOP', 'moving']);
    await page.keyboard.press('Control+Enter');
    await alerted(page, 'The list has moved');
    assert.equal(await button(page, 'Overwrite').count(), 0);
    assert.deepEqual(await run(['GET', 'contested'], ['LRANGE', 'moving', 0, -1]), ['mine', ['two', 'three']]);
}

export async function an_edit_is_saved_while_other_elements_change() {
    await run(['HSET', 'busy', 'calm', 'old'], ['ZADD', 'ranks', 0.1, 'calm']);
    const page = await browser.open(address({ key: 'busy' }));
    let before_script = ['PING'];

    /* Both keys change before every write. */
    await page.route('**/run', async (route) => {
        const body = route.request().postData();

        if (/HF\.TXN/.test(body)) await run(['HINCRBY', 'busy', 'n', 1], ['ZINCRBY', 'ranks', 1, 'n']);
        if (/EVAL/.test(body)) await run(before_script);
        await route.continue();
    });
    await begin_edit(page, row(page, 'calm'), 'new');
    await button(page, 'Save').click();
    await saved(page);
    assert.deepEqual(await run(['HGET', 'busy', 'calm']), ['new']);

    before_script = ['HSET', 'busy', 'calm', 'theirs'];
    await begin_edit(page, row(page, 'calm'), 'newer');
    await button(page, 'Save').click();
    await alerted(page, 'theirs');
    assert.deepEqual(await run(['HGET', 'busy', 'calm']), ['theirs']);

    await page.goto(address({ key: 'ranks' }));
    await button(row(page, '0.1'), 'Rename').click();
    await page.locator('.editor textarea').fill('renamed');
    await button(page, 'Save').click();
    await saved(page);
    assert.deepEqual(await run(['ZMSCORE', 'ranks', 'calm', 'renamed']), [[null, '0.1']]);
}

export async function an_edit_survives_the_click_on_another_key() {
    await run(['MSET', 'draft-a', 'old', 'draft-b', 'other']);
    const page = await browser.open(address({ match: 'draft-', key: 'draft-a' }));

    await begin_edit(page, page, 'typed');
    await link(page, 'draft-b').click();
    await page.locator('#key .value').getByText('other').waitFor();
    await page.getByText('An edit is not saved').getByRole('link').click();
    await button(page, 'Save').click();
    await saved(page);
    assert.deepEqual(await run(['GET', 'draft-a']), ['typed']);
}

/* ---- keys -------------------------------------------------------------------------------------------------------- */

export async function keys_follow_the_changes_of_the_database() {
    await run(['FLUSHDB'], ['MSET', 'dir:a', 'old', 'dir:b', 'b', 'doomed', 'x']);
    const page = await browser.open(address({ key: 'doomed' }));
    const listed = () => page.locator('.keys .key').allInnerTexts();

    await page.getByRole('button', { name: 'dir:' }).click();
    await link(page, 'Delete').click();
    await page.keyboard.press('Enter');
    await page.locator('.answer').getByText('(integer) 1').waitFor();
    await page.goBack();
    await page.getByText('There is no such key').waitFor();
    await becomes('the list', listed, ['dir:a', 'dir:b']);

    await link(page, 'dir:a').click();
    await page.locator('#key .value').getByText('old').waitFor();
    await run(['SET', 'dir:a', 'new'], ['SET', 'dir:c', 'c']);
    await page.locator('#key .value').getByText('new').waitFor();
    await becomes('the list', listed, ['dir:a', 'dir:b', 'dir:c']);
    await run(['PEXPIRE', 'dir:a', 100]);
    await page.getByText('There is no such key').waitFor();
    await becomes('the list', listed, ['dir:b', 'dir:c']);
}

export async function odd_prefixes_long_texts_and_fields_are_found() {
    await run(
        ['MSET', 'a[1]:x', 1, 'C:\\temp\\x', 1, 'b2', 1, 'japanese', '語'.repeat(30000)],
        ['HSET', 'wide', ...Array.from({ length: 5000 }, (_, i) => [`field[${i}]`, i]).flat()],
    );
    const page = await browser.open(address({ key: 'japanese' }));

    await page.locator('#key .value').getByText('語語語').waitFor();
    for (const [match, name] of [
        ['a[1]:', 'a[1]:x'],
        ['C:\\temp', 'C:\\\\temp\\\\x'],
        ['b[12]', 'b2'],
    ]) {
        await page.goto(address({ match }));
        await link(page, name).waitFor();
    }
    await page.goto(address({ key: 'wide' }));
    await page.getByLabel('Contains', { exact: true }).fill('[4321]');
    await page.keyboard.press('Enter');
    await becomes('the fields', () => page.locator('#key tbody th').allInnerTexts(), ['field[4321]']);
    await run(['FLUSHDB']);
}

/* ---- SQL --------------------------------------------------------------------------------------------------------- */

export async function sql_shows_types_runs_once_and_keeps_its_database() {
    const exec = (text) => ['SQL.EXEC', 'DATABASE', 'ledger', text];
    const page = await browser.open(url_of(1, 'sql?database=ledger'));
    const cells = () => page.getByRole('region', { name: 'Result' }).locator('td').allInnerTexts();
    const shows = async (statement, expected) => {
        await page.getByLabel('Statement').fill(statement);
        await page.keyboard.press('Control+Enter');
        await becomes('the result', cells, expected);
    };

    await cluster.run(['SQL.DATABASE', 'CREATE', 'ledger'], exec('CREATE TABLE entries (n)'));
    await refresh(page);
    await shows("SELECT 1, '1', 1.0, x'31', 'x''31''', 1e20", ['1', "'1'", '1.0', "x'31'", "'x''31'''", '1.0e+20']);

    /* The second click comes after the reply to the first. */
    await page.getByLabel('Allow changes').check();
    await page.getByLabel('Statement').fill('INSERT INTO entries VALUES (1)');
    await button(page, 'Run').click();
    await page.locator('#sql-outcome').getByText('1 row changed').waitFor();
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    await page.locator('#sql-outcome').getByText('1 row changed').waitFor();
    await shows("SELECT count(*), x'00' FROM entries", [1, "x'00'"]);

    await link(page, 'Keys').click();
    await page.reload();
    await link(page, 'SQL').click();
    await link(page, 'entries').waitFor();
    assert.equal(await page.getByLabel('Database', { exact: true }).last().inputValue(), 'ledger');

    const numbers = Array.from({ length: 100 }, (_, i) => i);

    await shows(`VALUES ${numbers.map((n) => `(${n})`)}`, numbers);
    await link(page, 'entries').click();
    await is_on_screen(page.locator('#sql-table h2'));
    await cluster.run(['SQL.DATABASE', 'DROP', 'ledger']);
}

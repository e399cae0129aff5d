/* The browser for keys shows every type, and text of users stays text. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const base64 = (...bytes) => ({ base64: Buffer.from(bytes).toString('base64') });

async function open_key(page, key) {
    await page.goto(url_of(1, `keys?${new URLSearchParams({ db: 0, key })}`));
    await page.locator('#key h2').getByText(key, { exact: true }).waitFor();
}

async function all_pages(page, is_all) {
    await until('all of it is there', async () => {
        const more = page.locator('#key').getByRole('button', { name: /^More/ });

        if ((await more.count()) > 0) await more.click();
        return is_all();
    });
}

export async function every_type_is_shown() {
    const long = `${'x'.repeat(150000)}the end`;
    const page = await browser.open(url_of(1, 'keys'));
    const seen = (text) => page.locator('#key').getByText(text).first().waitFor();

    await cluster.run(
        ['SET', 't:text', 'plain\nlines\\n\u202e'],
        ['SET', 't:json', '{"id":12345678901234567890,"tags":["a"]}'],
        ['SET', 't:binary', base64(0xff, 0x00, 0x41)],
        ['SET', 't:long', long],
        ['EXPIRE', 't:text', 5000],
        ['HSET', 't:hash', ...Array.from({ length: 250 }, (_, i) => [`field ${i}`, `value ${i}`]).flat()],
        ['RPUSH', 't:list', ...Array.from({ length: 250 }, (_, i) => `job ${i}`)],
        ['SADD', 't:set', 'one member'],
        ['ZADD', 't:zset', '-inf', 'lowest', 2.5, 'grace'],
        ['XADD', 't:stream', '1-1', 'item', 'book'],
        ['XADD', 't:stream', '2-1', 'item', 'pen'],
        ['XGROUP', 'CREATE', 't:stream', 'packers', 0],
        ['XREADGROUP', 'GROUP', 'packers', 'worker-1', 'COUNT', 1, 'STREAMS', 't:stream', '>'],
        ['HF.LOCK', 't:lock', 600000, 'OWNER', 'worker-9'],
    );
    await page.fill('[type=search]', 't:*');
    await page.keyboard.press('Enter');
    await until('all keys are listed', async () => (await page.locator('.keys li').count()) === 10);

    await page.locator('.keys a', { hasText: 't:text' }).click();
    await seen(/expires in 1 h/);
    assert.equal(await page.locator('#key .value').innerText(), 'plain\nlines\\n\\xe2\\x80\\xae');
    await open_key(page, 't:json');
    await page.getByRole('button', { name: 'JSON' }).click();
    await seen(/"tags": \[\n/);
    await seen(/12345678901234567890/);
    await open_key(page, 't:binary');
    await seen(/00000000 {2}ff 00 41 .*\.\.A/);
    await page.getByRole('button', { name: 'Text' }).click();
    assert.equal(await page.locator('#key .value').innerText(), '\\xff\\x00A');
    await open_key(page, 't:long');
    await all_pages(page, async () => (await page.locator('#key .value').innerText()) === long);

    await open_key(page, 't:hash');
    await page.getByRole('table', { name: '250 fields' }).waitFor();
    await all_pages(page, async () => (await page.locator('#key tbody tr').count()) === 250);
    await open_key(page, 't:list');
    await page.getByRole('button', { name: /^More: 100 of 250/ }).click();
    await seen('job 199');
    await open_key(page, 't:set');
    await seen('one member');
    await open_key(page, 't:zset');
    await seen('-inf');
    await seen('2.5');
    await open_key(page, 't:stream');
    await seen('2-1');
    await page.getByRole('table', { name: 'Groups' }).getByText('packers').waitFor();
    await page.getByRole('table', { name: 'Consumers' }).getByText('worker-1').waitFor();
    await open_key(page, 't:lock');
    await seen('worker-9');
}

async function find(page, text) {
    await page.fill('#keys-match', text);
    await page.keyboard.press('Enter');
}

export async function many_keys_are_a_tree_and_are_found_by_name() {
    const names = [
        ['a[1]*', 'a[1]*'],
        ['C:\\new', 'C:\\new'],
        ['line\\n', 'line\n'],
        ['bin:\\xff*', base64(...Buffer.from('bin:'), 0xff, 0x2a)],
        ['""', ''],
    ];
    const users = Array.from({ length: 40 }, (_, i) => [
        'MSET',
        ...Array.from({ length: 1000 }, (_, j) => [`user:${1000 * i + j}`, 'x']).flat(),
    ]);

    await cluster.run(
        ['SELECT', 4],
        ...users,
        ...names.map(([typed, key]) => ['SET', key, `value of ${typed}`]),
        ['MSET', 'é[x]:eu/a', 1, 'é[x]:eu/b', 2],
        ['SET', 'é[x]:ttl', 'v'.repeat(5000), 'EX', 5000],
    );
    const page = await browser.open(url_of(1, 'keys?db=4'));
    const folder = (name) => page.locator('.folder > button', { hasText: name });
    const listed = (text) => page.locator('.found').getByText(text).first().waitFor();

    await listed('The list is incomplete');
    assert.match(await folder('user:').innerText(), /about 40,000 keys/);
    await page.getByRole('button', { name: 'Scan all' }).click();
    await listed('40,008 keys.');
    assert.match(await folder('user:').innerText(), /^user:\s+40,000 keys/);
    await folder('é[x]:').click();
    await listed(/^string · 5\.\d+ kB · 1 h \d+ min left$/);
    await folder('é[x]:eu/').click();
    await listed('é[x]:eu/b');

    /* A folder keeps the first names of many. */
    await folder('user:').click();
    await page.getByRole('button', { name: 'Scan all' }).click();
    await listed('39,900 more keys');
    await page.getByRole('button', { name: 'Show more' }).click();
    await listed('39,800 more keys');
    assert.deepEqual(
        await page.locator('.folder .key', { hasText: 'user:' }).allInnerTexts(),
        Array.from({ length: 40000 }, (_, i) => `user:${i}`)
            .sort()
            .slice(0, 200),
    );
    await find(page, 'user:3999');
    await listed('11 keys of 40,008.');
    await find(page, 'bin:\\xff?');
    await listed('1 key of 40,008.');

    /* A name needs no scan: these are never answered. */
    await page.route('**/run', (route) => route.request().postData().includes('"SCAN"') || route.continue());
    for (const [typed] of names) {
        await find(page, typed);
        await page.locator('#key .value').getByText(`value of ${typed}`).waitFor();
    }
    await cluster.run(['SELECT', 4], ['FLUSHDB']);
}

const MARKUP = '<img src=x onerror="window.hit=1"><script>window.hit=1</script>';
/* Some look like others where a page shows them as they are. */
const HOSTILE = [
    MARKUP,
    '"><b>bold</b>',
    "'; alert(1); //",
    'javascript:alert(1)',
    '{{7*7}}${7*7}',
    '&lt;b&gt;',
    'a\nb',
    'a\\nb',
    'a\r\nb',
    'a b',
    'a\tb',
    ' a b',
    'a b ',
    'a  b',
    'a\u00a0b',
    'a\u200bb',
    'ab',
    'a\u202eb',
    'a\u2066b',
    '\u00e9',
    'e\u0301',
    '\ufeffab',
    'a\u0000b',
    'a\u0085b',
    'a\u001b[31mb',
    '\u{e0041}ab',
    'a%00b',
    'a+b',
    'a#b?c=d&key=e',
    '__proto__',
    'constructor',
    '',
    '""',
    'empty',
    base64(0xff, 0xfe, 0x61),
    base64(0xc3, 0x28),
    base64(0xed, 0xa0, 0x80),
    base64(0x61, 0xc0, 0xaf),
    `${'k'.repeat(20000)}1`,
    `${'k'.repeat(20000)}2`,
];

export async function text_of_users_stays_text() {
    const page = await browser.open(url_of(1, 'keys?db=3'));
    const elements = () => page.locator('main :is(img, script, iframe, object, b, style, [onerror], [style])').count();

    await cluster.run(['SELECT', 3], ['FLUSHDB'], ...HOSTILE.map((text) => ['SET', text, text]), [
        'HSET',
        'all',
        ...HOSTILE.flatMap((text) => [text, text]),
    ]);
    await page.getByRole('button', { name: 'Find' }).click();
    await until('all keys are listed', async () => (await page.locator('.keys li').count()) === HOSTILE.length + 1);

    const shown = await page.locator('.keys .key').allInnerTexts();

    assert.equal(new Set(shown).size, HOSTILE.length + 1, `two keys look alike: ${shown.sort().join(' | ')}`);
    assert(shown.includes(MARKUP));
    assert.equal(await elements(), 0);

    /* Each leads to itself, by an address that can be opened anew. */
    for (const address of await page
        .locator('.keys .key')
        .evaluateAll((links) => links.map((a) => a.getAttribute('href')))) {
        await page.evaluate((to) => {
            location.hash = to;
        }, address);
        await page.locator('#key .value, #key tbody tr').first().waitFor();
        assert.equal(await elements(), 0);
    }

    /* In the console, among slow commands and as a search, too. */
    await page.fill('[type=search]', MARKUP);
    await page.keyboard.press('Enter');
    await until('only that is found', async () => (await page.locator('.keys li').count()) === 1);
    await page.goto(url_of(1, 'console'));
    await page.fill(
        '#console-line',
        `CONFIG SET slowlog-log-slower-than 0\nECHO '${MARKUP}'\nSELECT 3\nHGETALL all
CONFIG SET slowlog-log-slower-than 10000`,
    );
    await page.keyboard.press('Enter');
    await page.locator('.answer').getByText('window.hit=1').first().waitFor();
    await page.locator('.answer').getByText('__proto__').waitFor();
    assert.equal(await elements(), 0);
    await page.goto(url_of(1, 'activity'));
    await page.getByRole('table', { name: 'Slow commands' }).getByText('window.hit=1').first().waitFor();
    assert.equal(await elements(), 0);
    assert.equal(await page.evaluate(() => window.hit), undefined);
}

export async function the_console_reads_and_writes_like_redis_cli() {
    const page = await browser.open(url_of(1, 'console'));
    const last = () => page.locator('.answer').last().innerText();
    const cases = [
        ['SET c:1 "a\\x00\\xff \\"b\\""', 'OK'],
        ['GET c:1', '"a\\x00\\xff \\"b\\""'],
        ["ECHO 'it\\'s'", '"it\'s"'],
        ['GET c:none', '(nil)'],
        ['STRLEN c:1', '(integer) 7'],
        ['RPUSH c:l a b', '(integer) 2'],
        ['LRANGE c:l 0 -1', '1) "a"\n2) "b"'],
        ['LRANGE c:1 0 1', '(error) WRONGTYPE Operation against a key holding the wrong kind of value'],
        ['GET "c:1', 'A quote does not end, or something follows it without a blank. Nothing was sent.'],
        ['SELECT 2', 'OK'],
        ['DBSIZE', '(integer) 0'],
        ['MULTI', 'OK'],
        ['SET c:2 x', 'QUEUED'],
        ['DISCARD', 'OK'],
    ];

    for (const [line, answer] of cases) {
        await page.fill('#console-line', line);
        await page.keyboard.press('Enter');
        await until(
            `${line} has been answered`,
            async () =>
                (await last()) !== '…' &&
                (await page
                    .locator('.asked')
                    .last()
                    .innerText()
                    .then((text) => text.includes(line.slice(0, 6)))),
        );
        assert.equal((await last()).replace(/ \([\d.]+ s\)$/, ''), answer, line);
    }
    assert.match(await page.locator('label.prompt').innerText(), /db2>$/);

    /* Other views neither disturb a transaction nor change the database. */
    for (const line of ['MULTI', 'SET c:3 x']) {
        await page.fill('#console-line', line);
        await page.keyboard.press('Enter');
    }
    await page.locator('.answer').last().getByText('QUEUED').waitFor();
    await page.goto(url_of(1, 'keys?db=0&key=c:1'));
    await page.locator('#key .value').waitFor();
    await page.goto(url_of(1, 'console'));
    await page.fill('#console-line', 'EXEC');
    await page.keyboard.press('Enter');
    await page.locator('.answer').getByText('1) OK').waitFor();
    assert.deepEqual(await cluster.run(['SELECT', 2], ['GET', 'c:3']), ['OK', 'x']);

    /* Completion and what the server says of a command. */
    await page.fill('#console-line', 'zrevrangeby');
    await until('the commands are known', async () =>
        /ZREVRANGEBYLEX/.test(await page.locator('#console-hint').innerText()),
    );
    await page.keyboard.press('Tab');
    assert.equal(await page.inputValue('#console-line'), 'ZREVRANGEBYLEX ');
    await page.keyboard.press('ArrowUp');
    assert.equal(await page.inputValue('#console-line'), 'EXEC');
}

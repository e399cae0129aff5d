/* How the page looks and is used: on a phone, in the dark, by keyboard alone, and what it costs. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const WIDE = 'w'.repeat(240);
const VIEWS = [
    'overview',
    'shards',
    'tenants',
    'load',
    'activity',
    'members',
    'keys?db=5',
    'keys?db=5&key=wide',
    'topics',
    `topics?topic=${WIDE}`,
    `topics?group=${WIDE}`,
    'sql',
    `sql?table=${WIDE}`,
    'functions?database=wide&source=1',
    'statements',
    'timers',
    'console',
];

/* Texts that nothing may widen a page with. */
async function put_wide_texts() {
    await cluster.run(
        ['SELECT', 5],
        ['HSET', 'wide', 'f'.repeat(900), 'v'.repeat(900)],
        ['SET', 'w'.repeat(900), 'x'],
        ['HF.PRODUCE', WIDE, 'KEY', 'k'.repeat(900), 'VALUE', 'v'.repeat(900)],
        ['HF.GROUP', 'COMMIT', WIDE, WIDE, 0, 0],
        ['SQL.EXEC', `CREATE TABLE IF NOT EXISTS ${WIDE} (${WIDE} DEFAULT '${WIDE}')`],
        ['SQL.DATABASE', 'CREATE', 'wide'],
        ['SQL.EXEC', 'DATABASE', 'wide', 'CALL hf_deploy(?, ?)', WIDE, `return {${'w'.repeat(64)} = function() end}`],
        ['HF.TIMER', 'SET', WIDE, 'IN', 3600e3, 'SET', WIDE, WIDE],
        ['CONFIG', 'SET', 'slowlog-log-slower-than', 0],
        ['ECHO', 'e'.repeat(900)],
        ['CONFIG', 'SET', 'slowlog-log-slower-than', 10000],
    );
}

async function ready(page, view) {
    await page.evaluate((to) => {
        location.hash = `#/${to}`;
    }, view);
    await page
        .locator(`#view-${view.split('?')[0]}`)
        .locator(view.includes('key=') ? '#key tbody tr' : view.includes('table=') ? 'table' : 'table, .keys li, .log')
        .first()
        .waitFor();
}

export async function a_phone_needs_no_scrolling_to_the_side() {
    const page = await browser.open(url_of(1), {
        viewport: { width: 360, height: 740 },
        hasTouch: true,
        isMobile: true,
    });

    await put_wide_texts();
    for (const view of VIEWS) {
        await ready(page, view);
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, view);
    }
}

/* In the page: texts whose contrast to what is behind them is below 4.5, and 3 for large ones (WCAG 2.2, 1.4.3). */
function pale_texts() {
    const rgb = (color) => color.match(/[\d.]+/g).map(Number);
    const light = (color) =>
        rgb(color)
            .slice(0, 3)
            .map((c) => c / 255)
            .map((c) => (c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4))
            .reduce((sum, c, i) => sum + c * [0.2126, 0.7152, 0.0722][i], 0);
    const found = [];

    for (const element of document.querySelectorAll('body *')) {
        const has_text = [...element.childNodes].some((n) => n.nodeType === Node.TEXT_NODE && n.data.trim());

        if (!has_text || !element.checkVisibility()) continue;
        const style = getComputedStyle(element);
        let behind = element;

        while (behind.parentElement && (rgb(getComputedStyle(behind).backgroundColor)[3] ?? 1) === 0)
            behind = behind.parentElement;
        const [a, b] = [
            light(element instanceof SVGElement ? style.fill : style.color),
            light(getComputedStyle(behind).backgroundColor),
        ];
        const contrast = (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05);

        if (contrast < (parseFloat(style.fontSize) >= 24 ? 3 : 4.5))
            found.push(
                `${contrast.toFixed(2)}: ${element.nodeName} ${element.className} ${element.textContent.slice(0, 40)}`,
            );
    }
    return found;
}

export async function texts_can_be_read_by_day_and_by_night() {
    await put_wide_texts();
    for (const colorScheme of ['light', 'dark']) {
        const page = await browser.open(url_of(1), { colorScheme });
        const ground = await page.evaluate(
            () => getComputedStyle(document.body).backgroundColor.match(/\d+/g).map(Number)[0],
        );

        assert.equal(ground < 128, colorScheme === 'dark');
        for (const view of VIEWS) {
            await ready(page, view);
            assert.deepEqual(await page.evaluate(pale_texts), [], `${colorScheme}, ${view}`);
        }
        await ready(page, 'keys?db=5&key=wide');
        await page.getByRole('button', { name: 'Edit' }).click();
        await page.getByRole('button', { name: 'Find' }).hover();
        assert.deepEqual(await page.evaluate(pale_texts), [], `${colorScheme}, an editor and a button under the mouse`);
    }
}

/* Presses a key until condition() holds for the element with focus. */
async function press_until(page, key, what, condition) {
    for (let i = 0; i < 60; i++) {
        await page.keyboard.press(key);
        if (await page.evaluate(condition)) return;
    }
    throw new Error(`${key} does not lead to ${what}`);
}

export async function everything_can_be_done_with_the_keyboard() {
    const page = await browser.open(url_of(1));

    await cluster.run(['SET', 'by-keyboard', 'found']);
    await page.locator('.chart').first().waitFor();
    await page.keyboard.press('Tab');
    assert.equal(await page.evaluate(() => document.activeElement.textContent), 'Skip to the content');
    assert(await page.evaluate(() => document.activeElement.getBoundingClientRect().top >= 0), 'it can be seen');
    await page.keyboard.press('Enter');
    assert.equal(await page.evaluate(() => document.activeElement.id), 'main');

    /* Values of the charts at an earlier moment. */
    await press_until(page, 'Tab', 'the moment', () => document.activeElement.type === 'range');
    const latest = await page.locator('output').innerText();

    await page.keyboard.press('Home');
    await until('the legend is that of an hour ago', async () => (await page.locator('output').innerText()) !== latest);
    assert(
        await page.evaluate(() => getComputedStyle(document.activeElement).outlineStyle !== 'none'),
        'focus can be seen',
    );

    await press_until(page, 'Shift+Tab', 'the view of keys', () => document.activeElement.textContent === 'Keys');
    await page.keyboard.press('Enter');
    await press_until(page, 'Tab', 'the pattern', () => document.activeElement.type === 'search');
    await page.keyboard.type('by-key*');
    await page.keyboard.press('Enter');
    await until('it is found', async () => (await page.locator('.keys li').count()) === 1);
    await press_until(page, 'Tab', 'the key', () => document.activeElement.textContent === 'by-keyboard');
    await page.keyboard.press('Enter');
    await page.locator('#key .value').getByText('found').waitFor();
    await press_until(page, 'Shift+Tab', 'the console', () => document.activeElement.textContent === 'Console');
    await page.keyboard.press('Enter');
    await press_until(page, 'Tab', 'the line', () => document.activeElement.nodeName === 'TEXTAREA');
    await page.keyboard.type('GET by-keyboard');
    await page.keyboard.press('Enter');
    await page.locator('.answer').getByText('"found"').waitFor();
    await press_until(page, 'Tab', 'the way out', () => document.activeElement.nodeName === 'BUTTON');
}

export async function the_last_hour_is_drawn_and_read() {
    const page = await browser.open(url_of(1));
    const writes = page.locator('.chart', { hasText: 'Commands' }).locator('td').nth(1);

    await page.locator('.chart').first().waitFor();
    assert.equal(await page.locator('.chart').count(), 6);
    /* A load that is there can be seen: it stands in the legend, which is a table. */
    await until('the page tells of writes', async () => {
        await cluster.run(...Array.from({ length: 200 }, (_, i) => ['SET', `load:${i}`, i]));
        return Number((await writes.innerText()).replace(',', '')) > 0;
    });
}

export async function nothing_is_asked_while_nobody_looks() {
    const page = await browser.open(url_of(1));
    let asked = 0;

    await page.locator('.chart').first().waitFor();
    page.on('request', () => asked++);
    await page.waitForRequest(/ui\/run/);
    await page.waitForResponse(/ui\/run/).catch(() => {});
    await page.evaluate(() => {
        Object.defineProperty(document, 'hidden', { configurable: true, get: () => window.is_hidden });
        window.is_hidden = true;
        document.dispatchEvent(new Event('visibilitychange'));
    });
    await new Promise((resolve) => setTimeout(resolve, 1000)); /* for what was under way */
    asked = 0;
    await new Promise((resolve) => setTimeout(resolve, 11000)); /* two turns of the overview */
    assert.equal(asked, 0);
    await page.evaluate(() => {
        window.is_hidden = false;
        document.dispatchEvent(new Event('visibilitychange'));
    });
    await until('it goes on', () => asked > 0);
}

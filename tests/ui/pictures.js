/* Takes the pictures of docs/operate/ui.md, with data as a shop has them: node run.js --pictures (see test_ui.py). */
import { fileURLToPath } from 'node:url';
import { browser, cluster, until, url_of } from './browser.js';

const SECONDS = 240; /* of load, so that the charts have something to tell */

const take = (page, name) =>
    page.screenshot({ path: fileURLToPath(new URL(`../../docs/operate/ui-${name}.png`, import.meta.url)) });

const ITEMS = ['lamp', 'desk', 'chair', 'shelf', 'mirror', 'carpet'];

async function serve_customers() {
    const end = Date.now() + SECONDS * 1000;

    await cluster.run(
        ['XADD', 'orders', '*', 'item', 'lamp', 'customer', 17],
        ['XGROUP', 'CREATE', 'orders', 'packers', 0],
        ['HF.LOCK', 'lock:nightly-report', 600000, 'OWNER', 'worker-2'],
        ['ZADD', 'bestsellers', 412, 'lamp', 388, 'desk', 154, 'shelf'],
    );
    for (let i = 0; Date.now() < end; i++) {
        const customer = (i * 7 + i * i) % 400;
        const commands = [
            ['GET', `session:${customer}`],
            ['HGETALL', `customer:${customer}`],
            ['GET', 'settings:prices'],
        ];

        if (i % 4 === 0)
            commands.push(['SET', `session:${customer}`, JSON.stringify({ customer, seen: i }), 'EX', 1800]);
        if (i % 8 === 0)
            commands.push([
                'HSET',
                `customer:${customer}`,
                'name',
                `Customer ${customer}`,
                'town',
                'Bergen',
                'orders',
                i % 9,
            ]);
        if (i % 16 === 0) commands.push(['XADD', 'orders', '*', 'item', ITEMS[(i / 16) % 6], 'customer', customer]);
        await cluster.run(...commands);
    }
    await cluster.run(['XREADGROUP', 'GROUP', 'packers', 'worker-1', 'COUNT', 3, 'STREAMS', 'orders', '>']);
}

export async function pictures() {
    await cluster.start_archive();
    await serve_customers();
    const page = await browser.open(url_of(1), { viewport: { width: 1120, height: 760 } });

    await page.locator('.chart').first().waitFor();
    await take(page, 'overview');
    await page.goto(url_of(1, 'keys?db=0&type=stream&key=orders'));
    await page.getByRole('table', { name: 'Groups' }).waitFor();
    await until('the list is there', async () => (await page.locator('.keys li').count()) > 0);
    await take(page, 'keys');

    const phone = await browser.open(url_of(1), { viewport: { width: 360, height: 640 }, colorScheme: 'dark' });

    await phone.locator('.chart').first().waitFor();
    await take(phone, 'phone');
}

export async function sql_picture() {
    await cluster.run(
        ['SQL.EXEC', 'CREATE TABLE customers (id INTEGER PRIMARY KEY, name TEXT NOT NULL)'],
        [
            'SQL.EXEC',
            'CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER NOT NULL REFERENCES customers, item TEXT, ' +
                'price REAL DEFAULT 0)',
        ],
        ['SQL.EXEC', 'CREATE INDEX orders_by_customer ON orders (customer)'],
        ['SQL.EXEC', 'CREATE VIEW sales AS SELECT item, sum(price) AS total FROM orders GROUP BY item'],
        ['SQL.EXEC', "INSERT INTO customers VALUES (17, 'Ada')"],
        ['SQL.EXEC', "INSERT INTO orders VALUES (1, 17, 'lamp', 49.5), (2, 17, 'desk', 320), (3, 17, 'shelf', NULL)"],
    );
    const page = await browser.open(url_of(1, 'sql?table=orders'), { viewport: { width: 1120, height: 860 } });

    await page.getByRole('button', { name: 'Show rows' }).click();
    await page.getByRole('region', { name: 'Result' }).waitFor();
    await take(page, 'sql');
}

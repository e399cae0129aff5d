/* Takes the pictures of docs/operate/ui.md, with the data of a shop: test_ui.py --pictures. Use a release build, and
 * compress the files afterwards with `pngquant --force --ext .png --nofs --strip 256`. */
import { fileURLToPath } from 'node:url';
import { browser, cluster, url_of } from './browser.js';

const SECONDS = 70; /* of load, which fills the charts */
const PRODUCTS = 12000;

const take = (page, name) =>
    page.screenshot({ path: fileURLToPath(new URL(`../../docs/operate/ui-${name}.png`, import.meta.url)) });

const ITEMS = ['lamp', 'desk', 'chair', 'shelf', 'mirror', 'carpet'];

async function serve_customers() {
    const end = Date.now() + SECONDS * 1000;

    await cluster.run(
        ['HF.PRODUCE', 'orders', 'KEY', 17, 'VALUE', 'lamp'],
        ['HF.GROUP', 'COMMIT', 'packers', 'orders', 0, 0],
        ['HF.LOCK', 'lock:nightly-report', 600000, 'OWNER', 'worker-2'],
        ['HSET', 'settings:prices', 'currency', 'NOK', 'vat', 25, 'free-shipping-from', 500],
        ['SET', 'settings:banner', 'Winter sale', 'EX', 86400],
        ['ZADD', 'bestsellers', 412, 'lamp', 388, 'desk', 154, 'shelf'],
    );
    for (let i = 0; Date.now() < end; i++) {
        const customer = (i * 7 + i * i) % 400;
        const commands = [
            ['GET', `session:${customer}`],
            ['HGETALL', `customer:${customer}`],
            ['HGET', 'settings:prices', 'vat'],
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
        if (i % 16 === 0) commands.push(['HF.PRODUCE', 'orders', 'KEY', customer, 'VALUE', ITEMS[(i / 16) % 6]]);
        if (i % 3 === 0) commands.push(['HF.TENANT', 'USE', i % 4 ? 'acme' : 'globex'], ['INCR', `visits:${customer}`]);
        await cluster.run(...commands);
    }
}

const create_tables = () =>
    cluster.run(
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

async function create_products() {
    for (let first = 0; first < PRODUCTS; first += 1000) {
        const ids = Array.from({ length: 1000 }, (_, i) => first + i);
        const product = (id) => JSON.stringify({ item: ITEMS[id % ITEMS.length], price: 20 + (id % 300) });

        await cluster.run(['MSET', ...ids.flatMap((id) => [`product:${id}`, product(id)])]);
    }
}

export async function pictures() {
    await create_tables();
    await create_products();
    await cluster.run(
        ['HF.TENANT', 'CREATE', 'acme', 'secret', 'MAX-BYTES', 1e9],
        ['HF.TENANT', 'CREATE', 'globex', 'secret', 'MAX-BYTES', 1e8, 'REQUEST-RATE', 1000],
        ['HF.TENANT', 'CREATE', 'staging', 'secret'],
    );
    await cluster.back_up(2);
    await cluster.check();
    const page = await browser.open(url_of(1), { viewport: { width: 1120, height: 840 } });

    await serve_customers();
    await take(page, 'overview');

    const phone = await browser.open(url_of(1), { viewport: { width: 360, height: 640 }, colorScheme: 'dark' });

    await phone.locator('.chart').first().waitFor();
    await take(phone, 'phone');

    await page.setViewportSize({ width: 1120, height: 520 });
    await page.goto(url_of(1, 'tenants'));
    await page.getByRole('table', { name: 'By name' }).waitFor();
    await take(page, 'tenants');

    await page.goto(url_of(1, 'keys?db=0&key=settings:prices'));
    await page.locator('#key tbody tr').first().waitFor();
    await page.locator('.folder > button', { hasText: 'settings:' }).click();
    await page.locator('.folder .chosen').getByText('hash').waitFor();
    await page.mouse.move(0, 0);
    await take(page, 'keys');

    await page.setViewportSize({ width: 1120, height: 860 });
    await page.goto(url_of(1, 'sql?table=orders'));
    await page.getByRole('button', { name: 'Show rows' }).click();
    await page.getByRole('region', { name: 'Result' }).waitFor();
    await take(page, 'sql');
}

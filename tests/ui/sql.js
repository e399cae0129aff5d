/* The view of SQL tables: the schema browser and the query box. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const MARKUP = '<img src=x onerror=alert(1)>';
const ODD = `"${MARKUP}`;
const quoted = (name) => `"${name.replaceAll('"', '""')}"`;
const cells = (page) => page.getByRole('region', { name: 'Result' }).locator('td').allInnerTexts();

async function run(page, statement, outcome) {
    await page.getByLabel('Statement').fill(statement);
    await page.keyboard.press('Control+Enter');
    await page.locator('#sql-outcome').getByText(outcome).waitFor();
}

export async function the_sql_schema_and_rows_are_shown_as_text() {
    await cluster.run(
        ['SQL.EXEC', `CREATE TABLE ${quoted(ODD)} (id INTEGER PRIMARY KEY, "${MARKUP}" TEXT NOT NULL, x)`],
        ['SQL.EXEC', `CREATE INDEX by_x ON ${quoted(ODD)} (x)`],
        ['SQL.EXEC', `INSERT INTO ${quoted(ODD)} VALUES (1, ?, NULL), (9007199254740993, 'NULL', x'ff00')`, MARKUP],
        ['SQL.EXEC', 'CREATE VIEW answer AS SELECT 42'],
    );
    const page = await browser.open(url_of(2, 'sql'));

    await page.getByRole('link', { name: 'answer' }).waitFor();
    await page.getByRole('searchbox', { name: 'Tables' }).fill('ONERROR');
    assert.deepEqual(await page.getByRole('list', { name: 'Tables' }).getByRole('link').allInnerTexts(), [ODD]);
    await page.getByRole('link', { name: ODD }).click();
    await page.getByRole('row', { name: `${MARKUP} TEXT not null` }).waitFor();
    await page.getByRole('region', { name: 'Definition' }).getByText('CREATE INDEX by_x').waitFor();
    await page.getByRole('button', { name: 'Show rows' }).click();
    await page.locator('#sql-outcome').getByText('2 rows').waitFor();
    assert.deepEqual(await cells(page), ['1', MARKUP, 'NULL', '9007199254740993', 'NULL', "x'ff00'"]);
    assert.equal(await page.locator('.grid td > .note').count(), 1, 'NULL differs from the text NULL');

    await cluster.run(['SQL.EXEC', `DROP TABLE ${quoted(ODD)}`]);
    await page.reload();
    await page.getByText('There is no such table.').waitFor();
}

export async function the_sql_box_changes_nothing_unless_allowed() {
    const page = await browser.open(url_of(3, 'sql'));

    await run(page, 'CREATE TABLE notes (n)', 'Select "Allow changes"');
    await page.getByLabel('Allow changes').check();
    await run(page, 'CREATE TABLE notes (n)', 'Done');
    await page.getByRole('link', { name: 'notes' }).waitFor();
    await run(
        page,
        'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 600) INSERT INTO notes SELECT n FROM c',
        '600 rows changed',
    );
    await run(page, 'SELECT n / 2.0 FROM notes', '600 rows, the first 500 are shown');
    await until('the rows are shown', async () => (await cells(page)).length === 500);
    assert.equal((await cells(page))[0], '0.5');
    await run(page, 'VACUUM', 'Done');
    await run(page, `SELECT * FROM "${MARKUP}"`, `no such table: ${MARKUP}`);
    assert.deepEqual(await cells(page), []);
}

async function choose(page, name) {
    await page.getByLabel('Database', { exact: true }).fill(name);
    await page.keyboard.press('Enter');
}

const suggestions = (page) => page.locator('#sql-databases option').evaluateAll((all) => all.map((o) => o.value));

export async function the_sql_database_is_chosen_by_its_name() {
    const shops = Array.from({ length: 60 }, (_, i) => `shop-${100 + i}`);

    await cluster.run(
        ...[...shops, 'zoo'].map((name) => ['SQL.DATABASE', 'CREATE', name]),
        ['SQL.EXEC', 'DATABASE', 'zoo', "CREATE TABLE animals AS SELECT 'okapi' AS name"],
    );
    const page = await browser.open(url_of(2, 'sql'));
    const selector = page.getByLabel('Database', { exact: true });

    await selector.fill('sh');
    await until('the first names are suggested', async () => `${await suggestions(page)}` === `${shops.slice(0, 50)}`);
    await selector.fill('z');
    await until('the last name is suggested', async () => `${await suggestions(page)}` === 'zoo');
    await choose(page, 'zoo');
    await page.getByRole('link', { name: 'animals' }).click();
    await page.reload();
    await page.getByRole('button', { name: 'Show rows' }).click();
    await page.locator('#sql-outcome').getByText('1 row').waitFor();
    assert.deepEqual(await cells(page), ['okapi']);
    await page.getByLabel('Allow changes').check();
    await run(page, "INSERT INTO animals VALUES ('tapir')", '1 row changed');

    await choose(page, 'shop-100');
    await page.getByText('There are no tables.').waitFor();
    assert(!(await page.getByLabel('Allow changes').isChecked()));
    await run(page, 'SELECT * FROM animals', 'no such table');
    await choose(page, MARKUP);
    await page.getByText('NODATABASE').waitFor();
    await page.goBack();
    await page.getByText('There are no tables.').waitFor();
    assert.equal(await selector.inputValue(), 'shop-100');
}

export async function the_sql_database_of_a_tenant_needs_no_list() {
    await cluster.run(
        ...['own', 'other'].map((name) => ['SQL.DATABASE', 'CREATE', name]),
        ...['own', 'other'].map((name) => ['SQL.EXEC', 'DATABASE', name, `CREATE TABLE of_${name} (n)`]),
        ['ACL', 'SETUSER', 'tenant', 'reset', 'on', '>word', '~{own}:*', '+sql.query', '+sql.exec'],
    );
    const page = await browser.open(url_of(1, 'sql'));

    await page.getByRole('button', { name: 'Log out' }).click();
    await page.locator('#login').waitFor();
    await page.fill('#login-user', 'tenant');
    await page.fill('#login-password', 'word');
    await page.keyboard.press('Enter');
    await page.locator('#user').getByText('tenant').waitFor();
    await choose(page, 'own');
    await page.getByRole('link', { name: 'of_own' }).waitFor();
    await page.getByLabel('Allow changes').check();
    await run(page, 'INSERT INTO of_own VALUES (1)', '1 row changed');
    await choose(page, 'other');
    await page.getByText('You lack the permission').waitFor();
    assert.equal(await page.getByRole('link', { name: /^of_/ }).count(), 0);
    assert.deepEqual(await suggestions(page), []);
}

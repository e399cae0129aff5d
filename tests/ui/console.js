/* The console shows the real state of its connection, and runs nothing in another state or after a failure. */
import assert from 'node:assert/strict';
import { browser, cluster, until, url_of } from './browser.js';

const in_database = async (n, ...commands) => (await cluster.run(['SELECT', n], ...commands)).slice(1);
const prompts = (page, text) => page.locator('label.prompt').getByText(`default ${text}>`, { exact: true }).waitFor();

async function type(page, input) {
    await page.fill('#console-line', input);
    await page.keyboard.press('Enter');
}

/* Waits until the last answer is a new one with this text. */
async function enter(page, input, text) {
    const n = await page.locator('.answer').count();

    await type(page, input);
    await page.locator('.answer').nth(n).waitFor();
    await page.locator('.answer').last().getByText(text).waitFor();
}

export async function the_prompt_comes_from_the_node() {
    const page = await browser.open(url_of(1, 'console'));

    await enter(page, 'MULTI', 'OK');
    await enter(page, 'DECRBY prompt 10', 'QUEUED');
    await enter(page, 'INCRBYY other 10', 'unknown command');
    await prompts(page, 'db0 (in a transaction)');
    await enter(page, 'EXEC', 'EXECABORT');
    await prompts(page, 'db0');
    await enter(page, 'MULTI\nSELECT 3\nDISCARD\nPING', 'PONG');
    await prompts(page, 'db0');
    await enter(page, 'SELECT 3\nMULTI\nPING', 'QUEUED');
    await page.reload();
    await prompts(page, 'db3 (in a transaction)');
    await enter(page, 'EXEC', '1) PONG');

    /* A duplicate of the tab has the same token. The prompt must not learn of its command before the next input. */
    await page.evaluate(async () => {
        const { console: token } = JSON.parse(sessionStorage.getItem('holdfast-login')).tokens;
        const headers = { 'Content-Type': 'application/json', Authorization: `Bearer ${token}` };

        Object.defineProperty(document, 'hidden', { value: true });
        await fetch('/ui/run', { method: 'POST', headers, body: '{"commands":[["SELECT","4"]]}' });
    });
    await enter(page, 'DEL prompt', 'Another tab');
    await prompts(page, 'db4');
}

export async function an_input_stops_at_its_first_failure() {
    await cluster.run(['SET', 'balance', 100]);
    const page = await browser.open(url_of(1, 'console'));

    await enter(page, 'SELECT 16\nDEL balance', 'Not executed');
    await enter(page, 'MULTI\nDECRBY balance 10\nINCRBY "other 10\nEXEC', 'Nothing was sent');
    await enter(page, 'MULTI\nSELECT 16\nEXEC\nDEL balance', 'Not executed');
    await enter(page, 'WATCH watched\nSET watched 1\nMULTI\nDEL watched\nEXEC\nDEL balance', 'Not executed');
    /* The page refuses this command itself, so the node does not abort the transaction. */
    await enter(page, 'MULTI\nDECRBY balance 10\nSUBSCRIBE news\nEXEC', 'OK');
    await page.locator('.asked').last().getByText('DISCARD').waitFor();
    await enter(page, 'EXEC', 'EXEC without MULTI');

    /* The second input is entered before the first one has failed. */
    const gate = Promise.withResolvers();

    await page.route('**/run', (route) => gate.promise.then(() => route.continue()));
    await type(page, 'SELECT 16');
    await type(page, 'DEL balance');
    gate.resolve();
    await page.locator('.answer').last().getByText('Not executed').waitFor();
    assert.deepEqual(await cluster.run(['GETDEL', 'balance'], ['DEL', 'watched']), ['100', 1]);
}

export async function a_closed_console_runs_nothing_until_it_has_reported_that() {
    for (const n of [0, 5]) await in_database(n, ['SET', 'precious', n]);
    const page = await browser.open(url_of(1, 'console'));

    /* The first time, the page logs in again before the input; the second time, the input finds the loss. */
    for (const is_noticed of [true, false]) {
        await enter(page, 'SELECT 5\nMULTI\nPING', 'QUEUED');
        if (!is_noticed) await page.evaluate(() => void Object.defineProperty(document, 'hidden', { value: true }));
        await cluster.kill(1);
        await cluster.start(1);
        if (is_noticed) await prompts(page, 'db0');
        await enter(page, 'DEL precious', 'The connection was closed');
        await prompts(page, 'db0');
        await enter(page, 'EXISTS precious', '(integer) 1');
    }
    for (const n of [0, 5]) assert.deepEqual(await in_database(n, ['GETDEL', 'precious']), [String(n)]);
}

export async function the_page_adds_nothing_to_an_idle_transaction() {
    const page = await browser.open(url_of(1, 'console'));

    await enter(page, 'MULTI\nECHO mine', 'QUEUED');
    const token = await page.evaluate(() => JSON.parse(sessionStorage.getItem('holdfast-login')).tokens.console);
    let is_kept = false;

    await page.getByRole('link', { name: 'Keys', exact: true }).click();
    await page.locator('#keys-match').waitFor();
    page.on('response', (response) => (is_kept ||= response.request().headers().authorization?.endsWith(token)));
    await page.evaluate(() => {
        const { now } = Date;

        Date.now = () => now() + 3600e3;
    });
    await until('the page has used the connection', () => is_kept);
    await page.getByRole('link', { name: 'Console', exact: true }).click();
    await enter(page, 'EXEC', 'mine');
    assert.match(await page.locator('.answer').last().innerText(), /^1\) "mine"( \(.*\))?$/);
}

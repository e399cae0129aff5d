/* Runs the tests of this folder in one browser, one after the other: node run.js [--pictures] [part of a name ...].
 * test_ui.py starts it and has the cluster. */
import { browser, cluster } from './browser.js';
import * as archive from './archive.js';
import * as console_tests from './console.js';
import * as copies from './copies.js';
import * as data from './data.js';
import * as edit from './edit.js';
import * as failover from './failover.js';
import * as faults from './faults.js';
import * as functions from './functions.js';
import * as keys from './keys.js';
import * as look from './look.js';
import * as rights from './rights.js';
import * as shards from './shards.js';
import * as space from './space.js';
import * as sql from './sql.js';
import * as summary from './summary.js';
import * as tenants from './tenants.js';
import * as topics from './topics.js';
import * as upgrade from './upgrade.js';
import * as of_cluster from './views.js';

const wanted = process.argv.slice(2).filter((arg) => !arg.startsWith('--'));
const views = [summary, look, keys, console_tests, edit, topics, sql, data, functions, tenants, space, archive, rights];
const suites = process.argv.includes('--pictures')
    ? [await import('./pictures.js')]
    : [...views, of_cluster, failover, faults, copies, shards, upgrade];
const tests = suites.flatMap((suite) => Object.entries(suite));
let passed = 0,
    failed = 0;

for (const part of wanted.filter((part) => !tests.some(([name]) => name.includes(part)))) {
    failed++;
    console.log(`FAIL ${part}: no test matches`);
}
await cluster.begin();
for (const [name, test] of tests) {
    const began = Date.now();

    if (wanted.length > 0 && !wanted.some((part) => name.includes(part))) continue;
    try {
        await test();
        await browser.end_test();
        passed++;
        console.log(`ok   ${name} (${((Date.now() - began) / 1000).toFixed(1)} s)`);
    } catch (error) {
        failed++;
        console.log(`FAIL ${name}: ${error.stack}`);
        console.log(await browser.last_words());
    }
}
await browser.close();
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed ? 1 : 0);

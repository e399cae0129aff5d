/* What all tests of the page use: the browser, the cluster, and waiting for a condition. */
import assert from 'node:assert/strict';
import readline from 'node:readline';
import { chromium } from 'playwright-core';

const PATIENCE_MS = 1000 * (process.env.HF_TEST_PATIENCE ?? 30);
/* A name of this machine that the nodes do not know. */
export const OTHER_HOST = 'holdfast.test';
/* The browser logs these as errors: a node that is away or refuses a request, and plain HTTP to another host. */
const EXPECTED = /^(Failed to load resource|The Cross-Origin-Opener-Policy header has been ignored)/;
const FLAGS = [
    `--host-resolver-rules=MAP ${OTHER_HOST} 127.0.0.1`,
    '--disable-quic',
    '--no-first-run',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
];

const answers = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/* Methods are those of Hands in test_ui.py. */
export const cluster = new Proxy(
    {},
    {
        get:
            (_, name) =>
            async (...args) => {
                if (name === 'begin') {
                    nodes = await cluster.nodes();
                    return;
                }
                process.stdout.write(`> ${JSON.stringify([name, ...args])}\n`);
                const { value, done } = await answers.next();

                assert(!done, `the cluster cannot ${name}`);
                return JSON.parse(value);
            },
    },
);
let nodes;

export const url_of = (number, view = '') => nodes.find((n) => n.number === number).url + (view && `#/${view}`);

/* Until condition() is truthy; returns that. */
export async function until(what, condition) {
    const end = Date.now() + PATIENCE_MS;
    let last;

    while (Date.now() < end) {
        last = await condition();
        if (last) return last;
        await new Promise((resolve) => setTimeout(resolve, 50));
    }
    throw new Error(`waited ${PATIENCE_MS / 1000} s until ${what}`);
}

let process_of_browser = null,
    contexts = [],
    complaints = [];

export const browser = {
    /* A tab of its own session, on a view of a node. Everything that the page complains about fails the test: errors,
     * what its policy forbids, dialogs, and requests to anywhere else. options: as playwright's newContext takes them.
     * */
    async open(address, options = {}) {
        process_of_browser ??= await chromium.launch({ executablePath: process.env.CHROMIUM, args: FLAGS });
        const context = await process_of_browser.newContext({ viewport: { width: 1280, height: 800 }, ...options });
        const page = await context.newPage();
        const here = new URL(address).origin;

        contexts.push(context);
        page.setDefaultTimeout(PATIENCE_MS);
        page.on('pageerror', (error) => complaints.push(error.stack));
        page.on('dialog', (dialog) => complaints.push(`a dialog: ${dialog.message()}`));
        page.on('console', (message) => {
            if (message.type() === 'error' && !EXPECTED.test(message.text())) complaints.push(message.text());
        });
        page.on('request', (request) => {
            if (new URL(request.url()).origin !== here && request.url() !== 'about:blank')
                complaints.push(`a request to ${request.url()}`);
        });
        await page.goto(address);
        await page.locator('#state .dot.good, #state .dot.warn, #state .dot.bad').waitFor();
        return page;
    },

    async end_test() {
        const found = complaints;

        await Promise.all(contexts.map((context) => context.close()));
        contexts = [];
        complaints = [];
        assert.deepEqual(found, []);
    },

    /* Of a test that failed: what its pages say. */
    async last_words() {
        const texts = await Promise.all(
            contexts
                .flatMap((c) => c.pages())
                .map((page) =>
                    page
                        .locator('body')
                        .innerText()
                        .catch(() => 'gone'),
                ),
        );

        await this.end_test().catch((error) => texts.push(error.message));
        return texts.map((text) => text.replace(/\s*\n\s*/g, ' | ').slice(0, 1500)).join('\n');
    },

    close: () => process_of_browser?.close(),
};

export const state = (page) => page.locator('#state').innerText();

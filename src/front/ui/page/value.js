/* What one key holds, by its type, a page at a time. */
import { h, show, table } from './dom.js';
import { links_to_console } from './link.js';
import { refusals } from './refusal.js';
import { cut_of, error_of, fields, number, pairs, text_in } from './reply.js';
import { read } from './server.js';
import { bytes_of, count, duration, escaped, moment, plural, shown, size, text_of } from './text.js';
import { word } from './words.js';

const PAGE = 100;
const STRING_PAGE = 64 * 1024;
const VALUE_CHARS = 2000;

/* An element of a collection. */
function part(reply) {
    const cut = cut_of(reply);

    return [shown(text_in(reply), { chars: VALUE_CHARS }), cut && h('span', { class: 'note' }, `… ${size(cut.bytes)}`)];
}

const score_text = (reply) => String(reply?.double ?? reply?.integer ?? text_in(reply));

/* For each type of many elements: what counts them, how the page behind `at` is asked for and understood, and how it is
 * shown. next: where the page after it begins, null when it was the last one. */
const COLLECTIONS = {
    hash: {
        size: 'HLEN',
        noun: 'field',
        start: '0',
        ask: (key, at) => ['HSCAN', key, at, 'COUNT', PAGE],
        take: ([next, items]) => ({ rows: pairs(items), next: next === '0' ? null : next }),
        columns: [
            { title: 'Field', cell: (row) => part(row[0]) },
            { title: 'Value', class: 'wide', cell: (row) => part(row[1]) },
        ],
    },
    list: {
        size: 'LLEN',
        noun: 'element',
        start: 0,
        ask: (key, at) => ['LRANGE', key, at, at + PAGE - 1],
        take: (items, at) => ({
            rows: items.map((item, i) => [at + i, item]),
            next: items.length < PAGE ? null : at + PAGE,
        }),
        columns: [
            { title: 'Index', class: 'number', cell: (row) => row[0] },
            { title: 'Element', class: 'wide', cell: (row) => part(row[1]) },
        ],
    },
    set: {
        size: 'SCARD',
        noun: 'member',
        start: '0',
        ask: (key, at) => ['SSCAN', key, at, 'COUNT', PAGE],
        take: ([next, items]) => ({ rows: items.map((item) => [item]), next: next === '0' ? null : next }),
        columns: [{ title: 'Member', class: 'wide', cell: (row) => part(row[0]) }],
    },
    zset: {
        size: 'ZCARD',
        noun: 'member',
        start: 0,
        ask: (key, at) => ['ZRANGE', key, at, at + PAGE - 1, 'WITHSCORES'],
        take: (items, at) => {
            const rows = pairs(items);

            return { rows, next: rows.length < PAGE ? null : at + PAGE };
        },
        columns: [
            { title: 'Member', class: 'wide', cell: (row) => part(row[0]) },
            { title: 'Score', class: 'number', cell: (row) => score_text(row[1]) },
        ],
    },
    stream: {
        size: 'XLEN',
        noun: 'entry',
        nouns: 'entries',
        start: '+',
        ask: (key, at) => ['XREVRANGE', key, at, '-', 'COUNT', PAGE],
        take: (items) => ({ rows: items, next: items.length < PAGE ? null : `(${items[items.length - 1][0]}` }),
        columns: [
            {
                title: 'Entry, the latest first',
                cell: (row) => [row[0], h('span', { class: 'note' }, ` ${moment(parseInt(row[0], 10))}`)],
            },
            {
                title: 'Fields',
                class: 'wide',
                cell: (row) =>
                    h(
                        'dl',
                        null,
                        pairs(row[1]).map(([name, value]) =>
                            h('div', null, h('dt', null, part(name)), h('dd', null, part(value))),
                        ),
                    ),
            },
        ],
    },
};

/* Asks for the next page; says so when that fails, and can be pressed again. */
function more_button(text, more) {
    const button = h(
        'button',
        {
            type: 'button',
            'data-key': 'more',
            onclick: () =>
                more().catch((failure) => {
                    if (!failure.why) throw failure;
                    button.textContent = `${failure.message} Try again`;
                }),
        },
        text,
    );

    return button;
}

/* ---- strings ----------------------------------------------------------------------------------------------------- */

function hex_lines(bytes) {
    const lines = [];

    for (let i = 0; i < bytes.length; i += 16) {
        const row = [...bytes.subarray(i, i + 16)];

        lines.push(
            `${i.toString(16).padStart(8, '0')}  ${row
                .map((b) => b.toString(16).padStart(2, '0'))
                .join(' ')
                .padEnd(47)}  ${row.map((b) => (b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : '.')).join('')}`,
        );
    }
    return lines.join('\n');
}

/* JSON with a line for each part, or undefined when it is none. Its texts and numbers stay as they were written: a
 * number beyond those of JavaScript would change. */
function as_json(value) {
    let indent = '\n';

    try {
        if (typeof value !== 'string' || !/^\s*[[{]/.test(value) || !JSON.parse(value)) return undefined;
    } catch {
        return undefined;
    }
    return value
        .match(/"(?:[^"\\]|\\.)*"|[[{]\s*[\]}]|[[\]{},:]|[^\s"[\]{},:]+/g)
        .map((token) => {
            if (/^[[{]$/.test(token)) {
                indent += '  ';
                return token + indent;
            }
            if (/^[\]}]$/.test(token)) {
                indent = indent.slice(0, -2);
                return indent + token;
            }
            return token === ',' ? token + indent : token === ':' ? ': ' : token.replace(/^([[{])\s*/, '$1');
        })
        .join('');
}

async function show_string(element, database, key) {
    let bytes = new Uint8Array(),
        total = 0,
        way = null;

    async function more() {
        const [length, reply] = await read(database, [
            ['STRLEN', key],
            ['GETRANGE', key, bytes.length, bytes.length + STRING_PAGE - 1],
        ]);

        if (error_of(reply) || error_of(length)) {
            show(element, refusals([length, reply]));
            return;
        }
        const fresh = bytes_of(text_in(reply));
        const all = new Uint8Array(bytes.length + fresh.length);

        all.set(bytes);
        all.set(fresh, bytes.length);
        bytes = all;
        total = number(length);
        draw();
    }

    function draw() {
        const text = text_of(bytes);
        const json = bytes.length === total ? as_json(text) : undefined;
        const ways = { Text: true, JSON: json !== undefined, Bytes: true };
        const now = way ?? (typeof text === 'string' ? 'Text' : 'Bytes');

        element.replaceChildren(
            h(
                'div',
                { class: 'bar', role: 'group', 'aria-label': 'Shown as' },
                Object.keys(ways)
                    .filter((w) => ways[w])
                    .map((w) =>
                        h(
                            'button',
                            {
                                type: 'button',
                                'aria-pressed': String(w === now),
                                onclick: () => {
                                    way = w;
                                    draw();
                                    element.querySelector('[aria-pressed=true]').focus();
                                },
                            },
                            w,
                        ),
                    ),
            ),
            h(
                'pre',
                { class: 'value', tabindex: 0 },
                now === 'Bytes'
                    ? hex_lines(bytes)
                    : shown(now === 'JSON' ? json : text, { chars: Infinity, lines: true }),
            ),
        );
        if (bytes.length < total)
            element.append(more_button(`More: ${size(bytes.length)} of ${size(total)} shown`, more));
    }
    await more();
}

/* ---- the others -------------------------------------------------------------------------------------------------- */

async function show_collection(element, database, key, type) {
    const kind = COLLECTIONS[type];
    const rows = new Map(); /* a walk may meet an element twice */
    let at = kind.start;

    async function more() {
        const [length, reply] = await read(database, [[kind.size, key], kind.ask(key, at)]);

        if (error_of(reply)) {
            show(element, refusals([reply]));
            return;
        }
        const page = kind.take(reply, at);

        for (const row of page.rows) rows.set(JSON.stringify(row[0]), row);
        at = page.next;
        show(
            element,
            table(
                plural(number(length), kind.noun, kind.nouns),
                kind.columns,
                [...rows.values()],
                (row) => JSON.stringify(row[0]),
                'Nothing.',
            ),
            at !== null && more_button(`More: ${count(rows.size)} of ${count(number(length))} shown`, more),
        );
    }
    await more();
}

const GROUPS = [
    { title: 'Group', cell: (g) => part(g.name) },
    { title: 'Consumers', class: 'number', cell: (g) => count(number(g.consumers)) },
    { title: 'Not acknowledged', class: 'number', cell: (g) => count(number(g.pending)) },
    { title: 'Not delivered', class: 'number', cell: (g) => count(number(g.lag)) },
    { title: 'Last delivered', cell: (g) => g['last-delivered-id'] },
];
const CONSUMERS = [
    { title: 'Consumer', cell: (c) => part(c.name) },
    { title: 'Group', cell: (c) => part(c.group) },
    { title: 'Not acknowledged', class: 'number', cell: (c) => count(number(c.pending)) },
    { title: 'Last seen', class: 'number', cell: (c) => `${duration(number(c.idle))} ago` },
];

async function show_groups(element, database, key) {
    const [reply] = await read(database, [['XINFO', 'GROUPS', key]]);
    const groups = error_of(reply) ? [] : reply.map(fields);

    if (groups.length === 0) {
        show(element, refusals([reply]));
        return;
    }
    const lists = await read(
        database,
        groups.map((g) => ['XINFO', 'CONSUMERS', key, g.name]),
    );
    const consumers = lists.flatMap((list, i) =>
        error_of(list) ? [] : list.map((c) => ({ ...fields(c), group: groups[i].name })),
    );

    show(
        element,
        table('Groups', GROUPS, groups, (g) => JSON.stringify(g.name), ''),
        table('Consumers', CONSUMERS, consumers, (c) => JSON.stringify([c.group, c.name]), 'None yet.'),
    );
}

async function show_lock(element, database, key) {
    const [reply] = await read(database, [['HF.GETV', key]]);

    show(
        element,
        error_of(reply)
            ? refusals([reply])
            : h(
                  'dl',
                  null,
                  h('div', null, h('dt', null, 'Owner'), h('dd', null, reply[0] ? part(reply[0]) : 'not named')),
                  h('div', null, h('dt', null, 'Token'), h('dd', null, String(number(reply[1])))),
              ),
    );
}

/* What changes a key of each type, as the console takes it; the words in angle brackets are for the user to fill in. */
const CHANGES = {
    string: { Set: 'SET KEY <value> KEEPTTL', Append: 'APPEND KEY <value>' },
    hash: { 'Set a field': 'HSET KEY <field> <value>', 'Delete a field': 'HDEL KEY <field>' },
    list: {
        Append: 'RPUSH KEY <element>',
        'Set an element': 'LSET KEY <index> <element>',
        'Remove an element': 'LREM KEY 1 <element>',
    },
    set: { Add: 'SADD KEY <member>', Remove: 'SREM KEY <member>' },
    zset: { 'Add or move': 'ZADD KEY <score> <member>', Remove: 'ZREM KEY <member>' },
    stream: { Add: 'XADD KEY * <field> <value>', 'Delete an entry': 'XDEL KEY <id>' },
    'hf-lock': { Release: 'HF.UNLOCK KEY <token>' },
};

function changes_of(type, database, key) {
    const all = {
        ...CHANGES[type],
        ...(type === 'hf-lock' ? {} : { Expire: 'EXPIRE KEY <seconds>', Delete: 'DEL KEY' }),
    };

    return links_to_console(
        Object.entries(all).map(([name, command]) => [
            name,
            `SELECT ${database}\n${command.replace('KEY', () => word(key))}`,
        ]),
    );
}

/* back: the address of the list. Returns whether there was an answer. */
export async function show_key(element, database, key, back) {
    const body = h('div', null),
        groups = h('div', null),
        changes = h('div', null),
        about = h('p', { class: 'note' }, 'Reading…');
    const title = h('h2', { tabindex: -1 }, shown(key, { chars: Infinity }));

    element.replaceChildren(h('a', { class: 'back', href: back }, '← All keys'), title, about, body, groups, changes);
    try {
        const [type, ttl, memory] = await read(database, [
            ['TYPE', key],
            ['PTTL', key],
            ['MEMORY', 'USAGE', key],
        ]);

        if (error_of(type)) {
            about.textContent = '';
            show(body, refusals([type]));
            return true;
        }
        if (type === 'none') {
            about.textContent = `There is no such key in database ${database}.`;
            return true;
        }
        about.textContent = [
            type,
            number(ttl) >= 0 ? `expires in ${duration(number(ttl))}` : 'does not expire',
            !error_of(memory) && `about ${size(number(memory))} of memory`,
            /[^ -~]/.test(escaped(key)) && `name: ${plural(bytes_of(key).length, 'byte')}`,
        ]
            .filter(Boolean)
            .join(' · ');
        show(changes, changes_of(type, database, key));
        if (type === 'string') await show_string(body, database, key);
        else if (type === 'hf-lock') await show_lock(body, database, key);
        else if (COLLECTIONS[type]) await show_collection(body, database, key, type);
        else body.textContent = 'This page cannot show keys of this type.';
        if (type === 'stream') await show_groups(groups, database, key);
        return true;
    } catch (failure) {
        if (!failure.why) throw failure;
        about.textContent = failure.message;
        return false;
    }
}

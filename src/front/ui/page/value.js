/* What one key holds, by its type, a page at a time. */
import { EDITS, expiry_change, string_change } from './changes.js';
import { h, show, table } from './dom.js';
import { commands_of, edit } from './edit.js';
import { links_to_console } from './link.js';
import { refusals } from './refusal.js';
import { cut_of, error_of, fields, is_text, number, pairs, score_text, text_in } from './reply.js';
import { permitted, read } from './server.js';
import { bytes_of, count, duration, escaped, moment, plural, shown, size, text_of } from './text.js';
import { word } from './words.js';

const PAGE = 100;
const STRING_PAGE = 64 * 1024;
const VALUE_CHARS = 2000;
/* HF_UI_TEXT_BYTES_MAX: the node truncates longer texts. */
const EDIT_BYTES_MAX = 256 * 1024;
/* A search in a hash or a set examines this many elements in one request, and pauses after this many requests. */
const SEARCH_STEP = 2000,
    SEARCH_STEPS_MAX = 50;
/* HF.GETV returns a string in full, so the version of a larger one is not watched. */
const WATCHED_BYTES_MAX = 256 * 1024;
const EXAMPLE_ROW = ['0', '0'];

/* An element of a collection. */
function part(reply) {
    const cut = cut_of(reply);

    return [shown(text_in(reply), { chars: VALUE_CHARS }), cut && h('span', { class: 'note' }, `… ${size(cut.bytes)}`)];
}

/* name: identifies the button after a reload. where(button) returns the element that the form follows. */
function edit_button(view, text, name, change, where = (button) => button.parentElement) {
    const button = h('button', { type: 'button', 'data-key': name, onclick: open }, text);

    function place(form) {
        const before = where(button);
        const holder = before.cells
            ? h('tr', null, h('td', { class: 'wide', colspan: before.cells.length }, form))
            : form;

        before.after(holder);
        return () => holder.remove();
    }

    function open() {
        edit(view, button, place, change());
    }
    return button;
}

function scan(command, key, at, match) {
    if (!match) return [command, key, at, 'COUNT', PAGE];
    return [command, key, at, 'COUNT', SEARCH_STEP, 'MATCH', `*${match.replace(/[*?[\]\\]/g, '\\$&')}*`];
}

/* For each type of many elements: what counts them, how the page behind `at` is asked for and understood, and how it is
 * shown. next: where the page after it begins, null when it was the last one. */
const COLLECTIONS = {
    hash: {
        size: 'HLEN',
        noun: 'field',
        start: '0',
        has_search: true,
        ask: (key, at, match) => scan('HSCAN', key, at, match),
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
        has_search: true,
        ask: (key, at, match) => scan('SSCAN', key, at, match),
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

/* The end of a page can split a character, whose first one to three bytes are then omitted. */
function whole_characters(bytes) {
    for (let n = 0; n < 4; n++) {
        const text = text_of(bytes.subarray(0, bytes.length - n));

        if (typeof text === 'string') return text;
    }
    return text_of(bytes);
}

async function show_string(element, view) {
    const { database, key } = view;
    let bytes = new Uint8Array(),
        total = 0;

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

    /* The page may hold only the start of the value, or parts of several versions. */
    async function open({ target }) {
        const [value] = await read(database, [['GET', key]]).catch((failure) => [{ error: failure.message }]);
        const place = (form) => {
            element.querySelector('pre').before(form);
            return () => form.remove();
        };

        if (!target.isConnected || target.disabled) return;
        if (!is_text(value)) {
            view.reload(error_of(value) ?? 'The key has changed.', target);
            return;
        }
        edit(view, target, place, string_change(key, value));
    }

    function draw() {
        const text = bytes.length < total ? whole_characters(bytes) : text_of(bytes);
        const json = bytes.length === total ? as_json(text) : undefined;
        const ways = { Text: true, JSON: json !== undefined, Bytes: true };
        const now = ways[view.way] ? view.way : (typeof text === 'string' ? 'Text' : 'Bytes');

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
                                    view.way = w;
                                    draw();
                                    element.querySelector('[aria-pressed=true]').focus();
                                },
                            },
                            w,
                        ),
                    ),
                view.may.has('Edit') &&
                    (total > EDIT_BYTES_MAX
                        ? h('span', { class: 'note end' }, 'Too long to edit here')
                        : h('button', { type: 'button', class: 'end', 'data-key': 'edit', onclick: open }, 'Edit')),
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

async function show_collection(element, view, type) {
    const { database, key, match } = view;
    const kind = COLLECTIONS[type],
        edits = EDITS[type];
    const rows = new Map(); /* a walk may meet an element twice */
    const changes = (row) => Object.entries(edits?.row(key, row) ?? {}).filter(([text]) => view.may.has(text));
    const buttons = (row) =>
        row.some(cut_of)
            ? h('span', { class: 'note' }, 'Too long to edit here')
            : changes(row).map(([text, change]) =>
                  edit_button(view, text, JSON.stringify([text, row[0]]), change, (button) => button.closest('tr')),
              );
    const actions = changes(EXAMPLE_ROW).length > 0 ? [{ title: 'Actions', class: 'actions', cell: buttons }] : [];
    const columns = [...kind.columns, ...actions];
    let at = kind.start;

    async function more() {
        const goal = rows.size + (match ? PAGE : 1);

        for (let n = 0; n < SEARCH_STEPS_MAX && at !== null && rows.size < goal; n++) await step();
    }

    async function step() {
        const [length, reply] = await read(database, [[kind.size, key], kind.ask(key, at, match)]);

        if (error_of(reply)) {
            show(element, refusals([reply]));
            at = null;
            return;
        }
        const page = kind.take(reply, at);

        for (const row of page.rows) if (!rows.has(JSON.stringify(row[0]))) rows.set(JSON.stringify(row[0]), row);
        view.rows = Math.max(view.rows, rows.size);
        at = page.next;
        show(
            element,
            table(
                plural(number(length), kind.noun, kind.nouns),
                columns,
                [...rows.values()],
                (row) => JSON.stringify(row[0]),
                !match ? 'Nothing.' : at === null ? 'None matches.' : 'None matches so far.',
            ),
            h(
                'div',
                { class: 'bar below' },
                at !== null && more_button(`More: ${count(rows.size)} of ${count(number(length))} shown`, more),
                view.may.has('add') && edit_button(view, `Add ${kind.noun}`, 'add', () => edits.add(key)),
            ),
        );
    }
    do await more();
    while (at !== null && rows.size < view.rows);
}

function search_form(view, noun) {
    const input = h('input', {
        type: 'search',
        value: view.match,
        placeholder: `part of a ${noun}`,
        autocapitalize: 'none',
        spellcheck: 'false',
    });
    const button = h('button', { 'data-key': 'search' }, 'Search');

    function search(event) {
        event.preventDefault();
        view.match = input.value;
        view.rows = 0;
        view.reload('', button);
    }
    return h('form', { class: 'bar', onsubmit: search }, h('label', null, 'Contains', input), button);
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

/* Further changes, as the console takes them; the words in angle brackets are for the user to fill in. */
const CHANGES = {
    string: { Append: 'APPEND KEY <value>' },
    stream: { Add: 'XADD KEY * <field> <value>', 'Delete an entry': 'XDEL KEY <id>' },
    'hf-lock': { Release: 'HF.UNLOCK KEY <token>' },
};

function changes_of(type, database, key) {
    const all = {
        ...CHANGES[type],
        ...(type === 'hf-lock' ? {} : { Rename: 'RENAMENX KEY <name>', Delete: 'DEL KEY' }),
    };

    return links_to_console(
        Object.entries(all).map(([name, command]) => [
            name,
            `SELECT ${database}\n${command.replace('KEY', () => word(key))}`,
            command.split(' ').map((text) => (text === 'KEY' || text === '<name>' ? key : text)),
        ]),
    );
}

/* Returns the set of the changes that the user may save: "expiry", "add", and the texts of the other buttons. */
function permitted_edits(type, key) {
    const all = {
        ...(type !== 'hf-lock' && { expiry: () => expiry_change(key, -1, -1) }),
        ...(type === 'string' && { Edit: () => string_change(key, '') }),
        ...(EDITS[type] && { add: () => EDITS[type].add(key), ...EDITS[type].row(key, EXAMPLE_ROW) }),
    };

    return permitted(Object.fromEntries(Object.entries(all).map(([name, make]) => [name, commands_of(key, make())])));
}

const expiry_text = (ttl) => (number(ttl) >= 0 ? `expires in ${duration(number(ttl))}` : 'does not expire');

/* `mark` differs after a change of the key. */
async function read_facts({ database, key }) {
    const [type, ttl, end, memory] = await read(database, [
        ['TYPE', key],
        ['PTTL', key],
        ['PEXPIRETIME', key],
        ['MEMORY', 'USAGE', key],
    ]);
    const getv = ['HF.GETV', key];
    const is_cheap = type !== 'string' || number(memory) <= WATCHED_BYTES_MAX;
    const [stored] = is_cheap && (await permitted({ getv: [getv] })).has('getv') ? await read(database, [getv]) : [];

    return { type, ttl, end, memory, mark: JSON.stringify([type, end, memory, stored?.[1]]) };
}

/* Returns the parts of the view below its title. */
async function parts_of(view, { type, ttl, end, memory }) {
    const { database, key } = view;
    const body = h('div', null),
        groups = h('div', null);

    if (error_of(type)) return [refusals([type])];
    if (type === 'none') return [h('p', { class: 'note' }, `There is no such key in database ${database}.`)];
    view.may = await permitted_edits(type, key);
    const facts = [
        type,
        !error_of(memory) && size(number(memory)),
        /[^ -~]/.test(escaped(key)) && `name: ${plural(bytes_of(key).length, 'byte')}`,
    ];
    const about = h(
        'div',
        { class: 'bar about' },
        h(
            'span',
            { class: 'note' },
            facts.filter(Boolean).join(' · '),
            !error_of(ttl) && [' · ', h('span', { class: 'expiry' }, expiry_text(ttl))],
        ),
        view.may.has('expiry') &&
            edit_button(view, 'Change expiry', 'expiry', () => expiry_change(key, end, number(ttl))),
        h('button', { type: 'button', 'data-key': 'reload', onclick: (e) => view.reload('', e.target) }, 'Refresh'),
    );

    if (type === 'string') await show_string(body, view);
    else if (type === 'hf-lock') await show_lock(body, database, key);
    else if (COLLECTIONS[type]) await show_collection(body, view, type);
    else body.textContent = 'This page cannot show keys of this type.';
    if (type === 'stream') await show_groups(groups, database, key);
    const search = COLLECTIONS[type]?.has_search ? [search_form(view, COLLECTIONS[type].noun)] : [];

    return [about, ...search, body, groups, await changes_of(type, database, key)];
}

/* back: the address of the list. changed() is called after each reload. update() reads the key, and shows it
 * again if it has changed. */
export function key_view(database, key, back, changed) {
    const title = h('h2', { tabindex: -1 }, shown(key, { chars: Infinity }));
    const status = h('p', { class: 'note', role: 'status' }, 'Reading…');
    const content = h('div', { class: 'content' });
    /* rows, match and way: how much of the value is shown and how, which a reload keeps. */
    const view = { element: content, database, key, rows: 0, match: '', way: null, may: new Set(), reload };
    let mark = null,
        n_loads = 0;

    /* An update must not take away a form, the focus of an input, or a selection. */
    const is_in_use = () =>
        content.querySelector('.editor, input:focus') !== null ||
        (!getSelection().isCollapsed && content.contains(getSelection().anchorNode));

    /* message: null for an update that the user has not asked for. */
    async function load(message) {
        const mine = message === null ? n_loads : ++n_loads;
        const is_wanted = () => mine === n_loads && (message !== null || !is_in_use());

        try {
            const facts = await read_facts(view);
            const expiry = content.querySelector('.expiry');

            if (expiry && !error_of(facts.ttl) && facts.type !== 'none') show(expiry, expiry_text(facts.ttl));
            if ((message === null && facts.mark === mark) || !is_wanted()) return;
            const children = await parts_of(view, facts);
            const focused = content.contains(document.activeElement) && document.activeElement;

            if (!is_wanted()) return;
            content.replaceChildren(...children);
            if (focused) focus_like(focused, { preventScroll: true });
            mark = facts.mark;
            status.textContent = message ?? '';
        } catch (failure) {
            if (!failure.why) throw failure;
            if (!is_wanted()) return;
            const again = h('button', { type: 'button', onclick: () => reload('', again) }, 'Refresh');

            content.replaceChildren(h('div', null, again));
            mark = null;
            status.textContent = `${message ?? ''} ${failure.message}`;
        }
    }

    function focus_like(former, options) {
        const buttons = former.dataset.key ? [...content.querySelectorAll('button')] : [];

        (buttons.find((button) => button.dataset.key === former.dataset.key) ?? title).focus(options);
    }

    async function reload(message, opener) {
        await load(message);
        if (!content.isConnected) return;
        focus_like(opener);
        changed();
    }

    return {
        children: [
            h('a', { class: 'back', href: back }, '← All keys'),
            h('div', { class: 'bar title' }, title, status),
            content,
        ],
        is_edited: () => content.querySelector('.editor') !== null,
        update: () => load(null),
    };
}

/* The browser for keys: a list that grows by SCAN, and beside it what one key holds. The address has all of it. */
import { h, show } from './dom.js';
import { link_to_key, take_text } from './link.js';
import { refusals } from './refusal.js';
import { error_of, number } from './reply.js';
import { read } from './server.js';
import { count, duration, plural } from './text.js';
import { show_key } from './value.js';

const TYPES = ['string', 'hash', 'list', 'set', 'zset', 'stream', 'hf-lock'];
const DATABASES = 16;
/* Keys looked at by one SCAN, and the rounds of a search that finds little before it asks whether to go on. */
const STEP = 500,
    ROUNDS = 20;
const PAGE = 100;

let parts;
let search = null; /* {id, database, pattern, type, cursor, found: Map, looked_at, total, is_busy, errors} */
let query = new URLSearchParams();
let opened = null; /* the address of the key that is shown */

function describe() {
    const { found, cursor, total, looked_at, is_busy } = search;

    if (is_busy && looked_at === 0) return 'Looking…';
    if (cursor === '0')
        return `${plural(found.size, 'key')}${search.pattern || search.type ? ` of ${count(total)} match` : ''}.`;
    return `${plural(found.size, 'key')} so far, ${count(Math.min(looked_at, total))} of ${count(total)} looked at${
        is_busy ? '…' : '.'
    }`;
}

function show_list() {
    const { found, database, cursor, errors } = search;
    const chosen = take_text(query, 'key');
    const is_chosen = (key) => chosen !== null && JSON.stringify(chosen) === JSON.stringify(key);

    /* SCAN has no order that would help anybody. */
    const sorted = [...found].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row);

    show(
        parts.list,
        sorted.map(({ key, type, ttl_ms }) =>
            h(
                'li',
                { 'data-key': JSON.stringify(key), class: is_chosen(key) ? 'chosen' : null },
                link_to_key(database, key, query),
                h(
                    'span',
                    { class: 'note' },
                    type === 'none' ? 'gone' : type,
                    ttl_ms >= 0 && `, ${duration(ttl_ms)} left`,
                ),
            ),
        ),
    );
    parts.count.textContent = describe();
    parts.more.hidden = cursor === '0' || search.is_busy;
    show(parts.errors, refusals(errors));
}

async function look_up(mine, keys) {
    if (keys.length === 0) return;
    if (keys.length > PAGE) {
        await look_up(mine, keys.slice(0, PAGE)); /* a request has a limit */
        await look_up(mine, keys.slice(PAGE));
        return;
    }
    const replies = await read(
        mine.database,
        keys.flatMap((key) => [
            ['TYPE', key],
            ['PTTL', key],
        ]),
    );

    keys.forEach((key, i) =>
        mine.found.set(JSON.stringify(key), {
            key,
            type: error_of(replies[2 * i]) ? '?' : replies[2 * i],
            ttl_ms: number(replies[2 * i + 1]),
        }),
    );
}

async function go_on() {
    const mine = search;
    const enough = mine.found.size + PAGE;

    mine.is_busy = true;
    show_list();
    try {
        for (let round = 0; round < ROUNDS && mine === search && mine.found.size < enough; round++) {
            const filter = [
                ...(mine.pattern ? ['MATCH', mine.pattern] : []),
                ...(mine.type ? ['TYPE', mine.type] : []),
            ];
            const [total, reply] = await read(mine.database, [
                ['DBSIZE'],
                ['SCAN', mine.cursor, 'COUNT', mine.pattern || mine.type ? STEP : PAGE, ...filter],
            ]);

            if (mine !== search) return;
            mine.errors = [total, reply];
            mine.total = number(total);
            if (error_of(reply)) {
                mine.cursor = '0';
                break;
            }
            mine.looked_at += mine.pattern || mine.type ? STEP : PAGE;
            mine.cursor = String(reply[0]);
            await look_up(
                mine,
                reply[1].filter((key) => !mine.found.has(JSON.stringify(key))),
            );
            if (mine.cursor === '0') break;
            show_list();
        }
    } catch (failure) {
        mine.errors = [{ error: failure.message }];
        mine.is_broken = true; /* so does it here */
        if (!failure.why) throw failure;
    } finally {
        mine.is_busy = false;
        if (mine === search) show_list();
    }
}

/* An address without a key that was there before: the same list, another key of it. */
function begin(database, pattern, type) {
    const id = JSON.stringify([database, pattern, type]);

    if (search?.id === id && !search.is_broken) return;
    search = { id, database, pattern, type, cursor: '0', found: new Map(), looked_at: 0, total: 0, errors: [] };
    go_on();
}

function find(event) {
    const wanted = new URLSearchParams();

    event?.preventDefault();
    wanted.set('db', parts.database.value);
    if (parts.pattern.value) wanted.set('match', parts.pattern.value);
    if (parts.type.value) wanted.set('type', parts.type.value);
    if (search) search.id = null; /* the same search once more is a new one */
    if (`#/keys?${wanted}` === location.hash) dispatchEvent(new Event('hashchange'));
    else location.hash = `#/keys?${wanted}`;
}

async function show_chosen() {
    const key = take_text(query, 'key');
    const without = new URLSearchParams(query);

    without.delete('key');
    without.delete('key64');
    parts.both.classList.toggle('has-key', key !== null);
    if (key === null) {
        opened = null;
        show(parts.key, h('p', { class: 'note' }, 'Choose a key to see what it holds.'));
        return;
    }
    if (opened === String(query)) return;
    const mine = (opened = String(query));

    parts.key.replaceChildren();
    const is_read = await show_key(parts.key, number(query.get('db') ?? 0), key, `#/keys?${without}`);

    if (!is_read && opened === mine) opened = null; /* refresh() tries again */
}

export const keys = {
    name: 'keys',
    title: 'Keys',
    every_ms: 5000,

    build(section) {
        parts = {
            database: h(
                'select',
                { id: 'keys-db', onchange: find },
                Array.from({ length: DATABASES }, (_, i) => h('option', { value: i }, i)),
            ),
            pattern: h('input', {
                id: 'keys-match',
                type: 'search',
                placeholder: 'all keys, or user:*',
                autocapitalize: 'none',
                autocomplete: 'off',
                spellcheck: 'false',
            }),
            type: h(
                'select',
                { id: 'keys-type', onchange: find },
                h('option', { value: '' }, 'any type'),
                TYPES.map((type) => h('option', { value: type }, type)),
            ),
            count: h('p', { class: 'note', role: 'status' }),
            errors: h('div', null),
            list: h('ul', { class: 'keys' }),
            more: h('button', { type: 'button', hidden: true, onclick: () => go_on() }, 'More keys'),
            key: h('div', { id: 'key' }),
        };
        parts.both = h(
            'div',
            { class: 'both' },
            h('div', { class: 'found' }, parts.count, parts.errors, parts.list, parts.more),
            parts.key,
        );
        section.append(
            h(
                'form',
                { class: 'bar', role: 'search', onsubmit: find },
                h('label', null, 'Pattern', parts.pattern),
                h('label', null, 'Type', parts.type),
                h('label', null, 'Database', parts.database),
                h('button', null, 'Find'),
            ),
            parts.both,
        );
    },

    open(wanted) {
        query = wanted;
        parts.database.value = query.get('db') ?? '0';
        parts.pattern.value = query.get('match') ?? '';
        parts.type.value = query.get('type') ?? '';
    },

    /* Keys are read when somebody asks for them, and again only after a failure. */
    async refresh() {
        begin(number(query.get('db') ?? 0), query.get('match') ?? '', query.get('type') ?? '');
        show_chosen();
    },
};

/* The busiest tenants, and one page of all tenants by name. Its requests do not grow with the number of tenants. */
import { h, show, table } from './dom.js';
import { in_tenant } from './link.js';
import { refusals } from './refusal.js';
import { error_of, fields, number } from './reply.js';
import { permitted, run } from './server.js';
import { count, rough, size } from './text.js';
import { ask_nodes, busiest, reports_of } from './top.js';

const BUSIEST = 20;
const PAGE = 50;
const VIEWS = { keys: 'Keys', topics: 'Topics', sql: 'SQL', console: 'Console' };
/* A limit is shown unless it has this value. */
const DEFAULTS = {
    eviction: 'noeviction',
    'max-connections': 0,
    'request-rate': 0,
    'byte-rate': 0,
    'max-steps': 0,
    'max-partitions': 1000,
    'max-groups': 1000,
    'max-leases': 1000,
    'max-sessions': 1000,
};
const IDLE = { busy: 0, requests: 0, bytes: 0 };

let parts;
let query = new URLSearchParams();

function size_limit(row) {
    const max = number(row['max-bytes']);
    const percent = Math.floor((100 * number(row.bytes)) / max);
    const is_near = percent >= (row.eviction === DEFAULTS.eviction ? 90 : 100);

    return max ? h('span', { class: is_near && 'warn' }, size(max), percent >= 0 && ` (${percent}%)`) : '–';
}

function other_limits(row) {
    const names = Object.keys(DEFAULTS).filter((name) => name in row && row[name] !== DEFAULTS[name]);

    return names.map((name) => `${name} ${row[name].integer ?? row[name]}`).join(', ') || '–';
}

function name_and_state(row) {
    const state = number(row.staged) ? 'importing' : row.state === 'incomplete' && 'incomplete';

    return [row.name, state && h('span', { class: 'warn' }, ` (${state})`)];
}

function links(row) {
    return Object.entries(number(row.realm) ? VIEWS : {}).map(([view, title]) => [
        h('a', { href: in_tenant(row.name, `#/${view}`), 'aria-label': `${title} of ${row.name}` }, title),
        ' ',
    ]);
}

const of_load = (title, format) => ({ title, class: 'number', cell: ({ load }) => (load ? format(load) : '–') });
const COLUMNS = [
    { title: 'Tenant', class: 'wide-on-phone', cell: name_and_state },
    { title: 'Shard', class: 'number', cell: (row) => row.shard },
    of_load('Busy', (load) => `${(100 * load.busy).toFixed(1)}%`),
    of_load('Requests/s', (load) => rough(load.requests)),
    of_load('Bytes/s', (load) => size(Math.round(load.bytes))),
    { title: 'Keys', class: 'number', cell: (row) => count(number(row.keys)) },
    { title: 'Size', class: 'number', cell: (row) => size(number(row.bytes)) },
    { title: 'Size limit', class: 'number wide-on-phone', cell: size_limit },
    { title: 'Other limits', class: 'wide-on-phone', cell: other_limits },
];
const BROWSE = { title: 'Browse', class: 'views wide-on-phone', cell: links };

/* Returns a text that the names with this prefix follow directly. All characters of names are below "~". */
const before = (prefix) =>
    prefix && `${prefix.slice(0, -1)}${String.fromCharCode(prefix.charCodeAt(prefix.length - 1) - 1)}~`;

const address = (wanted) => `#/tenants?${new URLSearchParams(Object.entries(wanted).filter(([, value]) => value))}`;

/* The sizes need all shards, and the rest only shard 0. */
async function ask_tenants(after, names) {
    const list = ['HF.TENANT', 'LIST', 'AFTER', after, 'COUNT', PAGE + 1];
    const infos = names.map((name) => ['HF.TENANT', 'INFO', name]);
    const [whole] = await run([list]);
    const [page, ...named] = error_of(whole)
        ? await run([list, ...infos].map((command) => [...command, 'BRIEF']))
        : [whole, ...(await run(infos))];

    return { page, named, errors: [whole, page, ...named] };
}

function pager(match, after, listed) {
    return h(
        'p',
        { class: 'changes' },
        after && [h('a', { href: address({ match }) }, 'First page'), ' '],
        listed.length > PAGE && h('a', { href: address({ match, after: listed[PAGE - 1].name }) }, 'Next page'),
    );
}

function find(event) {
    event.preventDefault();
    location.hash = address({ match: parts.match.value.trim() });
}

async function contents(match, after) {
    const { list, fresh } = await ask_nodes();
    const reports = reports_of(fresh);
    const loads = new Map(busiest(reports, 'tenants', Object.keys(IDLE)).map((load) => [load.name, load]));
    const names = after ? [] : [...loads.keys()].filter((name) => name.startsWith(match)).slice(0, BUSIEST);
    const { page, named, errors } = await ask_tenants(after || before(match), names);
    const may = await permitted({ browse: [['HF.TENANT', 'USE']] });
    const rows_of = (replies) =>
        replies
            .filter((reply) => reply && !error_of(reply))
            .map(fields)
            .filter((row) => row.name.startsWith(match))
            .map((row) => ({ ...row, load: reports.length > 0 && (loads.get(row.name) ?? IDLE) }));
    const [busy, listed] = [rows_of(named), rows_of(error_of(page) ? [] : page)];
    const none = match || after ? 'No tenant matches.' : 'There are no tenants. holdfast tenant create NAME adds one.';
    const table_of = (caption, rows) =>
        table(caption, may.has('browse') ? [...COLUMNS, BROWSE] : COLUMNS, rows, (row) => row.name, none);

    return [
        refusals([list, ...errors]),
        fresh.map(({ name, problem }) => problem && h('p', { class: 'warn' }, `The load omits ${name}: ${problem}.`)),
        busy.length > 0 && h('div', { 'data-key': 'busy' }, table_of('Busiest in the last minute', busy)),
        !error_of(page) &&
            h('div', { 'data-key': 'all' }, table_of('By name', listed.slice(0, PAGE)), pager(match, after, listed)),
    ];
}

export const tenants = {
    name: 'tenants',
    title: 'Tenants',
    every_ms: 5000,

    build(section) {
        parts = {
            match: h('input', { type: 'search', autocapitalize: 'none', autocomplete: 'off', spellcheck: 'false' }),
            tables: h('div', { class: 'load' }),
        };
        section.append(
            h(
                'form',
                { class: 'bar', role: 'search', onsubmit: find },
                h('label', null, 'Name prefix', parts.match),
                h('button', null, 'Find'),
            ),
            parts.tables,
        );
    },

    open(wanted) {
        query = wanted;
        parts.match.value = query.get('match') ?? '';
        scrollTo(0, 0);
    },

    async refresh() {
        const asked = query;
        const children = await contents(asked.get('match') ?? '', asked.get('after') ?? '');

        if (asked === query) show(parts.tables, children);
    },
};

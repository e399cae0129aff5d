/* The busiest tenants, users, SQL databases, topics and keys: the sum of HF.TOP of the nodes of all shards. */
import { h, show, table } from './dom.js';
import { link_to_key } from './link.js';
import { refusals } from './refusal.js';
import { number } from './reply.js';
import { plural, rough, shown, size } from './text.js';
import { ask_nodes, busiest, reports_of } from './top.js';

const SHOWN = 10;
const ORDERS = {
    'Greatest share': ['requests', 'bytes', 'busy'],
    Requests: ['requests'],
    Bytes: ['bytes'],
    'Run time': ['busy'],
};

const named = (title) => ({ title, class: 'wide', cell: (row) => shown(row.name, { chars: 120, is_name: true }) });
const RATES = [
    { title: 'Reads/s', class: 'number', cell: (row) => rough(row.reads) },
    { title: 'Writes/s', class: 'number', cell: (row) => rough(row.writes) },
    { title: 'Bytes/s', class: 'number', cell: (row) => size(Math.round(row.bytes)) },
    { title: 'Busy', class: 'number', cell: (row) => `${(100 * row.busy).toFixed(1)}%` },
];
const TENANT = { title: 'Tenant', cell: (row) => row.tenant ?? '–' };
const KINDS = [
    { field: 'tenants', caption: 'Tenants', columns: [named('Tenant')] },
    { field: 'users', caption: 'Users', columns: [named('User')] },
    { field: 'databases', caption: 'SQL databases', columns: [named('Database')] },
    { field: 'topics', caption: 'Topics', columns: [named('Topic')] },
    {
        field: 'keys',
        caption: 'Keys',
        columns: [
            { title: 'Key', class: 'wide', cell: (row) => link_to_key(row.database, row.name, undefined, row.tenant) },
            { title: 'Database', class: 'number', cell: (row) => row.database },
        ],
    },
];

let parts;
let answers = []; /* [{name, reply, problem}] */

function table_of({ field, caption, columns }, reports) {
    const rows = busiest(reports, field, ORDERS[parts.order.value]).slice(0, SHOWN);
    const all = [...columns, ...(rows.some((row) => row.tenant) ? [TENANT] : []), ...RATES];

    return (field !== 'tenants' || rows.length > 0) && table(caption, all, rows, (row) => row.id, 'No requests.');
}

function draw() {
    const reports = reports_of(answers);
    const missing = answers.filter(({ problem }) => problem);
    const seconds = Math.max(0, ...reports.map((report) => number(report.seconds)));

    show(
        parts.tables,
        missing.map(({ name, problem }) => h('p', { class: 'warn' }, `Node ${name} is not included: ${problem}.`)),
        reports.length > 0 && [
            h(
                'p',
                null,
                `Estimates for ${reports.length} of ${plural(answers.length, 'node')} and the last `,
                `${plural(seconds, 'second')}. Busy is the run time of the requests; 100% is one thread.`,
            ),
            KINDS.map((kind) => table_of(kind, reports)),
        ],
    );
}

export const load = {
    name: 'load',
    title: 'Load',
    every_ms: 5000,

    build(section) {
        const options = Object.keys(ORDERS).map((name) => h('option', null, name));

        parts = {
            order: h('select', { onchange: draw }, options),
            refusal: h('div', null),
            tables: h('div', { class: 'load' }),
        };
        section.append(h('p', null, h('label', null, 'Sort by ', parts.order)), parts.refusal, parts.tables);
    },

    async refresh() {
        const { list, fresh } = await ask_nodes();

        answers = fresh;
        show(parts.refusal, refusals([list]));
        draw();
    },
};

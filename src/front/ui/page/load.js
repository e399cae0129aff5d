/* The busiest users, SQL databases, topics and keys: the sum of HF.TOP of the nodes of all shards. */
import { at, cluster } from './cluster.js';
import { h, show, table } from './dom.js';
import { link_to_key } from './link.js';
import { refusals } from './refusal.js';
import { error_of, fields, number } from './reply.js';
import { run } from './server.js';
import { plural, rough, shown, size } from './text.js';

const SHOWN = 10;
/* A name can be among the first of the cluster without being so on any node. */
const TOP = ['HF.TOP', 50];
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
const KINDS = [
    { field: 'users', caption: 'Users', columns: [named('User')] },
    { field: 'databases', caption: 'SQL databases', columns: [named('Database')] },
    { field: 'topics', caption: 'Topics', columns: [named('Topic')] },
    {
        field: 'keys',
        caption: 'Keys',
        columns: [
            { title: 'Key', class: 'wide', cell: (row) => link_to_key(row.database, row.name) },
            { title: 'Database', class: 'number', cell: (row) => row.database },
        ],
    },
];

let parts;
let answers = []; /* [{name, reply, problem}] */

function problem_of(reply) {
    const error = error_of(reply);

    return /unknown command|can run only/.test(error ?? '') ? 'it or its leader runs an older release' : error;
}

async function ask_shard(shard, nodes) {
    const asked = nodes.filter((node) => number(node.reachable));
    const id_of = (node) => (shard === (cluster.here.shard ?? 0) ? number(node.id) : `${shard}/${number(node.id)}`);
    const replies = asked.length > 0 ? await run(asked.map((node) => at(id_of(node), ...TOP))) : [];

    return nodes.map((node) => {
        const reply = replies[asked.indexOf(node)];

        return { name: node.name, reply, problem: reply ? problem_of(reply) : 'this node cannot reach it' };
    });
}

function busiest(reports, field, quantities) {
    const sums = new Map();

    for (const row of reports.flatMap((report) => report[field].map(fields))) {
        const database = number(row.database ?? 0);
        const id = JSON.stringify([database, row.name]);
        const sum = sums.get(id) ?? { id, name: row.name, database, reads: 0, writes: 0, bytes: 0, busy: 0 };

        for (const rate of ['reads', 'writes', 'bytes', 'busy']) sum[rate] += number(row[rate]);
        sums.set(id, { ...sum, requests: sum.reads + sum.writes });
    }
    const rows = [...sums.values()];
    const totals = quantities.map((quantity) => rows.reduce((total, row) => total + row[quantity], 0));
    const share = (row) => Math.max(...quantities.map((quantity, i) => row[quantity] / (totals[i] || 1)));

    return rows.sort((a, b) => share(b) - share(a)).slice(0, SHOWN);
}

function draw() {
    const reports = answers.filter(({ problem }) => !problem).map(({ reply }) => fields(reply));
    const missing = answers.filter(({ problem }) => problem);
    const seconds = Math.max(0, ...reports.map((report) => number(report.seconds)));
    const rows_of = (kind) => busiest(reports, kind.field, ORDERS[parts.order.value]);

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
            KINDS.map((k) => table(k.caption, [...k.columns, ...RATES], rows_of(k), (row) => row.id, 'No requests.')),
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
        const [list] = await run([['HF.TOP', 'NODES']]);
        const listed = error_of(list) ? [] : list.map(fields);
        /* During a split, both shards can list a node. */
        const nodes = listed.filter((node) => node === listed.find(({ name }) => name === node.name));
        const members_of = (shard) => nodes.filter((node) => number(node.shard) === shard);
        const fresh = [];

        for (const shard of new Set(nodes.map((node) => number(node.shard))))
            fresh.push(...(await ask_shard(shard, members_of(shard))));
        answers = fresh;
        show(parts.refusal, refusals([list]));
        draw();
    },
};

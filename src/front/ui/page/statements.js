/* The SQL statements that take the most time, those that are running, and the holders of the writers. HF.TOP has them
 * for all nodes and databases. A user who may not run it gets SQL.STATS of one database. */
import { database_of, in_database, view_of_database } from './database.js';
import { h, table } from './dom.js';
import { refusals } from './refusal.js';
import { error_of, fields, number } from './reply.js';
import { permitted, run, tenant } from './server.js';
import { count, duration, microseconds, shown } from './text.js';
import { ask_nodes } from './top.js';

const SHOWN = 50;
const FIGURES = ['calls', 'time-us', 'wait-us', 'rows', 'errors'];

const figure = (title, cell) => ({ title, class: 'number', cell });
const named = (title, field) => ({ title, field, cell: (row) => shown(row[field] ?? '–', { is_name: true }) });

const STATEMENT = {
    title: 'Statement',
    class: 'wide',
    cell: (row) => h('code', null, shown(row.statement || '–', { chars: 1024 })),
};
const OWNER = [named('Tenant', 'tenant'), named('Database', 'database'), named('User', 'user')];
const CLIENT = [
    named('Node', 'node'),
    { title: 'Client', cell: (row) => (number(row.client) ? `${number(row.client)} (${row.address})` : '–') },
];
const TOTALS = [
    figure('Calls', (row) => count(row.calls)),
    figure('Run time', (row) => microseconds(row['time-us'])),
    figure('Mean', (row) => microseconds(row['time-us'] / row.calls)),
    figure('Wait', (row) => microseconds(row['wait-us'])),
    figure('Rows', (row) => count(row.rows)),
    figure('Errors', (row) => h('span', { class: row.errors > 0 && 'bad' }, count(row.errors))),
];
const RUNNING = [figure('Running for', (row) => microseconds(number(row['time-us']))), ...CLIENT];
const WRITERS = [
    figure('Held for', (row) => microseconds(number(row['time-us']))),
    named('State', 'state'),
    figure('Waiting', (row) => count(number(row.waiting))),
    ...CLIENT,
];

const id_of = (row) => JSON.stringify([row.tenant, row.database, row.user, row.statement]);
const rows_of = (reports, list) =>
    reports.flatMap((report) => (report[list] ?? []).map((row) => ({ ...fields(row), node: report.node })));

function summed(rows) {
    const sums = new Map();

    for (const row of rows) {
        const former = sums.get(id_of(row));

        for (const name of FIGURES) row[name] = number(row[name]) + (former?.[name] ?? 0);
        sums.set(id_of(row), row);
    }
    return [...sums.values()];
}

function table_of(caption, columns, rows, none) {
    const longest = rows.toSorted((a, b) => number(b['time-us']) - number(a['time-us'])).slice(0, SHOWN);
    const owner = OWNER.filter(({ field }) => longest.some((row) => row[field] !== undefined));

    return table(caption, [STATEMENT, ...columns, ...owner], longest, (row) => longest.indexOf(row), none);
}

async function ask_cluster() {
    const { list, fresh } = await ask_nodes();
    const answered = fresh.filter(({ problem }) => !problem);

    return {
        reports: answered.map(({ name, reply }) => ({ ...fields(fields(reply).sql ?? []), node: name })),
        warnings: [
            refusals([list]),
            fresh.map(
                ({ name, problem }) => problem && h('p', { class: 'warn' }, `Node ${name} is not included: ${problem}.`),
            ),
        ],
        scope: 'all databases',
    };
}

async function ask_database(database) {
    /* A read that follows one for the leader in a pipeline would also go there. */
    const replies = [
        ...(await run([in_database(database, 'SQL.STATS')])),
        ...(await run([in_database(database, 'SQL.STATS', 'LEADER')])),
    ];
    const reports = replies.filter((reply) => !error_of(reply)).map(fields);

    return {
        reports: reports.filter((report) => report === reports.findLast(({ node }) => node === report.node)),
        warnings: refusals(replies),
        scope: 'the statements that you may see',
    };
}

async function contents(wanted, form) {
    const needed = { top: [['HF.TOP'], ['HF.NODE', '1', 'HF.TOP']] };
    const sees_all = tenant === null && (await permitted(needed)).has('top');
    const { reports, warnings, scope } = await (sees_all ? ask_cluster() : ask_database(database_of(wanted)));
    const nodes = reports.map(({ node, seconds }) => `${node} (last ${duration(number(seconds ?? 0) * 1000)})`);

    form.hidden = sees_all || tenant !== null;
    return [
        warnings,
        reports.length > 0 && [
            h('p', { class: 'note' }, `The figures cover ${scope}, on these nodes only: ${nodes.join(', ')}.`),
            table_of('Running statements', RUNNING, rows_of(reports, 'running'), 'No statement is running.'),
            table_of('Writers', WRITERS, rows_of(reports, 'writers'), 'No writer is held.'),
            table_of('Time by statement', TOTALS, summed(rows_of(reports, 'statements')), 'No statement has run.'),
        ],
    ];
}

export const statements = view_of_database({ name: 'statements', title: 'Statements', contents, hides_selector: true });

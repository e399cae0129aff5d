/* The functions of an SQL database with their figures, and the versions of its code. The address selects the database,
 * a page of versions, and a version whose source is shown. */
import { database_of, DEFAULT, in_database, view_of_database } from './database.js';
import { h, table } from './dom.js';
import { refusals } from './refusal.js';
import { cut_of, error_of, fields, number, text_in } from './reply.js';
import { run } from './server.js';
import { count, duration, microseconds, moment, shown, size } from './text.js';

const PAGE = 20;
const SOURCE_CHARS_MAX = 256 << 10;
const VERSION = 'SELECT version, label, deployed_ms, user FROM hf_code';
const CURRENT = `${VERSION} ORDER BY version DESC LIMIT 1`;
const VERSIONS = `${VERSION} WHERE version <= ? ORDER BY version DESC LIMIT ${PAGE + 1}`;
const SOURCE = 'SELECT source FROM hf_code WHERE version = ?';
const FIGURES = ['calls', 'refusals', 'errors', 'time-us'];

const rows_of = (reply) => (error_of(reply) ? [] : (fields(reply).rows ?? []));
const note = (...text) => h('p', { class: 'note' }, text);

/* Returns the current address with these changes. A null value removes its parameter. */
function address(changes) {
    const query = new URLSearchParams(/\?.*/s.exec(location.hash)?.[0]);
    const all = Object.entries({ ...Object.fromEntries(query), ...changes }).filter(([, value]) => value !== null);

    return `#/functions?${new URLSearchParams(all)}`;
}

/* ---- functions --------------------------------------------------------------------------------------------------- */

const figure = (title, cell) => ({ title, class: 'number', cell: ({ sums }) => (sums ? cell(sums) : '–') });
const FUNCTIONS = [
    {
        title: 'Function',
        class: 'wide-on-phone',
        cell: (row) => [shown(row.name), row.is_gone && h('span', { class: 'note' }, ' (not in the current version)')],
    },
    { title: 'Line', class: 'number', cell: (row) => (row.line > 0 ? row.line : '–') },
    figure('Calls', (sums) => count(sums.calls)),
    figure('Refusals', (sums) => count(sums.refusals)),
    figure('Errors', (sums) => h('span', { class: sums.errors > 0 && 'bad' }, count(sums.errors))),
    figure('Mean time', (sums) => microseconds(sums['time-us'] / sums.calls)),
    figure('Total time', (sums) => microseconds(sums['time-us'])),
];

/* Writes run on the leader, so there are no figures without its report. */
function reports_of(of_leader, of_own_node) {
    const [leader, own] = [of_leader, of_own_node].map((reply) => (error_of(reply) ? null : fields(reply)));

    if (!leader?.leader) return [];
    return own && own.node !== leader.node ? [leader, own] : [leader];
}

function function_rows(list, reports) {
    const blank = () => reports.length > 0 && Object.fromEntries(FIGURES.map((name) => [name, 0]));
    const { columns = [] } = error_of(list) ? {} : fields(list);
    const rows = new Map();

    for (const values of rows_of(list)) {
        const { name, line } = Object.fromEntries(columns.map((column, i) => [column, values[i]]));

        rows.set(name, { name, line, sums: blank() });
    }
    for (const counted of reports.flatMap((report) => report.functions.map(fields))) {
        const row = rows.get(counted.name) ?? { name: counted.name, is_gone: !error_of(list), sums: blank() };

        for (const name of FIGURES) row.sums[name] += number(counted[name]);
        rows.set(row.name, row);
    }
    return [...rows.values()];
}

function describe_reports(reports) {
    const [leader, own] = reports.map(({ node, seconds }) => [shown(node), ` (last ${duration(seconds * 1000)})`]);

    if (!leader) return h('p', { class: 'warn' }, 'The figures are unknown, because the leader has not reported them.');
    return note(
        'The figures count the calls on the leader, node ',
        leader,
        own && [', and on node ', own],
        '. They omit the calls that other nodes have run, as queries or as earlier leaders.',
    );
}

function functions_of(list, reports, has_no_code) {
    const rows = function_rows(list, reports);
    const none = has_no_code
        ? 'The database has no code. holdfast database migrate --code deploys it.'
        : 'There is no function that you may call.';

    return (
        (rows.length > 0 || !error_of(list)) &&
        h(
            'div',
            { 'data-key': 'functions' },
            table('Functions', FUNCTIONS, rows, (row) => row.name, none),
            rows.length > 0 && describe_reports(reports),
        )
    );
}

/* ---- versions ---------------------------------------------------------------------------------------------------- */

const label_of = ([, label]) => shown(text_in(label ?? ''));
const time_of = ([, , deployed_ms]) => moment(number(deployed_ms));
const user_of = ([, , , user]) => shown(text_in(user ?? ''), { chars: 120, is_name: true });
const link_to = ([version]) => h('a', { href: address({ source: number(version) }) }, `v${number(version)}`);

const VERSION_FACTS = [
    { title: 'Version', class: 'when', cell: link_to },
    { title: 'Label', class: 'wide', cell: label_of },
    { title: 'Deployed', class: 'when', cell: time_of },
    { title: 'User', class: 'name', cell: user_of },
];

function current_of(row) {
    return (
        row &&
        h(
            'dl',
            { 'data-key': 'current' },
            VERSION_FACTS.map(({ title, cell }, i) =>
                h('div', null, h('dt', null, i === 0 ? 'Current version' : title), h('dd', null, cell(row))),
            ),
        )
    );
}

function versions_of(rows, is_first_page) {
    return h(
        'div',
        { 'data-key': 'versions' },
        table('Versions', VERSION_FACTS, rows.slice(0, PAGE), (row) => number(row[0]), 'There is no earlier version.'),
        h(
            'p',
            { class: 'changes' },
            !is_first_page && [h('a', { href: address({ from: null }) }, 'Latest versions'), ' '],
            rows.length > PAGE && h('a', { href: address({ from: number(rows[PAGE][0]) }) }, 'Earlier versions'),
        ),
    );
}

/* Errors name a line, so the lines have numbers. */
function source_of(version, reply) {
    const [[source] = []] = rows_of(reply);
    const text = text_in(source ?? '');
    const lines = typeof text === 'string' ? text.replace(/\r?\n$/, '').split(/\r?\n/) : [text];
    const line_of = (line) => h('li', null, line && shown(line, { chars: SOURCE_CHARS_MAX, lines: true }));

    return h(
        'div',
        { 'data-key': 'source' },
        h('h2', null, `Source of version ${Number.parseInt(version, 10) || 0}`),
        source === undefined
            ? note('There is no such version.')
            : h(
                  'div',
                  { class: 'value', role: 'region', 'aria-label': 'Source', tabindex: 0 },
                  h('ol', null, lines.map(line_of)),
              ),
        cut_of(source) && note(`This is the beginning of ${size(source.bytes)}.`),
        h('p', { class: 'changes' }, h('a', { href: address({ source: null }) }, 'Hide the source')),
    );
}

/* ---- the view ---------------------------------------------------------------------------------------------------- */

async function contents(wanted) {
    const database = database_of(wanted);
    const [from, version] = [wanted.get('from') ?? '', wanted.get('source')];
    const ask = (...words) => in_database(database, 'SQL.QUERY', ...words);
    /* A read that follows one for the leader in a pipeline would also go there. */
    const [of_own_node, list, ...code] = await run([
        in_database(database, 'SQL.STATS'),
        ask('CALL hf_functions()'),
        ask(CURRENT),
        ask(VERSIONS, from || Number.MAX_SAFE_INTEGER),
        ...(version === null ? [] : [ask(SOURCE, version)]),
    ]);
    const [of_leader] = await run([in_database(database, 'SQL.STATS', 'LEADER')]);
    const [current, versions, source] = code;
    const has_no_code = error_of(current)?.endsWith('no such table: hf_code');
    const timers = new URLSearchParams(database === DEFAULT ? {} : { prefix: `{${database}}` });

    return [
        refusals([list, of_leader, of_own_node, ...(has_no_code ? [] : code)]),
        current_of(rows_of(current)[0]),
        source && !error_of(source) && source_of(version, source),
        functions_of(list, reports_of(of_leader, of_own_node), has_no_code),
        !error_of(versions) && versions_of(rows_of(versions), from === ''),
        !error_of(list) && h('p', null, h('a', { href: `#/timers?${timers}` }, 'Show the timers')),
    ];
}

export const functions = view_of_database({ name: 'functions', title: 'Functions', contents });

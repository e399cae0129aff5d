/* SQL tables: a browser for the schema, and a box that runs one statement. The address selects the database and the
 * table. */
import { build_selector, DEFAULT, in_database, query_of } from './database.js';
import { h, reveal, show, single_click, table } from './dom.js';
import { put_text, take_text } from './link.js';
import { refusals } from './refusal.js';
import { cut_of, error_of, fields, is_text, number, text_in } from './reply.js';
import { keep, kept, permitted, read, run } from './server.js';
import { bytes_of, count, duration, escaped, plural, shown, size } from './text.js';

const NAMES_MAX = 500,
    ROWS_MAX = 500,
    CELLS_MAX = 20000,
    BLOB_BYTES = 150;
const NAMES = `SELECT name, type FROM sqlite_master
    WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY name`;
const COLUMNS = 'SELECT name, type, "notnull", dflt_value, pk FROM pragma_table_xinfo(?) WHERE hidden <> 1';
const DEFINITIONS = `SELECT sql FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE AND sql IS NOT NULL
    ORDER BY type IN ('table', 'view') DESC, type, name`;

let parts;
let database = DEFAULT;
let chosen = null;
let names = null; /* the reply to NAMES */
let is_running = false;
let must_reveal = false; /* the chosen table has not been shown yet */

const rows_of = (reply) => (error_of(reply) ? [] : (fields(reply).rows ?? []));
const name_of = (name) => shown(name, { chars: 120, is_name: true });
const is_chosen = (name) => JSON.stringify(name) === JSON.stringify(chosen);

/* ---- the database ------------------------------------------------------------------------------------------------ */

/* Nothing of the former database stays, including the consent to change it. */
function use(name) {
    parts.selector.put(name);
    keep('sql-database', name);
    if (name === database) return;
    database = name;
    chosen = names = null;
    parts.may_write.checked = false;
    show(parts.names);
    show_outcome('', false);
}

function on_database(name) {
    if (name === database) return;
    use(name);
    location.hash = `#/sql?${query_of(name)}`;
}

/* ---- the query box ----------------------------------------------------------------------------------------------- */

/* A text that could be taken for another type is quoted as in SQL. */
const AMBIGUOUS = /^(?:[-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?$|-?inf$|x?')/i;

function real_text(text) {
    return /inf/.test(text) ? text.replace('inf', 'Inf') : text.replace(/^(-?\d+)(e|$)/, '$1.0$2');
}

function blob_text(blob) {
    const bytes = bytes_of(text_in(blob));
    const digits = Array.from(bytes.subarray(0, BLOB_BYTES), (byte) => byte.toString(16).padStart(2, '0')).join('');

    return [
        h('span', { class: 'text' }, `x'${digits}'`),
        bytes.length > BLOB_BYTES && h('span', { class: 'note' }, `… ${size(cut_of(blob)?.bytes ?? bytes.length)}`),
    ];
}

const unambiguous = (text) =>
    typeof text === 'string' && AMBIGUOUS.test(text) ? `'${text.replaceAll("'", "''")}'` : text;

function cell_of(value) {
    if (value === null) return h('td', null, h('span', { class: 'note' }, 'NULL'));
    if (Array.isArray(value)) return h('td', null, blob_text(value[0]));
    if (cut_of(value)) return h('td', null, shown(value.cut), h('span', { class: 'note' }, ` of ${size(value.bytes)}`));
    if (is_text(value)) return h('td', null, shown(unambiguous(value)));
    return h('td', { class: 'number' }, value.double ? real_text(value.double) : (value.integer ?? value));
}

function grid_of(columns, rows) {
    return h(
        'div',
        { class: 'grid', role: 'region', 'aria-label': 'Result', tabindex: 0 },
        h(
            'table',
            null,
            h(
                'thead',
                null,
                h(
                    'tr',
                    null,
                    columns.map((name) => h('th', { scope: 'col' }, shown(text_in(name), { chars: 120 }))),
                ),
            ),
            h(
                'tbody',
                null,
                rows.map((row) => h('tr', null, row.map(cell_of))),
            ),
        ),
    );
}

function show_outcome(text, is_bad, grid) {
    parts.outcome.className = is_bad ? 'bad' : 'note';
    parts.outcome.replaceChildren(shown(text, { chars: 2000, lines: true }));
    parts.result.replaceChildren(grid ?? '');
}

function show_reply(reply, may_write, took_ms) {
    const error = error_of(reply);

    if (error) {
        const needs_box = !may_write && error.startsWith('SQLITE_READONLY');

        show_outcome(needs_box ? `${error}. Select "Allow changes" to run it.` : error, true);
        return;
    }
    const { columns, rows, changes } = fields(reply);
    const limit = Math.min(ROWS_MAX, Math.ceil(CELLS_MAX / columns.length));
    const facts = [
        columns.length > 0 && plural(rows.length, 'row'),
        rows.length > limit && `the first ${count(limit)} are shown`,
        number(changes) > 0 ? `${plural(number(changes), 'row')} changed` : columns.length === 0 && 'Done',
        duration(took_ms),
    ];
    const grid = columns.length > 0 ? grid_of(columns, rows.slice(0, limit)) : null;

    show_outcome(facts.filter(Boolean).join(', '), false, grid);
}

async function run_statement() {
    const text = parts.input.value;
    const may_write = parts.may_write.checked;
    const asked = database;
    const began = performance.now();

    if (is_running || !text.trim()) return;
    is_running = true;
    show_outcome('Running…', false);
    try {
        const command = in_database(asked, may_write ? 'SQL.EXEC' : 'SQL.QUERY', text);
        const [reply] = await run([command], { connection: 'sql', patience_ms: 0, path: 'sql' });

        show_reply(reply, may_write, performance.now() - began);
        if (may_write) dispatchEvent(new Event('holdfast-refresh'));
    } catch (failure) {
        if (!failure.why) throw failure;
        show_outcome(
            failure.why === 'away' && may_write
                ? 'The connection to the node was lost. The statement may have been executed: check before you repeat it.'
                : `${failure.message} The statement was not executed.`,
            true,
        );
    } finally {
        is_running = false;
        if (asked !== database) parts.outcome.prepend('In the database ', name_of(asked), ': ');
    }
}

function put_statement(text) {
    parts.input.value = text;
    keep('sql', text);
}

function on_key(event) {
    if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    if (!event.repeat) run_statement();
}

function build_form() {
    parts.input = h('textarea', {
        id: 'sql-text',
        rows: 4,
        autocapitalize: 'none',
        autocomplete: 'off',
        spellcheck: 'false',
        placeholder: 'SELECT 1',
        onkeydown: on_key,
        oninput: () => keep('sql', parts.input.value),
    });
    parts.input.value = kept('sql') ?? '';
    parts.may_write = h('input', { type: 'checkbox' });
    return h(
        'form',
        { class: 'query', onsubmit: (event) => event.preventDefault() },
        h('label', { for: 'sql-text' }, 'Statement'),
        parts.input,
        h(
            'div',
            { class: 'bar' },
            h('button', { onclick: single_click(run_statement) }, 'Run'),
            h('label', { hidden: true }, parts.may_write, 'Allow changes'),
            h('span', { class: 'note' }, 'Ctrl+Enter runs the statement.'),
        ),
    );
}

/* ---- the schema -------------------------------------------------------------------------------------------------- */

const COLUMN_FACTS = [
    { title: 'Column', cell: ([name]) => name_of(name) },
    { title: 'Type', cell: ([, type]) => (type ? shown(type) : '–') },
    {
        title: 'Constraints',
        cell: ([, , not_null, , key]) =>
            [key && 'primary key', not_null && 'not null'].filter(Boolean).join(', ') || '–',
    },
    { title: 'Default', cell: ([, , , value]) => (value === null ? '–' : shown(text_in(value))) },
];

function show_names() {
    if (names === null) return;
    const match = parts.match.value.toLowerCase();
    const found = rows_of(names).filter(([name]) => escaped(text_in(name)).toLowerCase().includes(match));

    function item([name, type]) {
        const to = query_of(database);

        put_text(to, 'table', text_in(name));
        return h(
            'li',
            { class: is_chosen(name) ? 'chosen' : null, 'data-key': String(to) },
            h('a', { class: 'key', href: `#/sql?${to}` }, name_of(text_in(name))),
            type === 'view' && h('span', { class: 'note' }, 'view'),
        );
    }
    show(
        parts.names,
        found.length > 0 && h('ul', { class: 'keys', 'aria-label': 'Tables' }, found.slice(0, NAMES_MAX).map(item)),
        found.length > NAMES_MAX && h('p', { class: 'note' }, `The first ${NAMES_MAX} of ${count(found.length)}.`),
        found.length === 0 &&
            !error_of(names) &&
            h('p', { class: 'note' }, match ? 'No table matches.' : 'There are no tables.'),
        refusals([names]),
    );
}

function show_rows() {
    put_statement(`SELECT * FROM "${chosen.replaceAll('"', '""')}" LIMIT 100`);
    run_statement();
    parts.input.focus();
}

function show_table(columns, definitions) {
    const exists = rows_of(definitions).length > 0;

    show(
        parts.table,
        h(
            'div',
            { class: 'bar' },
            h('h2', null, name_of(chosen)),
            exists && typeof chosen === 'string' && h('button', { type: 'button', onclick: show_rows }, 'Show rows'),
        ),
        exists && table('Columns', COLUMN_FACTS, rows_of(columns), ([name]) => JSON.stringify(name), 'Not known.'),
        exists &&
            h(
                'pre',
                { class: 'value', role: 'region', 'aria-label': 'Definition', tabindex: 0 },
                rows_of(definitions).map(([text]) => [shown(text_in(text), { chars: 20000, lines: true }), ';\n']),
            ),
        !exists && !error_of(definitions) && h('p', { class: 'note' }, 'There is no such table.'),
        refusals([columns, definitions]),
    );
    if (must_reveal) reveal(parts.table);
    must_reveal = false;
}

export const sql = {
    name: 'sql',
    title: 'SQL',
    every_ms: 10000,
    /* The tab returns to the database of the statement in the box. */
    address: () => `#/sql?${query_of(kept('sql-database') ?? DEFAULT)}`.replace(/\?$/, ''),

    build(section) {
        parts = {
            match: h('input', {
                id: 'sql-match',
                type: 'search',
                placeholder: 'filter by name',
                spellcheck: 'false',
                oninput: show_names,
            }),
            selector: build_selector('sql', on_database),
            names: h('div', { class: 'found' }),
            outcome: h('p', { id: 'sql-outcome', role: 'status' }),
            result: h('div', null),
            table: h('div', { id: 'sql-table' }),
        };
        section.append(
            h(
                'div',
                { class: 'sql' },
                h(
                    'div',
                    null,
                    parts.selector.form,
                    h('div', { class: 'bar' }, h('label', null, 'Tables', parts.match)),
                    parts.names,
                ),
                h('div', null, build_form(), parts.outcome, parts.result, parts.table),
            ),
        );
    },

    open(query) {
        use(query.get('database') || DEFAULT);
        chosen = take_text(query, 'table');
        must_reveal = true;
        show_names();
        show(parts.table);
    },

    async refresh() {
        const asked = chosen;
        const name = database;
        const query = (...words) => in_database(name, 'SQL.QUERY', ...words);
        const about_table = asked === null ? [] : [COLUMNS, DEFINITIONS].map((text) => query(text, asked));
        const [all, columns, definitions] = await read(0, [query(NAMES), ...about_table]);
        const may = await permitted({ write: [in_database(name, 'SQL.EXEC', '')] });

        if (name !== database) return;
        parts.may_write.parentElement.hidden = !may.has('write');
        parts.may_write.checked &&= may.has('write');
        names = all;
        show_names();
        if (asked !== null && asked === chosen) show_table(columns, definitions);
    },
};

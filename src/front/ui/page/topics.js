/* Topics and consumer groups: the lists of both, one topic with its records, or one group with its lag. The address
 * selects which. */
import { h, reveal, show, table } from './dom.js';
import { links_to_console, put_text, take_text } from './link.js';
import { address_of_topic, show_records } from './records.js';
import { refusals } from './refusal.js';
import { error_of, fields, number, pairs } from './reply.js';
import { read } from './server.js';
import { count, escaped, moment, shown, size } from './text.js';
import { word } from './words.js';

/* Of one table; the rest is reached by the filter or by paging. */
const ROWS = 200;
/* The lag of many groups is expensive, so the view waits this multiple of the time that it took to read. */
const PAUSE_FACTOR = 20,
    PAUSE_MS_MIN = 3000,
    PAUSE_MS_MAX = 30000;

let parts;
let query = new URLSearchParams();
let revealed = null; /* the query whose records have been scrolled to */

const list_of = (reply) => (Array.isArray(reply) ? reply : []);
const name_of = (name) => shown(name, { chars: 120, is_name: true });
const link_to_topic = (name, more) => h('a', { class: 'key', href: address_of_topic(name, more) }, name_of(name));
const counted = (title, field) => ({ title, class: 'number', cell: (row) => count(number(row[field])) });
/* The server reports -1 without a commit, and for a partition whose shard is unreachable. */
const known = (title, field) => ({ title, class: 'number', cell: (row) => or_else(row[field], '–') });
const or_else = (reply, text) => (number(reply) >= 0 ? count(number(reply)) : text);
const LAG = { title: 'Lag', class: 'number', cell: (row) => or_else(row.lag, 'unknown') };
const BYTES = { title: 'Size', class: 'number', cell: (row) => size(number(row.bytes)) };

function link_to_group(name) {
    const to = new URLSearchParams();

    put_text(to, 'group', name);
    return h('a', { class: 'key', href: `#/topics?${to}` }, name_of(name));
}

function heading(kind, name) {
    return [h('a', { href: '#/topics' }, 'All topics and groups'), h('h2', null, `${kind} `, name_of(name))];
}

function facts(list) {
    return h(
        'dl',
        null,
        list.map(([name, value]) => h('div', null, h('dt', null, name), h('dd', null, value))),
    );
}

/* A table of which the parameter `name` of the address selects a page. Returns its rows, and a function that adds the
 * links to the other pages to it. */
function page_of(all, name) {
    const last = Math.max(0, Math.ceil(all.length / ROWS) - 1);
    const page = Math.min(Math.max(0, Math.floor(number(query.get(name))) || 0), last);
    const rows = all.slice(page * ROWS, (page + 1) * ROWS);

    function link(text, to) {
        const wanted = new URLSearchParams(query);

        wanted.set(name, to);
        return [' ', h('a', { href: `#/topics?${wanted}` }, text)];
    }
    const links =
        last > 0 &&
        h(
            'p',
            { class: 'changes' },
            `${count(page * ROWS + 1)} to ${count(page * ROWS + rows.length)} of ${count(all.length)}.`,
            page > 0 && link('Previous', page - 1),
            page < last && link('Next', page + 1),
        );

    return [rows, (element) => h('div', { 'data-key': name }, element, links)];
}

/* ---- the lists --------------------------------------------------------------------------------------------------- */

const TOPICS = [{ title: 'Topic', cell: (t) => link_to_topic(t.name) }, counted('Partitions', 'partitions'), BYTES];
const GROUPS = [
    { title: 'Group', cell: (g) => link_to_group(g.name) },
    { title: 'State', cell: (g) => g.state },
    counted('Members', 'members'),
    LAG,
];

async function lists() {
    const match = query.get('match') ?? '';
    const matches = (name) => escaped(name).includes(match);
    const [all_topics, all_groups] = await read(0, [
        ['HF.TOPIC', 'LIST'],
        ['HF.GROUP', 'LIST'],
    ]);
    const [names, paged_topics] = page_of(list_of(all_topics).filter(matches), 'topics');
    const [groups, paged_groups] = page_of(
        list_of(all_groups)
            .map(fields)
            .filter((g) => matches(g.name)),
        'groups',
    );
    const details = await read(
        0,
        names.map((name) => ['HF.TOPIC', 'DESCRIBE', name]),
    );
    const rows = names.map((name, i) => ({ ...fields(details[i]), name }));
    const none = (reply, text) => (error_of(reply) ? 'Not known.' : match ? 'None matches.' : text);

    return {
        top: [
            paged_topics(table('Topics', TOPICS, rows, (t) => t.name, none(all_topics, 'There are no topics.'))),
            paged_groups(
                table(
                    'Consumer groups',
                    GROUPS,
                    groups,
                    (g) => JSON.stringify(g.name),
                    none(all_groups, 'There are no groups.'),
                ),
            ),
            await links_to_console([['Create a topic', 'HF.TOPIC CREATE <name> PARTITIONS <number>']]),
            refusals([all_topics, all_groups]),
        ],
    };
}

/* ---- one topic --------------------------------------------------------------------------------------------------- */

const SETTINGS = [
    { title: 'Setting', cell: (s) => s.name },
    { title: 'Value', cell: (s) => [shown(s.value), !s.is_given && h('span', { class: 'note' }, ' default')] },
];

async function one_topic(name) {
    const replies = await read(0, [
        ['HF.TOPIC', 'DESCRIBE', name],
        ['HF.TOPIC', 'OFFSETS', name],
    ]);

    if (replies.some(error_of)) return { top: [heading('Topic', name), refusals(replies)] };
    const topic = fields(replies[0]);
    const partitions = replies[1].map(fields);
    const [rows, paged] = page_of(partitions, 'partitions');
    const columns = [
        {
            title: 'Partition',
            class: 'number',
            cell: (p) => h('a', { href: address_of_topic(name, { partition: p.partition }) }, p.partition),
        },
        counted('First offset', 'first'),
        counted('Stable offset', 'stable'),
        counted('End offset', 'end'),
        BYTES,
    ];
    const settings = pairs(topic.settings).map(([setting, value]) => ({
        name: setting,
        value,
        is_given: topic.overrides.includes(setting),
    }));

    return {
        top: [
            heading('Topic', name),
            facts([
                ['Partitions', count(topic.partitions)],
                ['Size', size(number(topic.bytes))],
            ]),
            paged(table('Partitions', columns, rows, (p) => p.partition, '')),
            h(
                'details',
                null,
                h('summary', null, 'Settings'),
                table('Settings', SETTINGS, settings, (s) => s.name, ''),
            ),
            await links_to_console([
                ['Append', `HF.PRODUCE ${word(name)} KEY <key> VALUE <value>`],
                ['Change a setting', `HF.TOPIC ALTER ${word(name)} SET <name> <value>`],
                ['Add partitions', `HF.TOPIC ALTER ${word(name)} PARTITIONS <number>`],
                ['Delete', `HF.TOPIC DELETE ${word(name)}`],
            ]),
        ],
        id: topic.id,
        partitions,
    };
}

/* ---- one group --------------------------------------------------------------------------------------------------- */

const MEMBERS = [
    { title: 'Member', cell: (m) => name_of(m.id) },
    { title: 'Instance', cell: (m) => (m.instance ? name_of(m.instance) : '–') },
    { title: 'Host', cell: (m) => shown(m.host) },
    {
        title: 'Partitions',
        class: 'wide',
        cell: (m) =>
            pairs(m.assignment).map(([topic, numbers]) =>
                h('div', null, name_of(topic), `: ${numbers.sort((a, b) => a - b).join(', ')}`),
            ),
    },
];
const OFFSETS = [
    {
        title: 'Topic',
        cell: (o) => link_to_topic(o.topic, { partition: o.partition, from: Math.max(0, number(o.offset)) }),
    },
    counted('Partition', 'partition'),
    known('Offset', 'offset'),
    known('End offset', 'end'),
    LAG,
    { title: 'Committed', class: 'when', cell: (o) => (number(o.time) >= 0 ? moment(number(o.time)) : '–') },
];

async function one_group(name) {
    const replies = await read(0, [
        ['HF.GROUP', 'DESCRIBE', name],
        ['HF.GROUP', 'OFFSETS', name, '*', 'ALL'],
    ]);

    if (replies.some(error_of)) return { top: [heading('Group', name), refusals(replies)] };
    if (replies[0] === null) return { top: [heading('Group', name), h('p', null, 'There is no such group.')] };
    const [group, partitions] = [fields(replies[0]), replies[1].map(fields)];
    const [members, paged_members] = page_of(group.members.map(fields), 'members');
    const [offsets, paged_offsets] = page_of(partitions, 'offsets');
    const reset = ['HF.GROUP', 'RESET', name, offsets[0]?.topic ?? '<topic>', 'END'];

    return {
        top: [
            heading('Group', name),
            facts([
                ['State', group.state],
                ['Lag', or_else(group.lag, 'unknown')],
                ['Generation', group.generation],
                ['Assignor', group.protocol ? shown(group.protocol) : '–'],
            ]),
            paged_offsets(table('Offsets', OFFSETS, offsets, (o) => `${o.topic} ${o.partition}`, 'No offsets.')),
            partitions.some((p) => number(p.time) < 0) &&
                h('p', { class: 'note' }, 'The lag of a partition without a commit is counted from its first offset.'),
            paged_members(table('Members', MEMBERS, members, (m) => JSON.stringify(m.id), 'None.')),
            await links_to_console([
                ['Rewind to the start', `HF.GROUP RESET ${word(name)} <topic> FIRST`, reset],
                ['Skip to the end', `HF.GROUP RESET ${word(name)} <topic> END`, reset],
                ['Delete', `HF.GROUP DELETE ${word(name)}`],
            ]),
        ],
    };
}

/* ---- the view ---------------------------------------------------------------------------------------------------- */

function find(event) {
    event.preventDefault();
    location.hash = `#/topics?${new URLSearchParams(parts.match.value ? { match: parts.match.value } : {})}`;
}

export const topics = {
    name: 'topics',
    title: 'Topics',
    every_ms: PAUSE_MS_MIN,

    build(section) {
        parts = {
            match: h('input', {
                id: 'topics-match',
                type: 'search',
                placeholder: 'all topics and groups',
                autocapitalize: 'none',
                autocomplete: 'off',
                spellcheck: 'false',
            }),
            form: h('form', { class: 'bar', role: 'search', onsubmit: find }),
            top: h('div', { class: 'topics' }),
            records: h('div', { class: 'records', hidden: true }),
        };
        parts.form.append(h('label', null, 'Name contains', parts.match), h('button', null, 'Find'));
        section.append(parts.form, parts.top, parts.records);
    },

    open(wanted) {
        const subject = (q) => JSON.stringify([q.get('topic'), take_text(q, 'group')]);

        if (subject(wanted) !== subject(query)) {
            parts.top.replaceChildren();
            parts.records.hidden = true;
        }
        query = wanted;
        parts.form.hidden = query.has('topic') || take_text(query, 'group') !== null;
        parts.match.value = query.get('match') ?? '';
    },

    async refresh() {
        const [mine, began_ms] = [query, Date.now()];
        const [topic, group] = [mine.get('topic'), take_text(mine, 'group')];
        const found = await (topic !== null ? one_topic(topic) : group !== null ? one_group(group) : lists());

        this.every_ms = Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (Date.now() - began_ms)));
        if (mine !== query) return;
        const was_open = parts.top.querySelector('details')?.open;

        show(parts.top, found.top);
        if (was_open) parts.top.querySelector('details')?.setAttribute('open', '');
        if (found.partitions) await show_records(parts.records, mine, found.id, found.partitions);
        parts.records.hidden = !found.partitions || mine !== query;
        if (parts.records.hidden || revealed === mine) return;
        revealed = mine;
        if (mine.has('partition')) reveal(parts.records);
    },
};

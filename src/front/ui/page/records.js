/* The records of one partition, a page at a time. The address has the partition, and as `from` an offset or a time,
 * or as `before` an offset; without these, the latest records are shown. */
import { h, show, table } from './dom.js';
import { refusals } from './refusal.js';
import { cut_of, error_of, number, text_in } from './reply.js';
import { read } from './server.js';
import { bytes_of, count, moment, shown, size } from './text.js';

const PAGE = 25;
const VALUE_CHARS = 2000;
/* Requests for one page. Aborted transactions and compaction leave long ranges without records. */
const FETCHES_MAX = 200;

let parts;
let address = null; /* that the form shows */
let page = null; /* {id, found}: a page is fetched again only if its partition has changed */
const expanded = new Set(); /* the offsets of the records that are shown in full */

export const address_of_topic = (topic, more = {}) => `#/topics?${new URLSearchParams({ topic, ...more })}`;

function part(reply, offset, absent) {
    const cut = cut_of(reply);

    if (reply === null) return h('span', { class: 'note' }, absent);
    const is_short = expanded.has(offset) || bytes_of(text_in(reply)).length <= VALUE_CHARS;

    function expand() {
        expanded.add(offset);
        dispatchEvent(new Event('holdfast-refresh'));
    }
    return [
        shown(text_in(reply), { chars: is_short ? Infinity : VALUE_CHARS }),
        cut && h('span', { class: 'note' }, `… ${size(cut.bytes)}`),
        !is_short && [' ', h('button', { type: 'button', onclick: expand }, 'Show all')],
    ];
}

function headers(list, offset) {
    const found = [];

    for (let i = 0; i + 1 < list.length; i += 2)
        found.push(
            h('div', null, h('dt', null, part(list[i], offset)), h('dd', null, part(list[i + 1], offset, 'null'))),
        );
    return found.length > 0 && h('dl', null, found);
}

/* A producer may omit the timestamp, or send one beyond the range of a Date. */
const is_time = (ms) => new Date(ms).getTime() >= 0;

/* A record is [offset, timestamp, key, value, headers]. */
const COLUMNS = [
    { title: 'Offset', class: 'number', cell: (r) => count(number(r[0])) },
    { title: 'Time', class: 'when', cell: (r) => (is_time(number(r[1])) ? moment(number(r[1])) : '–') },
    { title: 'Key', cell: (r) => part(r[2], number(r[0]), 'none') },
    {
        title: 'Value',
        class: 'wide',
        cell: (r) => [part(r[3], number(r[0]), 'tombstone'), headers(r[4], number(r[0]))],
    },
];

function go(event) {
    const from = parts.from.value.trim();

    event.preventDefault();
    location.hash = address_of_topic(address.get('topic'), { partition: parts.partition.value, ...(from && { from }) });
}

function build(element) {
    parts = {
        partition: h('input', { type: 'number', min: 0, required: true }),
        from: h('input', { id: 'topics-from', placeholder: 'offset or time', autocomplete: 'off' }),
        list: h('div', null),
    };
    element.append(
        h(
            'form',
            { class: 'bar', onsubmit: go },
            h('label', null, 'Partition', parts.partition),
            h('label', null, 'From', parts.from),
            h('button', null, 'Show'),
        ),
        parts.list,
    );
}

/* Returns the offset that `from` means, or an error reply. It accepts the forms of the table. A date without a time
 * begins at local midnight, and a time without a date is one of today. */
async function find_start(topic, partition, from) {
    if (/^-?\d+(,\d{3})*$/.test(from)) return Number(from.replaceAll(',', ''));
    const [, day, time] = /^(\d{4}-\d\d-\d\d)?[ T]?(\d\d:\d\d.*)?$/.exec(from) ?? [];
    const now = new Date();
    const today = new Date(now.getTime() - now.getTimezoneOffset() * 60e3).toISOString().slice(0, 10);
    const ms = day || time ? Date.parse(`${day ?? today}T${time ?? '00:00'}`) : NaN;

    if (Number.isNaN(ms)) return { error: 'Enter an offset, or a time such as 2026-03-01 14:30.' };
    const [offsets] = await read(0, [['HF.TOPIC', 'SEEK', topic, Math.max(0, ms)]]);

    return error_of(offsets) ? offsets : number(offsets[partition]);
}

/* These two return {start, end, records}: all records of that range. source: {topic, partition, n_fetches}. */
async function read_forward(source, start, limit) {
    const records = [];
    let end = start,
        n = PAGE;

    while (records.length < PAGE && end < limit && source.n_fetches++ < FETCHES_MAX) {
        const wanted = Math.min(n, PAGE - records.length);
        const [reply] = await read(0, [['HF.FETCH', source.topic, source.partition, end, 'COUNT', wanted]]);

        if (error_of(reply)) {
            if (n < PAGE) return reply;
            n = 4; /* large records can exceed the size of a reply */
            continue;
        }
        const [, next, found] = reply[0];

        if (number(next) <= end) break; /* the tier is slow */
        records.push(...found.filter((record) => number(record[0]) < limit));
        end = Math.min(number(next), limit);
    }
    return { start, end, records };
}

/* Records can only be read forward, so this searches ranges that double while they have too few. */
async function read_backward(source, first, end) {
    let records = [],
        start = end,
        span = PAGE;

    while (records.length < PAGE && start > first) {
        const found = await read_forward(source, Math.max(first, start - span), start);

        if (error_of(found)) return found;
        if (found.end === start) {
            records = [...found.records, ...records];
            start = found.start;
            span *= 2;
        } else if (found.records.length === PAGE) {
            span = Math.ceil((start - found.start) / 4);
        } else {
            break;
        }
    }
    return { start: records.length > PAGE ? number(records.at(-PAGE)[0]) : start, end, records: records.slice(-PAGE) };
}

async function contents(query, topic_id, { partition, first, stable, bytes }) {
    const [topic, from, before] = ['topic', 'from', 'before'].map((name) => query.get(name));
    const wanted = from || before ? await find_start(topic, partition, from || before) : stable;

    if (error_of(wanted)) return refusals([wanted]);
    const at = Math.max(first, Math.min(wanted, stable));
    const id = JSON.stringify([String(query), topic_id, at, first, stable, bytes]);
    const source = { topic, partition, n_fetches: 0 };

    if (page?.id !== id || !(page.found.records?.length > 0))
        page = { id, found: await (from ? read_forward(source, at, stable) : read_backward(source, first, at)) };
    if (error_of(page.found)) return refusals([page.found]);
    const { start, end, records } = page.found;
    const link = (text, more) => [h('a', { href: address_of_topic(topic, { partition, ...more }) }, text), ' '];

    return [
        table(
            `Records of partition ${partition}`,
            COLUMNS,
            records,
            (r) => number(r[0]),
            first === stable ? 'The partition has no records.' : 'There are no records in this range.',
        ),
        h(
            'p',
            { class: 'changes' },
            start > first && [link('First', { from: first }), link('Earlier', { before: start })],
            end < stable && link('Later', { from: end }),
            Boolean(from || before) && link('Latest'),
        ),
    ];
}

/* id: that of the topic. partitions: those of HF.TOPIC OFFSETS. */
export async function show_records(element, query, id, partitions) {
    const partition = partitions[number(query.get('partition') ?? 0)];
    const from = query.get('from') ?? '';

    if (!parts) build(element);
    parts.partition.max = partitions.length - 1;
    if (address !== query) {
        address = query;
        page = null;
        expanded.clear();
        parts.partition.value = query.get('partition') ?? 0;
        parts.from.value = from;
    }
    show(
        parts.list,
        partition
            ? await contents(query, id, partition)
            : refusals([{ error: 'The topic has no such partition.' }]),
    );
}

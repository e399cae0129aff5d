/* The records of one partition, a page at a time. The address has the partition, and as `from` an offset or a time;
 * without it, the latest records are shown. */
import { h, show, table } from './dom.js';
import { refusals } from './refusal.js';
import { cut_of, error_of, number, text_in } from './reply.js';
import { read } from './server.js';
import { count, moment, shown, size } from './text.js';

const PAGE = 25;
const VALUE_CHARS = 2000;

let parts;
let address = null; /* that the form shows */
let page = null; /* {id, reply}: a page is fetched again only if its range has changed */

export const address_of_topic = (topic, more = {}) => `#/topics?${new URLSearchParams({ topic, ...more })}`;

function part(reply, absent) {
    const cut = cut_of(reply);

    if (reply === null) return h('span', { class: 'note' }, absent);
    return [shown(text_in(reply), { chars: VALUE_CHARS }), cut && h('span', { class: 'note' }, `… ${size(cut.bytes)}`)];
}

function headers(list) {
    const found = [];

    for (let i = 0; i + 1 < list.length; i += 2)
        found.push(h('div', null, h('dt', null, part(list[i])), h('dd', null, part(list[i + 1], 'null'))));
    return found.length > 0 && h('dl', null, found);
}

/* A producer may omit the timestamp, or send one beyond the range of a Date. */
const is_time = (ms) => new Date(ms).getTime() >= 0;

/* A record is [offset, timestamp, key, value, headers]. */
const COLUMNS = [
    { title: 'Offset', class: 'number', cell: (r) => count(number(r[0])) },
    { title: 'Time', class: 'when', cell: (r) => (is_time(number(r[1])) ? moment(number(r[1])) : '–') },
    { title: 'Key', cell: (r) => part(r[2], 'none') },
    { title: 'Value', class: 'wide', cell: (r) => [part(r[3], 'tombstone'), headers(r[4])] },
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

/* The start of the page that ends at this offset. The gaps that restores have left do not count. */
function page_before(end, gaps) {
    let start = end - PAGE;

    for (const [from, until] of gaps.map((gap) => gap.map(number)).reverse())
        if (from < end && start < until) start -= Math.min(until, end) - from;
    return start;
}

/* Returns the offset that `from` means, or an error reply. A date without a time begins at local midnight. */
async function find_start(topic, partition, from) {
    if (/^-?\d+$/.test(from)) return Number(from);
    const time = from.length > 10 ? from.replace(' ', 'T') : `${from}T00:00`;
    const ms = /^\d{4}-\d\d-\d\dT/.test(time) ? Date.parse(time) : NaN;

    if (Number.isNaN(ms)) return { error: 'Enter an offset, or a time such as 2026-03-01 14:30.' };
    const [offsets] = await read(0, [['HF.TOPIC', 'SEEK', topic, Math.max(0, ms)]]);

    return error_of(offsets) ? offsets : number(offsets[partition]);
}

/* Large records can exceed the size of a reply; fewer of them are then requested. */
async function fetch_page(topic, partition, start) {
    let reply;

    for (const n of [PAGE, 4]) {
        [reply] = await read(0, [['HF.FETCH', topic, partition, start, 'COUNT', n]]);
        if (!error_of(reply)) break;
    }
    return reply;
}

async function contents(topic, { partition, first, stable, gaps = [] }, from) {
    const wanted = from ? await find_start(topic, partition, from) : page_before(stable, gaps);

    if (error_of(wanted)) return refusals([wanted]);
    const start = Math.max(first, Math.min(wanted, stable));
    const earlier = Math.max(first, page_before(start, gaps));
    const is_full = start <= page_before(stable, gaps);
    const id = JSON.stringify([topic, partition, start, is_full || stable, gaps]);

    if (page?.id !== id || error_of(page.reply)) page = { id, reply: await fetch_page(topic, partition, start) };
    if (error_of(page.reply)) return refusals([page.reply]);
    const [, next, records] = page.reply[0];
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
            start > first && [link('First', { from: first }), link('Earlier', { from: earlier })],
            number(next) < stable && link('Later', { from: number(next) }),
            from !== '' && link('Latest'),
        ),
    ];
}

/* partitions: those of HF.TOPIC OFFSETS. */
export async function show_records(element, query, partitions) {
    const partition = partitions[number(query.get('partition') ?? 0)];
    const from = query.get('from') ?? '';

    if (!parts) build(element);
    parts.partition.max = partitions.length - 1;
    if (address !== query) {
        address = query;
        page = null;
        parts.partition.value = query.get('partition') ?? 0;
        parts.from.value = from;
    }
    show(
        parts.list,
        partition
            ? await contents(query.get('topic'), partition, from)
            : refusals([{ error: 'The topic has no such partition.' }]),
    );
}
